//! `explore --trace` explains the file of a node that `--verify` has stopped. Real nodes with planted
//! bugs wrote the files in `fixtures/violations`. The monitor of release 14 wrote the one of that name.

#![allow(missing_docs)]

use std::fs;
use std::path::{Path, PathBuf};

use quorate_model::explorer::{ViolationStory, meaning};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::common::{quorate_model, refusal};

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/violations").join(name)
}

/// The explanation, with single spaces between its words.
fn explained(file: &Path, more: &[&str]) -> String {
    let output = quorate_model(&[&["explore", "--trace", file.to_str().unwrap()], more].concat());
    let text = String::from_utf8(output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.lines().all(|line| line.chars().count() <= 100), "{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_double_vote_is_explained() {
    let text = explained(&fixture("double-vote.trace"), &[]);
    for part in [
        "VoteOncePerTerm, VoteStable, Refines",
        "step vote guard vote_is_free: all d: voted(n, t, d) implies d = c",
        "this step n",
        "a granted vote of term",
        "a correct step send n",
        "a refused vote",
    ] {
        assert!(text.contains(part), "{part} is missing: {text}");
    }
}

#[test]
fn a_lease_that_is_too_long_is_explained_and_exported() {
    let folder = tempfile::tempdir().unwrap();
    let json = folder.path().join("step.json");
    let text = explained(&fixture("long-lease.trace"), &["--export", json.to_str().unwrap()]);
    assert!(text.contains("step answer_by_lease guard lease_end:"), "{text}");
    let end = |after: &str| -> f64 {
        let (_, rest) = text.split_once(&format!("{after} publish a lease that ends in ")).unwrap();
        rest.split(' ').next().unwrap().parse().unwrap()
    };
    assert!(end("withheld") > 1_000.0 && end("a correct step") < 1_000.0, "{text}");
    assert!(text.starts_with(&explained(&json, &[])), "the export opens again");
    let step: serde_json::Value = serde_json::from_slice(&fs::read(json).unwrap()).unwrap();
    assert_eq!(step["monitor"]["params"]["election_timeout"], 1_000_000_000);
}

#[test]
fn a_file_of_another_version_or_a_part_of_a_file_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("copy");
    let refused = |text: &str| {
        fs::write(&file, text).unwrap();
        refusal(&["explore", "--trace", file.to_str().unwrap()])
    };

    for name in ["double-vote.trace", "format-2.trace"] {
        let text = fs::read_to_string(fixture(name)).unwrap();
        assert!(refused(&text.replacen("violation ", "violation 3", 1)).contains("node's version"));
        assert!(refused(&text[..text.len() - 9]).contains("copy it from the node again"));
        assert!(refused(&format!("{text}00")).contains("copy it from the node again"));

        fs::write(&file, format!("\u{feff}{}", text.replace('\n', "\r\n"))).unwrap();
        assert_eq!(explained(&file, &[]), explained(&fixture(name), &[]));
    }

    let export = fs::read_to_string(fixture("format-2.json")).unwrap();
    assert!(refused(&export.replacen("violation\": 2", "violation\": 3", 1)).contains("version"));
    assert!(refused(&export.replace("commit_index", "commit")).contains("from the node again"));
}

#[test]
fn the_samples_of_format_2_hold_the_same_double_vote() {
    let text = explained(&fixture("format-2.trace"), &[]);
    assert!(text.contains("VoteOncePerTerm, VoteStable, Refines (guard `vote_is_free`)"), "{text}");
    assert!(!text.contains("damaged"), "{text}");
    assert_eq!(explained(&fixture("format-2.json"), &[]), text);
}

#[test]
fn format_2_depends_on_no_order_of_fields_and_skips_those_of_later_releases() {
    let read = |text: &str| ViolationStory::of_file(text).unwrap().unwrap().step;
    let export = fs::read_to_string(fixture("format-2.json")).unwrap();

    let mut fields: Value = export.parse().unwrap();
    let node = fields["monitor"]["node"].as_object_mut().unwrap();
    node.insert("later_field".to_owned(), 7.into());
    *node = node.clone().into_iter().rev().collect();
    let mut bytes = Vec::new();
    ciborium::into_writer(&fields, &mut bytes).unwrap();

    let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(read(&format!("quorate-violation 2\n{digits}")), read(&export));
}

/// One bit of a reply's term had flipped. Release 14 did not compare that term with its sender yet.
#[test]
fn a_file_of_release_14_is_explained_although_another_guard_rejects_its_step_now() {
    let text = explained(&fixture("release-14-append.trace"), &[]);
    for part in [
        "has stopped, because the step breaks MessageTermPersisted, Refines (guard `confirms`).",
        "this program finds that the step breaks MessageTermPersisted, Refines (guard `the sender's term`).",
        "from another release, or it is damaged",
        "a correct step write term 1",
    ] {
        assert!(text.contains(part), "{part} is missing: {text}");
    }
}

