//! Warns before the node's certificate expires.

use std::ops::Range;
use std::time::{Duration, SystemTime};

use quorate_spec::NodeId;
use tokio::time::sleep;
use tracing::warn;

use super::tls::Tls;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);
const LONGEST_NOTICE: Duration = Duration::from_secs(14 * 24 * 60 * 60);

/// Runs for ever, and warns once an hour while the renewal is due.
pub(super) async fn warn_of_expiry(node: NodeId, tls: Tls) {
    loop {
        let left = tls.validity().and_then(|validity| left_if_due(&validity, SystemTime::now()));
        if let Some(left) = left {
            warn!(
                %node, hours_left = left.as_secs() / HOUR.as_secs(),
                "this node's certificate expires soon, or has expired. New connections fail then: renew it"
            );
        }
        sleep(if left.is_some() { HOUR } else { MINUTE }).await;
    }
}

/// The time until the expiry, once that is less than two weeks and a quarter of the certificate's life.
fn left_if_due(validity: &Range<SystemTime>, now: SystemTime) -> Option<Duration> {
    let life = validity.end.duration_since(validity.start).unwrap_or_default();
    let left = validity.end.duration_since(now).unwrap_or_default();
    let notice = LONGEST_NOTICE.min(life / 4);
    if left <= notice { Some(left) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_lived_certificate_gets_a_short_notice() {
        let at = |hours| SystemTime::UNIX_EPOCH + HOUR * hours;
        let due = |end, now| left_if_due(&(at(0)..at(end)), at(now));
        assert_eq!(
            (due(24, 17), due(24, 18), due(24, 30)),
            (None, Some(HOUR * 6), Some(Duration::ZERO))
        );
        assert_eq!((due(8760, 8423), due(8760, 8424)), (None, Some(LONGEST_NOTICE)));
    }
}
