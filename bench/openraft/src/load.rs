//! Loads a contender with the clients of Quorate's own benchmark.

use std::time::Duration;

use quorate_bench::load::{self, COMMAND, Load, LoadClient};

use crate::Failure;
use crate::contender::{Contender, Operation};

struct Repeating<C: Contender>(C::Client, Operation);

impl<C: Contender> Clone for Repeating<C> {
    fn clone(&self) -> Self {
        Repeating(self.0.clone(), self.1)
    }
}

impl<C: Contender + 'static> LoadClient for Repeating<C> {
    fn perform(&self) -> impl Future<Output = Result<(), Failure>> + Send {
        C::perform(&self.0, self.1, COMMAND)
    }
}

/// Lets this many clients work for this long.
pub(crate) async fn measure<C: Contender + 'static>(
    cluster: &C,
    operation: Operation,
    clients: usize,
    span: Duration,
) -> Result<Load, Failure> {
    let client = Repeating::<C>(cluster.client(), operation);
    load::measure(client, clients, span, || cluster.syncs()).await
}
