//! `Handle::change_members` makes any change, and warns if the new voters have no majority that answers.

use std::assert_matches;
use std::time::Duration;

use quorate::clock::span;
use quorate::testing::NoState;
use quorate::{ChangeError, Cluster, Params};
use quorate_spec::NodeId;
use quorate_test_support::patience::eventually_async;

use super::Warnings;

#[tokio::test(start_paused = true)]
async fn only_a_change_that_needs_a_silent_voter_is_logged() {
    for removes_the_dead_node in [true, false] {
        let warnings = Warnings::default();
        let _heard = tracing::subscriber::set_default(warnings.clone());
        let params = Params::new(span(Duration::from_secs(1)), span(Duration::from_millis(100)));
        let mut cluster = Cluster::new(3, params, 5, |_| NoState);
        cluster.start_all().expect("the parameters are valid");
        let first = cluster.handle(NodeId(1)).expect("the node runs");
        eventually_async("a write", async || first.propose("first").await.ok()).await;
        let leader = first.view().leader.expect("a leader has committed");
        let [living, dead] = [0, 1].map(|step| NodeId((leader.0 + step) % 3 + 1));
        cluster.kill(dead).await;

        let voters = [leader, if removes_the_dead_node { living } else { dead }];
        let node = cluster.handle(leader).expect("the node runs");
        let outcome = node.change_members(voters, []).await;
        let told = Vec::from_iter(warnings.all().into_iter().filter(|it| it.contains("silent=")));
        if removes_the_dead_node {
            assert_eq!((outcome, told), (Ok(()), Vec::new()));
        } else {
            assert_eq!(outcome, Err(ChangeError::OutcomeUnknown));
            let named = format!("silent=\"node {dead}\"");
            assert_matches!(&told[..], [one] if one.contains(&named));
        }
    }
}
