//! The scenarios of `--deep`: default scenarios with a second message in flight.

use crate::Scenario;

/// The smallest search comes first. `model/actors-deep.json` has the results.
pub const DEEP: &[Scenario] = &[
    deep(super::WIPE),
    deep(super::RELOAD),
    deep(super::ADD),
    deep(super::ALONE),
    deep(super::ELECT),
    deep(super::EVEN),
    deep(super::SWAP),
    deep(super::TRANSFER),
    deep(super::EXPIRE),
    deep(super::LEAVE),
    deep(super::COMPACT),
    deep(super::HANDOVER),
    deep(super::REREAD),
    deep(super::JOIN),
    deep(super::READ),
    deep(super::EIGHT),
    deep(super::REPLACE),
    deep(super::DEMOTE),
    deep(super::THIRD),
    deep(super::REMOVE),
];

/// One message can now overtake another. All other bounds stay, and so do the required witnesses.
const fn deep(usual: Scenario) -> Scenario {
    Scenario { in_flight: 2, ..usual }
}
