//! Merges states that behave alike, so that fewer have to be visited.
//!
//! `SliceModel::reduced` applies the reductions in this order. A *guess* can hide a violation, so a user's
//! cluster is searched again with fewer guesses. `CLAIMS.md` lists every reduction with its tests.
//!
//! | file | what it does | kind | switch in `Slice` |
//! |---|---|---|---|
//! | `dead_messages`, `late_messages` | drop or shorten messages, if `delivery` confirms it | guess | `reduced` |
//! | `read_rounds` | renumbers rounds of reads | guess, which no flag switches off | `renumbers` |
//! | `unused` | forgets spent votes and past terms | guess | `forgets` |
//! | `old_times` | forgets times on which no lease should depend | guess | `forgets` |
//! | `symmetry` | gives the servers canonical names | exact | `symmetric` |

pub(crate) mod dead_messages;
pub(crate) mod delivery;
pub(crate) mod late_messages;
pub(crate) mod old_times;
pub(crate) mod read_rounds;
pub(crate) mod symmetry;
pub(crate) mod unused;
pub(crate) mod watched;
