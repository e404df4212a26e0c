//! Refuses to start a state machine that would run, but wrongly.

use quorate_spec::{EntryId, Index};

use super::StartError;
use super::builder::Builder;
use crate::machine::StateMachine;
use crate::storage::Storage;

impl Builder {
    pub(super) fn check_machine(
        &self,
        machine: &impl StateMachine,
        storage: &dyn Storage,
    ) -> Result<(), StartError> {
        if self.stamper.is_none() && !self.may_lack_stamp && machine.needs_stamp() {
            return Err(StartError::NoStamp);
        }

        // A log with entries must open, whatever the default is.
        if let Some(typed) = machine.typed_parts()
            && storage.recovered().log.last().index == Index::ZERO
            && let Err(why) = typed.encode_default()
        {
            let why = format!("a new cluster stores its default value, but {why}");
            return Err(StartError::NotRestored { last: EntryId::ZERO, why });
        }
        Ok(())
    }
}
