//! The check of messages finds what it must.

use quorate_campaign::messages::check_order;

#[test]
fn only_stretches_of_one_order_pass() {
    let check = |connections: [&str; 2]| {
        check_order(&connections.map(|heard| heard.split(' ').map(str::to_owned).collect()))
    };
    assert_eq!(check(["a 1:x b 2:y", "b 2:y c"]), Ok(()));
    for (connections, why) in [
        (["a b a", "c"], "twice"),
        (["1:x a 3:y", "c"], "number 3 after number 1"),
        (["1:x", "1:y"], "a write was lost"),
        (["a b c", "a c"], "after a"),
        (["a c", "b c"], "before c"),
    ] {
        assert!(check(connections).is_err_and(|it| it.contains(why)), "{connections:?}");
    }
}
