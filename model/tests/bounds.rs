//! A recorded result names its slice's bounds, so slices with other bounds must not read alike.

use std::collections::BTreeSet;

use quorate_checker::slices;
use quorate_checker::state_space::slice::Slice;

#[test]
fn each_changed_bound_changes_the_text() {
    let base = slices::named("replication").unwrap();
    let changed = [
        base,
        Slice { crashes: 1, pending: 0, ..base },
        Slice { crashes: 2, pending: 0, ..base },
        Slice { crashes: 1, pending: 2, instant_writes: true, ..base },
        Slice { crashes: 1, pending: 1, instant_writes: true, ..base },
        Slice { crashes: 1, pending: 2, instant_writes: false, ..base },
        Slice { crashes: 0, pending: 2, instant_writes: false, ..base },
        Slice { entries: 1, ..base },
        Slice { entries: 3, ..base },
        Slice { window: 2, ..base },
        Slice { heartbeats: true, ..base },
        Slice { symmetric: false, ..base },
        Slice { reduced: false, ..base },
        Slice { forgets: false, ..base },
    ];
    let texts = BTreeSet::from_iter(changed.iter().map(Slice::bounds));
    assert_eq!(texts.len(), changed.len(), "{texts:#?}");
}
