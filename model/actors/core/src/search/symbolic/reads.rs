//! Says which part of a state each condition reads. The symbolic search shows a condition no more.
//!
//! A condition without a vetted record sees every state, which is slow but always right.

use quorate_symbolic::Reads;
use stateright::Property;

use crate::names::is_same;
use crate::own_conditions::is_about_servers;
use crate::vetted::is_vetted;
use crate::witnesses::Record;
use crate::{Invariant, RaftModel, properties_and_witnesses};

/// The conditions that you have added to `properties.rs`, if they read no message.
const YOUR_OWN: &[&str] = &[];

/// The conditions of this model that the symbolic search must show every state. They make a search of
/// more than some billion states take too long, and a search on any network refuses them.
pub fn slow_conditions(model: &RaftModel) -> Vec<&'static str> {
    let slow = model.properties.iter().filter(|it| reads(it) == Reads::Everything);
    slow.map(|it| it.name).collect()
}

pub(super) fn reads(property: &Property<RaftModel>) -> Reads {
    if is_about_servers(property) {
        Reads::Servers
    } else if !is_of_this_crate(property) {
        Reads::Everything
    } else if YOUR_OWN.contains(&property.name) {
        Reads::Servers
    } else {
        vetted_reads(property.name)
    }
}

/// What the record of this name says that its condition reads.
#[doc(hidden)]
pub fn vetted_reads(name: &str) -> Reads {
    let of_property = Invariant::named(name).map(|it| it.reads);
    let recorded = of_property.or_else(|| Record::named(name).map(|it| it.reads));

    // An edited condition keeps its name, but may read more.
    recorded.filter(|_| is_vetted(name)).unwrap_or(Reads::Everything)
}

/// Another crate may have given its own condition one of these names.
fn is_of_this_crate(property: &Property<RaftModel>) -> bool {
    properties_and_witnesses().iter().any(|it| is_same(it, property))
}
