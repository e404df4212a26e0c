//! What a single thread sees of the published state.

use quorate_spec::{Index, Instant, ReadView, Refusal, Term};
use quorate_sync::Published;

#[test]
fn a_lease_read_needs_a_valid_lease() {
    let view = |lease_until| {
        let (term, commit_index) = (Term(1), Index(3));
        ReadView { term, leader: None, commit_index, lease_until }
    };
    let published: Published = Published::new(view(None), Index(0));
    for now in [0, 1, u64::MAX] {
        assert_eq!(published.lease_read(Instant(now)), Err(Refusal::NoLease));
    }
    published.publish(view(Some(Instant(4))));
    assert_eq!(published.lease_read(Instant(3)), Ok(Index(3)));
    assert_eq!(published.lease_read(Instant(4)), Err(Refusal::NoLease));
}
