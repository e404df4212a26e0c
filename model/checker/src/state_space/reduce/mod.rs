//! Merges states that behave alike, so that fewer have to be visited.
//!
//! `SliceModel::reduced` applies the reductions in this order. Each file says why its reduction loses no
//! violation, and which tests guard it.
//!
//! | file | what it does | switch in `Slice` |
//! |---|---|---|
//! | `dead_messages`, `late_messages` | drop or shorten messages, if `delivery` confirms it | `reduced` |
//! | `unused` | forgets spent votes, past terms and old rounds of reads | `forgets` |
//! | `old_times` | forgets times on which no lease depends | `forgets` |
//! | `symmetry` | gives the servers canonical names | `symmetric` |

pub(crate) mod dead_messages;
pub(crate) mod delivery;
pub(crate) mod late_messages;
pub(crate) mod old_times;
pub(crate) mod symmetry;
pub(crate) mod unused;
pub(crate) mod watched;
