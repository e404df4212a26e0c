//! Collects what a value shows of its types while it serializes: the names of fields and variants, and shared cells.

use std::collections::HashSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;

use super::cbor::DecodeProgress;
use super::cbor::writer::{Collection, Place, TokenSink, emit};
use super::form::FormHasher;
use super::stack::levels_of_this_thread;

/// Every text in here is a part of the program, so a message may quote it.
#[derive(Default)]
pub(super) struct TypeSurvey {
    /// Lacks the fields of a struct with `flatten`, which serde shows like the keys of a map.
    names: HashSet<&'static [u8]>,
    /// A type such as `Arc<Mutex<_>>`, through which a clone changes with its original.
    shared_cell: Option<&'static str>,
    pub(super) form: FormHasher,
}

impl TypeSurvey {
    /// Covers as much of the value as can be serialized on this thread.
    pub(super) fn of(value: &impl Serialize, progress: &DecodeProgress<'_>) -> TypeSurvey {
        let found = TypeSurvey::default();
        let mut sink = Surveyor { found, recent: [""; RECENT], progress, depth: 0, in_arc: None };
        // A type need not have a readable form.
        let _ = catch_unwind(AssertUnwindSafe(|| emit(value, &mut sink, levels_of_this_thread())));
        sink.found
    }

    /// A snapshot and a digest read a clone of the value, while the node applies further commands.
    pub(super) fn check_unshared(&self) -> Result<(), String> {
        let Some(cell) = self.shared_cell else { return Ok(()) };
        Err(format!(
            "later commands would change its clone through `{cell}`. Keep the content in the state \
             itself, or in a plain `Arc` that you change with `Arc::make_mut`"
        ))
    }

    pub(super) fn has_name(&self, name: &[u8]) -> bool {
        self.names.contains(name)
    }
}

/// A prime, so that the addresses of texts spread evenly.
const RECENT: usize = 251;

struct Surveyor<'a, 'b> {
    found: TypeSurvey,
    /// A large value repeats few texts. Their addresses are cheaper to compare than their letters.
    recent: [&'static str; RECENT],
    progress: &'a DecodeProgress<'b>,
    /// The number of open collections.
    depth: usize,
    /// The depth of the outermost `Arc` whose content is being written.
    in_arc: Option<usize>,
}

impl Surveyor<'_, '_> {
    fn is_new(&mut self, text: &'static str) -> bool {
        let before = std::mem::replace(&mut self.recent[text.as_ptr().addr() % RECENT], text);
        !std::ptr::eq(before, text)
    }

    fn end_value(&mut self) {
        self.in_arc.take_if(|depth| *depth == self.depth);
    }
}

impl TokenSink for Surveyor<'_, '_> {
    fn scalar(&mut self, head: &[u8], body: &[u8]) {
        self.progress.step();
        self.found.form.scalar(head, body);
        self.end_value();
    }

    fn string(&mut self, _: Place, head: &[u8], body: &[u8]) {
        self.progress.step();
        self.found.form.string(head, body);
        self.end_value();
    }

    fn open(&mut self, collection: Collection) {
        self.found.form.open(collection);
        self.depth += 1;
    }

    fn close(&mut self) {
        self.found.form.close();
        self.depth -= 1;
        self.end_value();
    }

    fn name(&mut self, name: &'static str) {
        self.found.form.name(name.as_bytes());
        if self.is_new(name) {
            self.found.names.insert(name.as_bytes());
        }
    }

    fn value(&mut self, type_name: &'static str) {
        self.found.form.value(type_name);
        let is_shared = self.in_arc.is_some() && is_cell(type_name.trim_start_matches('&'));
        if is_shared || (self.is_new(type_name) && has_shared_cell(type_name)) {
            self.found.shared_cell.get_or_insert(type_name);
        }
        if type_name.trim_start_matches('&').starts_with("alloc::sync::Arc<") {
            self.in_arc.get_or_insert(self.depth);
        }
    }
}

/// Looks only at the type itself and at the arguments of the standard library's types. Any other type may have its
/// own `Clone`.
fn has_shared_cell(type_name: &str) -> bool {
    let is_standard = ["alloc::", "core::", "std::"]
        .iter()
        .any(|root| type_name.trim_start_matches('&').starts_with(root));
    is_standard && type_name.split("sync::Arc<").skip(1).any(is_cell)
}

/// A program's own `Mutex` may be plain data, as in a lock service. `lock_api` has the locks of `parking_lot`.
fn is_cell(type_name: &str) -> bool {
    let path = type_name.split(['<', '>', ',']).next().unwrap_or_default();
    let is_lock = path.ends_with("::Mutex") || path.ends_with("::RwLock");
    let is_known =
        ["core::", "std::", "lock_api::", "spin::"].iter().any(|it| path.starts_with(it));
    is_known && (is_lock || path.contains("::atomic::Atomic"))
}

#[cfg(test)]
mod tests {
    use std::any::type_name;
    use std::collections::BTreeMap;
    use std::sync::atomic::AtomicU64;
    use std::sync::{Arc, Mutex, RwLock};

    use super::*;

    #[derive(Default, Serialize)]
    struct Page {
        title: String,
        visits: Mutex<u64>,
    }

    /// Stands for serde's feature `rc`.
    fn has_cell_behind(arc: &'static str, content: impl Serialize) -> bool {
        let progress = DecodeProgress::default();
        let found = TypeSurvey::default();
        let mut sink =
            Surveyor { found, recent: [""; RECENT], progress: &progress, depth: 0, in_arc: None };
        sink.value("alloc::sync::Arc<str>");
        emit(&"a shared text", &mut sink, 8).expect("it is shallow");
        sink.value(arc);
        emit(&content, &mut sink, 8).expect("it is shallow");
        sink.found.check_unshared().is_err()
    }

    #[test]
    fn a_cell_in_a_struct_is_shared_only_behind_an_arc() {
        assert!(has_cell_behind(type_name::<Arc<Page>>(), Page::default()));
        assert!(!has_cell_behind(type_name::<Box<Page>>(), Page::default()));
    }

    mod service {
        #[derive(serde::Serialize)]
        pub(super) struct Mutex {
            pub(super) holder: u64,
        }
    }

    #[test]
    fn plain_data_with_the_name_of_a_lock_is_not_shared() {
        let locks = BTreeMap::from([("jobs", service::Mutex { holder: 1 })]);
        assert!(!has_cell_behind(type_name::<Arc<BTreeMap<&str, service::Mutex>>>(), locks));
    }

    #[test]
    fn only_a_cell_inside_an_arc_is_shared() {
        let shared = [
            type_name::<Arc<Mutex<u8>>>(),
            type_name::<&Arc<AtomicU64>>(),
            type_name::<BTreeMap<u8, Option<Arc<RwLock<u8>>>>>(),
        ];
        assert_eq!(shared.map(has_shared_cell), [true; 3]);

        let own = [
            type_name::<Arc<BTreeMap<u8, u8>>>(),
            type_name::<Mutex<u8>>(),
            type_name::<Mutex<Arc<u8>>>(),
        ];
        assert_eq!(own.map(has_shared_cell), [false; 3]);
    }
}
