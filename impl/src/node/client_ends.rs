//! Makes the [`Handle`] of a starting node, and starts the tasks that work beside the driver.

use std::sync::Arc;
use std::time::Duration;

use quorate_spec::NodeId;
use tokio::sync::{mpsc, watch};

use crate::client::abandoned::{self, AbandonedCommands};
use crate::client::comparing::{self, ComparisonWatch};
use crate::client::handle::Handle;
use crate::client::preferred::PreferredLeaders;
use crate::client::session_pool::SessionPool;
use crate::client::shared::SharedParts;
use crate::client::{membership, promises, raise_level, typed_first_state};
use crate::driver::clients::reads::ReadPath;
use crate::driver::control::Control;
use crate::driver::errors::StopReason;
use crate::driver::{Drive, Driver};
use crate::machine::StateMachine;
use crate::machine::apply::Applier;
use crate::machine::level::ClusterLevel;
use crate::machine::pending::Proposer;
use crate::machine::sessions::Sessions;
use crate::machine::sessions::pieces::UnfinishedCommands;
use crate::machine::typed::TypedParts;
use crate::peers::Register;
use crate::peers::settings::promise_of;
use crate::runtime::lock::TaskTurn;
use crate::storage::record::Payload;
use crate::telemetry::vitals::VitalsWatch;
use crate::transport::forward::{Forwarder, OwnNode};
use crate::transport::{Inbox, Transport};

/// The clients' ends of the channels to the driver and the state machine.
pub(super) struct ClientEnds {
    pub(super) proposer: Proposer,
    pub(super) control: mpsc::Sender<Control>,
    pub(super) reads: ReadPath,
    pub(super) shown: MachineEnds,
    pub(super) preferred: PreferredLeaders,
}

/// What clients see of the state machine.
pub(super) struct MachineEnds {
    /// The newest level that this program knows.
    known: ClusterLevel,
    level: watch::Receiver<ClusterLevel>,
    unfinished: watch::Receiver<UnfinishedCommands>,
    comparison: ComparisonWatch,
    typed: Option<TypedParts>,
    sessions: SessionPool,
    register: Option<Register>,
}

impl MachineEnds {
    pub(super) fn of(machine: &Sessions<impl StateMachine>, known: ClusterLevel) -> MachineEnds {
        MachineEnds {
            known,
            level: machine.level(),
            unfinished: machine.unfinished(),
            comparison: ComparisonWatch {
                standing: Arc::clone(&machine.standing),
                offers_digest: machine.offers_digest(),
            },
            typed: machine.typed_parts(),
            register: machine.register.clone(),
            sessions: SessionPool::new(machine.limits(), Arc::clone(&machine.long_answers)),
        }
    }
}

impl ClientEnds {
    /// Also starts the tasks that work for the clients of other nodes, and for the cluster's level.
    pub(super) fn into_handle(
        mut self,
        driver: &Driver<impl Drive>,
        applier: &Applier,
        transport: &Arc<dyn Transport>,
        letters: Option<Inbox<(NodeId, Payload)>>,
        stopped: watch::Receiver<Option<StopReason>>,
    ) -> Handle {
        self.reads.lost = driver.lost_state.until();
        self.reads.earlier = driver.clients.earlier_reads.watch();
        let forwarder =
            letters.map(|letters| self.start_forwarder(driver, applier, transport, letters));

        let MachineEnds { known, level, unfinished, comparison, typed, sessions, register } =
            self.shown;
        let vitals = VitalsWatch {
            owner: driver.observer.vitals(),
            applied: applier.applied.clone(),
            stalls: Arc::clone(&driver.observer.stalls),
            snapshot_has_failed: typed.as_ref().map(TypedParts::failure_flag).unwrap_or_default(),
        };
        let (abandoned, given_up) = AbandonedCommands::new(driver.limits.forward_patience);

        let shared = Arc::new(SharedParts {
            id: driver.node.id(),
            runtime: tokio::runtime::Handle::current(),
            election_timeout: Duration::from_nanos(driver.protocol.params.election_timeout.0),
            forwarder,
            proposer: self.proposer,
            control: self.control.downgrade(),
            reads: self.reads,
            view: driver.clients.view.subscribe(),
            level,
            known_level: known,
            unfinished,
            abandoned,
            comparison,
            preferred: self.preferred,
            members: Arc::clone(driver.members.shown()),
            book: transport.address_book(),
            register,
            changing: TaskTurn::default(),
            vitals,
            metrics: Arc::clone(&driver.observer.metrics),
            inbox: driver.inputs.packets.level(),
            transport: Arc::downgrade(transport),
            stopped,
            verify_error: Arc::clone(&driver.verifier.error),
            odd_copy: driver.delivery.odd_copy.clone(),
            is_durable: driver.delivery.is_durable(),
            promise: promise_of(&driver.protocol.params),
            typed,
            sessions,
        });

        abandoned::start(&shared, given_up);
        raise_level::start(&shared);
        typed_first_state::start(&shared);
        comparing::start(&shared);
        if let Some(confirmed) = driver.members.confirmed_promises() {
            promises::start(&shared, confirmed, &driver.protocol.params, Arc::clone(&driver.clock));
        }
        membership::serve(&shared);

        Handle { control: self.control, refuses_commands: shared.typed.is_some(), shared }
    }

    /// Starts the task that takes the letters of peers.
    fn start_forwarder(
        &self,
        driver: &Driver<impl Drive>,
        applier: &Applier,
        transport: &Arc<dyn Transport>,
        letters: Inbox<(NodeId, Payload)>,
    ) -> Forwarder {
        let node = OwnNode {
            id: driver.node.id(),
            proposer: self.proposer.clone(),
            view: driver.clients.view.subscribe(),
            members: Arc::clone(driver.members.shown()),
            outcomes: Arc::clone(&applier.outcomes),
            standing: Arc::clone(&self.shown.comparison.standing),
            known: self.shown.known,
        };
        let first = driver.host.unique();
        Forwarder::start(Arc::clone(transport), letters, node, &driver.limits, first)
    }
}
