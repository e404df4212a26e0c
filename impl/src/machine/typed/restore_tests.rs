//! Which parts of a snapshot a program may drop, and that no refusal quotes data.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use super::cbor::CborForm;
use super::encoding::{SNAPSHOT, decode_command, decode_state, encode_state};
use super::*;
use crate::machine::level::ClusterLevel;
use crate::machine::sessions::{Sessions, first_state, plain, rise};
use crate::runtime::limits::SessionLimits;

const OLDER: u32 = 0;
const OWN: u32 = 1;
const NEWER: u32 = 2;
const SECRET: &str = "hunter2";

/// The reader's types. The writer's are sketched as JSON.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Shop {
    #[serde(default)]
    users: BTreeMap<String, User>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    extra: Option<Extra>,
}

#[derive(Clone, Serialize, Deserialize)]
struct User {
    name: String,
}

#[derive(Clone, Serialize, Deserialize)]
enum Extra {
    Flat {
        #[serde(flatten)]
        user: User,
    },
    Number(u8),
    Narrow(f32),
    Rounded(f32),
    Kind(Kind),
    Checked(Checked),
    Strict(Strict),
    Optional {
        #[serde(default)]
        first: u8,
    },
}

#[derive(Clone, Serialize, Deserialize)]
enum Kind {
    Known,
}

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Strict {}

#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Checked(String);

impl TryFrom<String> for Checked {
    type Error = String;

    fn try_from(text: String) -> Result<Checked, String> {
        Err(format!("{text} is no address"))
    }
}

impl State for Shop {
    type Command = Extra;
    type Answer = ();
    const LEVEL: u32 = OWN;
    const DROPPED_FIELDS: &[&str] = &["archive", "users.*.age", "extra.Rounded"];

    fn apply(&mut self, extra: Extra) {
        if let Extra::Number(number) = extra {
            panic!("{SECRET} {number}");
        }
        self.extra = Some(extra);
    }
}

fn stored(form: CborForm, mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    form.write(value, &mut bytes, &DecodeProgress::default()).expect("JSON can be stored");
    bytes
}

fn restore_in(form: CborForm, level: u32, value: &impl Serialize) -> Result<(), String> {
    let mark = if form == CborForm::Compact { SNAPSHOT.compact } else { SNAPSHOT.readable };
    decode_state::<Shop>(&stored(form, [mark, &level.to_le_bytes()].concat(), value)).map(drop)
}

/// The outcome in each form.
fn restore(level: u32, value: &Value) -> [Result<(), String>; 2] {
    [CborForm::Compact, CborForm::Readable].map(|form| restore_in(form, level, value))
}

#[track_caller]
fn assert_accepted(level: u32, value: &Value) {
    assert_eq!(restore(level, value), [Ok(()), Ok(())], "{value}");
}

#[track_caller]
fn assert_refused(level: u32, value: &Value, words: &str) {
    assert_refused_in_each_form(level, value, [words; 2]);
}

/// The readable form does not show whether a key is a field's name, so its refusal has other words.
#[track_caller]
fn assert_refused_in_each_form(level: u32, value: &Value, words: [&str; 2]) {
    for (outcome, words) in restore(level, value).iter().zip(words) {
        let is_right = |why: &String| why.contains(words) && !why.contains(SECRET);
        assert!(outcome.as_ref().is_err_and(is_right), "{value}: {outcome:?}");
    }
}

#[test]
fn a_declaration_drops_its_field_and_no_other() {
    let user = json!({"name": "a", "age": 7});
    for level in [OLDER, OWN, NEWER] {
        assert_accepted(level, &json!({"users": {"a": user}, "archive": {"b": [user]}}));
        assert_accepted(level, &json!({"users": {}, "extra": {"Rounded": 0.1}}));
    }

    let beside = json!({"users": {"a": {"name": "a", "age": 7, "city": "b"}}});
    assert_refused(OLDER, &beside, "users.*");
    let words = ["the field `age`", "lose a field."];
    assert_refused_in_each_form(OLDER, &json!({"users": {"a": user}, "age": 7}), words);
    assert_refused(OLDER, &json!({"users": {}, "extra": {"Narrow": 0.1}}), "`extra.Narrow`");
}

#[test]
fn a_field_without_data_may_go_unless_it_looks_renamed() {
    for blank in [json!(null), json!(false), json!(0), json!(""), json!([]), json!({})] {
        assert_accepted(OLDER, &json!({"users": {}, "former": blank}));
        assert_refused(OLDER, &json!({"former": blank}), "lose a field.");
    }
    for data in [json!(true), json!(-1), json!(0.5), json!("a"), json!([0]), json!({"a": 0})] {
        let words = ["the field `former`", "lose a field."];
        assert_refused_in_each_form(OLDER, &json!({"users": {}, "former": data}), words);
    }
}

#[test]
fn many_empty_fields_hide_no_field_with_data() {
    let users = |last: u8| {
        let city = |number| if number == 1_999 { last } else { 0 };
        let user = |number| (format!("{number:04}"), json!({"name": "a", "city": city(number)}));
        json!({"users": BTreeMap::from_iter((0..2_000).map(user))})
    };
    assert_accepted(OLDER, &users(0));
    assert_refused_in_each_form(
        OLDER,
        &users(1),
        ["the field `users.*.city`", "a field in `users.*`"],
    );
}