/// The export of `double-vote.trace` with this change, in a file of its own.
fn edited_export(change: impl FnOnce(&mut Value)) -> NamedTempFile {
    let text = fs::read_to_string(fixture("double-vote.trace")).unwrap();
    let story = ViolationStory::of_file(&text).unwrap().unwrap();
    let mut step = serde_json::to_value(story.step).unwrap();
    change(&mut step);

    let file = NamedTempFile::new().unwrap();
    fs::write(&file, step.to_string()).unwrap();
    file
}

#[test]
fn two_findings_are_shown_only_if_they_differ() {
    let same = explained(edited_export(|_| {}).path(), &[]);
    assert!(!same.contains("this program finds") && !same.contains("damaged"), "{same}");

    let file = edited_export(|step| step["found"] = "the node's rule \u{1b}[2J\nis broken".into());
    let text = explained(file.path(), &[]);
    for part in [
        r"has stopped, because the node's rule \u{1b}[2J\nis broken.",
        "this program finds that the step breaks VoteOncePerTerm, VoteStable, Refines",
        "from another release, or it is damaged",
    ] {
        assert!(text.contains(part), "{part} is missing: {text}");
    }

    let explanation = |text: &str| text.split_once("What the step breaks").unwrap().1.to_owned();
    assert_eq!(explanation(&text), explanation(&same));
}

#[test]
fn a_wrong_number_of_a_write_and_a_wrong_id_show() {
    let file = edited_export(|step| {
        step["observed"]["Step"]["effects"]["persist"]["id"] = 70.into();
        step["observed"]["Step"]["after"]["id"] = 8.into();
    });

    let text = explained(file.path(), &[]);
    for part in ["give this write the number 70", "id n1 n8 n1", "latest write 11 12 11"] {
        assert!(text.contains(part), "{part} is missing: {text}");
    }
}

#[test]
fn a_step_that_breaks_nothing_or_is_implausible_is_refused() {
    let refused =
        |file: NamedTempFile| refusal(&["explore", "--trace", file.path().to_str().unwrap()]);

    let harmless = edited_export(|step| {
        let after = &step["monitor"]["node"];
        step["observed"] = json!({ "Poll": { "now": 0, "after": after, "request": null } });
    });
    assert!(refused(harmless).contains("breaks no claim"));

    let implausible = edited_export(|step| step["monitor"]["node"]["commit_index"] = 9_999.into());
    assert!(refused(implausible).contains("copy it from the node again"));

    // The checks would visit each of these entries.
    let endless = edited_export(|step| {
        let mut observed = step["observed"]["Step"].take();
        let mut envelope = observed["input"]["Receive"].take();
        let entries = json!({ "runs": [{ "term": 1, "last": 1_u64 << 60 }], "configurations": [] });
        let request =
            json!({ "prev": { "term": 0, "index": 0 }, "entries": entries, "leader_commit": 0 });

        envelope["message"]["body"] = json!({ "AppendEntries": request });
        observed["input"] = json!({ "Added": { "ReceiveWithoutSnapshot": envelope } });
        observed["added"] = json!([]);
        step["observed"] = json!({ "AnyStep": observed });
    });
    assert!(refused(endless).contains("copy it from the node again"));
}

#[test]
fn no_wrong_digit_makes_the_explanation_panic() {
    let mut refused = 0;
    for name in ["double-vote.trace", "long-lease.trace", "release-14-append.trace"] {
        let text = fs::read_to_string(fixture(name)).unwrap();
        for (at, digit) in
            (0..text.len()).flat_map(|at| ["0", "1", "2", "7", "8", "f"].map(|it| (at, it)))
        {
            let mut damaged = text.clone();
            damaged.replace_range(at..=at, digit);
            refused += usize::from(matches!(ViolationStory::of_file(&damaged), Some(Err(_))));
        }
    }
    assert!(refused > 100, "{refused}");

    // Most digits of format 2 belong to names.
    let text = fs::read_to_string(fixture("format-2.trace")).unwrap();
    let is_refused = |at: &usize| {
        let mut damaged = text.clone();
        damaged.replace_range(*at..=*at, "7");
        matches!(ViolationStory::of_file(&damaged), Some(Err(_)))
    };
    assert!((0..text.len()).step_by(13).filter(is_refused).count() > 100);
}

#[test]
fn every_check_of_refines_has_a_sentence() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../spec/src/property/refines");
    let mut names = 0;
    for file in fs::read_dir(folder).unwrap() {
        let code = fs::read_to_string(file.unwrap().path()).unwrap();
        for name in code.split('"').skip(1).step_by(2) {
            assert!(meaning(name).is_some(), "{name} has no sentence");
            names += 1;
        }
    }
    assert!(names > 50, "{names}");
}
