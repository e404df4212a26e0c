//! Holds what a node's handles and background tasks share, and starts those tasks.

use std::pin::pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use quorate_spec::{NodeId, ReadView, Refusal};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::timeout;

use super::abandoned::AbandonedCommands;
use super::comparing::ComparisonWatch;
use super::member_change::MemberError;
use super::preferred::PreferredLeaders;
use super::session_pool::SessionPool;
use crate::driver::clients::reads::{ReadError, ReadPath};
use crate::driver::control::{Control, Status};
use crate::driver::errors::StopReason;
use crate::driver::verifier::SharedVerifyError;
use crate::machine::comparison::odd_copy::OddCopy;
use crate::machine::level::ClusterLevel;
use crate::machine::pending::Proposer;
use crate::machine::sessions::pieces::UnfinishedCommands;
use crate::machine::typed::TypedParts;
use crate::peers::{AddressBook, Register};
use crate::runtime::lock::TaskTurn;
use crate::runtime::members::Members;
use crate::runtime::task::{self, TaskRun};
use crate::telemetry::metrics::Metrics;
use crate::telemetry::vitals::VitalsWatch;
use crate::transport::Transport;
use crate::transport::forward::Forwarder;
use crate::transport::inbox::Level;

/// Unlike a [`Handle`](super::handle::Handle), this value does not keep the node running.
#[derive(Debug)]
pub(crate) struct SharedParts {
    pub(crate) id: NodeId,
    /// For tasks and timers, because a handle's caller may run on another executor.
    pub(crate) runtime: tokio::runtime::Handle,
    pub(crate) election_timeout: Duration,
    pub(crate) proposer: Proposer,
    /// `None` if the node cannot forward proposals.
    pub(crate) forwarder: Option<Forwarder>,
    pub(crate) control: mpsc::WeakSender<Control>,
    pub(crate) reads: ReadPath,
    pub(crate) view: watch::Receiver<ReadView>,
    pub(crate) level: watch::Receiver<ClusterLevel>,
    /// The newest level that this program knows.
    pub(crate) known_level: ClusterLevel,
    pub(crate) unfinished: watch::Receiver<UnfinishedCommands>,
    pub(crate) abandoned: AbandonedCommands,
    pub(crate) comparison: ComparisonWatch,
    pub(crate) preferred: PreferredLeaders,
    pub(crate) members: Arc<Members>,
    pub(crate) book: Option<AddressBook>,
    /// `None` with both a storage and a transport of your own.
    pub(crate) register: Option<Register>,
    /// Held until the driver has a change of the members. So no change undoes another.
    pub(crate) changing: TaskTurn,
    pub(crate) vitals: VitalsWatch,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) inbox: Level,
    /// Weak, so that a handle does not keep the connections open.
    pub(crate) transport: Weak<dyn Transport>,
    pub(crate) stopped: watch::Receiver<Option<StopReason>>,
    pub(crate) verify_error: SharedVerifyError,
    pub(crate) odd_copy: OddCopy,
    /// Whether the state machine keeps its own data.
    pub(crate) is_durable: bool,
    /// The promise not to vote that this node has saved: zero for a node without leases.
    pub(crate) promise: quorate_spec::Duration,
    /// `None` unless the machine is a typed one.
    pub(crate) typed: Option<TypedParts>,
    pub(crate) sessions: SessionPool,
}

impl SharedParts {
    /// Starts a background task of this node: see [`task::spawn_until_stopped`].
    pub(super) fn spawn_until_stopped<S: Send + 'static>(
        &self,
        name: &'static str,
        state: S,
        run: impl Fn(&mut S) -> TaskRun<'_> + Send + 'static,
    ) {
        let proposer = self.proposer.clone();
        let stopped = async move { proposer.closed().await };
        task::spawn_until_stopped(self.id, name, stopped, state, run);
    }

    /// Waits until this node has applied all earlier writes of the cluster, also if its state differs. Gives up once
    /// it has applied nothing for three election timeouts.
    pub(super) async fn try_to_catch_up(self: Arc<Self>) {
        let deposed = Err(ReadError::Refused(Refusal::LostLeadership));
        let mut read = pin!(async { while self.reads.read_despite_load().await == deposed {} });

        loop {
            let before = self.vitals.now().applied;
            let has_ended = timeout(3 * self.election_timeout, &mut read).await.is_ok();
            if has_ended || self.vitals.now().applied == before {
                return;
            }
        }
    }

    pub(super) async fn status(&self) -> Result<Status, MemberError> {
        self.request(Control::Status).await?.await.map_err(|_| MemberError::Stopped)
    }

    /// Sends a request to the driver, and returns the channel for its answer.
    pub(super) async fn request<T>(
        &self,
        control: impl FnOnce(oneshot::Sender<T>) -> Control,
    ) -> Result<oneshot::Receiver<T>, MemberError> {
        let (answer, reply) = oneshot::channel();
        let driver = self.control.upgrade().ok_or(MemberError::Stopped)?;
        driver.send(control(answer)).await.map_err(|_| MemberError::Stopped)?;
        Ok(reply)
    }
}