#[test]
fn a_loss_that_serde_hides_is_refused_at_each_level() {
    let flat = json!({"users": {}, "extra": {"Flat": {"name": "a", "city": "b"}}});
    for level in [OLDER, OWN] {
        assert_refused(level, &flat, "a field in `extra.Flat`");
    }
    for level in [OLDER, OWN, NEWER] {
        assert_refused(level, &json!({"users": {}, "extra": {"Narrow": 0.1}}), "a value in");
    }
}

#[test]
fn an_older_program_skips_a_new_field_but_no_renamed_one() {
    let users = json!({"a": {"name": "a"}});
    assert_accepted(NEWER, &json!({"users": users, "roles": {"admin": ["all"]}}));
    assert_refused(NEWER, &json!({"people": users}), "start that version");
}

#[test]
fn no_refusal_quotes_a_key_or_a_value() {
    let city = json!({"users": {SECRET: {"name": "a", "city": SECRET}}});
    assert_refused_in_each_form(OLDER, &city, ["the field `users.*.city`", "a field in `users.*`"]);
    let tokens = json!({"users": {}, "tokens": {SECRET: {SECRET: 1}}});
    assert_refused_in_each_form(OLDER, &tokens, ["the field `tokens`", "lose a field."]);

    let cases = [
        (json!({SECRET: 1}), "lose a field."),
        (json!({"extra": {"Optional": {SECRET: 1}}}), "a field in `extra.Optional`"),
        (json!({"extra": {"Optional": {SECRET: 1, "alice": 2}}}), "a field in `extra.Optional`"),
        (json!({"extra": {"Number": SECRET}}), "another type"),
        (json!({"extra": {"Kind": SECRET}}), "unknown variant, expected `Known`"),
        (json!({"extra": {"Kind": format!("a, expected {SECRET}")}}), "unknown variant"),
        (json!({"extra": {"Strict": {format!("a, expected {SECRET}"): 1}}}), "unknown field"),
        (json!({"extra": {"Checked": SECRET}}), "`Deserialize`"),
        (json!({"users": {SECRET: {}}}), "missing field `name`"),
    ];
    for (value, words) in cases {
        assert_refused(OLDER, &value, words);
    }
    for outcome in restore(OLDER, &json!({"extra": {"Number": 4_711}})) {
        assert!(outcome.is_err_and(|why| !why.contains("4711")));
    }
}

#[test]
fn the_keys_of_a_dropped_flattened_map_are_no_fields() {
    #[derive(Serialize)]
    struct Earlier {
        users: BTreeMap<u8, u8>,
        #[serde(flatten)]
        tokens: BTreeMap<&'static str, u8>,
    }
    let earlier = Earlier { users: [].into(), tokens: [(SECRET, 1)].into() };
    for form in [CborForm::Compact, CborForm::Readable] {
        let why = restore_in(form, OLDER, &earlier).expect_err("it has data");
        assert!(why.contains("lose a field") && !why.contains(SECRET), "{why}");
    }
}

#[test]
fn no_stop_at_a_command_quotes_its_data() {
    let command = |value| stored(CborForm::Compact, b"QTC1".to_vec(), &value);
    let unknown = decode_command::<Shop>(&command(json!({"Kind": SECRET}))).map(drop);
    assert!(unknown.is_err_and(|why| !why.contains(SECRET)));

    let entry = Command { id: EntryId::ZERO, bytes: &command(json!({"Number": 1})) };
    let panicked = TypedMachine::<Shop>::default().apply_or_stop(&[entry]);
    assert!(panicked.is_err_and(|why| why.contains("panicked") && !why.contains(SECRET)));
}

#[test]
fn only_a_command_of_an_earlier_release_is_applied_in_part() -> Result<(), String> {
    let flat = json!({"Flat": {"name": "a", "city": "b"}});
    let command = plain(stored(CborForm::Compact, b"QTC1".to_vec(), &flat));
    let is_applied_after = |earlier: &[&[u8]]| {
        let entries = earlier.iter().copied().chain([&command[..]]).map(|it| (EntryId::ZERO, it));
        let mut node = Sessions::new(TypedMachine::<Shop>::default(), SessionLimits::default());
        node.apply(&Vec::from_iter(entries)).is_ok()
    };

    assert!(is_applied_after(&[]));
    assert!(!is_applied_after(&[&first_state(&encode_state(Shop::default())?)]));
    assert!(!is_applied_after(&[&rise(ClusterLevel::known(0))]));
    Ok(())
}

#[test]
fn a_state_that_shares_a_cell_with_its_clone_is_not_stored() {
    /// Stands for the standard `Arc`, which serde knows only with its feature `rc`.
    mod sync {
        #[derive(Default, serde::Serialize, serde::Deserialize)]
        pub(super) struct Arc<T>(T);
    }
    #[derive(Default, Serialize, Deserialize)]
    struct Holder<T> {
        cells: Vec<sync::Arc<T>>,
    }
    impl<T> Clone for Holder<T> {
        fn clone(&self) -> Self {
            Holder { cells: Vec::new() }
        }
    }
    impl<T: Default + Serialize + DeserializeOwned + Send + Sync + 'static> State for Holder<T> {
        type Command = ();
        type Answer = ();
        fn apply(&mut self, (): ()) {}
    }

    let shared = encode_state(Holder::<std::sync::Mutex<u8>>::default());
    assert!(shared.is_err_and(|why| why.contains("Mutex") && why.contains("make_mut")));
    assert!(encode_state(Holder::<u8>::default()).is_ok());
}
