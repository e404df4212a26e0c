//! Has one fault happen after the other, and watches the cluster meanwhile.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use quorate_campaign::locks::LockHold;

use super::Options;
use super::client::{Client, Histories, watch_leader};
use super::cluster::Cluster;
use super::fault::{Fault, Plan, Schedule};
use super::pulse::{Pulse, Stopper};
use super::resize::Resizing;
use super::tools::Failure;
use super::{locker, renewer, subscriber};

/// Clients that read and write short values.
const CLIENTS: usize = 12;
/// Clients that compete for the lock.
const LOCKERS: usize = 3;
/// The lock must pass on at least this often, on average. It ends after three seconds.
const TURN: Duration = Duration::from_secs(10);
/// The speed of each node's link, in Mbit/s.
const LINK: u64 = 200;
/// How long nothing is wrong between two faults.
const QUIET: Duration = Duration::from_secs(2);
/// How long the cluster may take to start, and to answer the reads at the end.
const PATIENCE: Duration = Duration::from_secs(60);
/// The time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(3);

/// Set by Ctrl-C.
pub(crate) static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Why the campaign ended early.
pub(crate) enum Halt {
    /// The cluster did what it never may.
    Anomaly(String),
    /// The campaign itself could not go on.
    Failure(Failure),
    Interrupted,
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Halt {
        Halt::Failure(failure)
    }
}

/// What was seen of one fault, or of the quiet time before it.
pub(crate) struct Round {
    pub(crate) fault: Option<Fault>,
    /// Operations a second, from the beginning of the fault until every node had recovered.
    pub(crate) rate: f64,
    pub(crate) longest_gap: Duration,
    /// An operation on a short value.
    pub(crate) slowest: Duration,
    /// From the end of the fault until every node had acknowledged a write.
    pub(crate) recovery: Duration,
    pub(crate) leaders: u64,
}

/// Everything that was seen.
pub(crate) struct Seen {
    pub(crate) rounds: Vec<Round>,
    pub(crate) commands: CommandCounts,
    pub(crate) histories: Histories,
    pub(crate) holds: Vec<LockHold>,
    /// How often scripts took a lock of their own, or what is wrong with these locks.
    pub(crate) grants: Result<u64, String>,
    /// How many messages the subscribers heard, or what is wrong with them.
    pub(crate) messages: Result<usize, String>,
    pub(crate) took: Duration,
    pub(crate) halt: Option<Halt>,
}

/// What became of the commands in the rounds that change the members.
#[derive(Clone, Copy, Default)]
pub(crate) struct CommandCounts {
    /// Changes that leave a running majority.
    pub(crate) made: u64,
    /// Mistaken commands.
    pub(crate) refused: u64,
}

pub(super) struct Campaign<'p> {
    pub(super) cluster: Cluster,
    pub(super) pulse: &'p Pulse,
    pub(super) commands: CommandCounts,
    /// The fault now, and the nodes that it hits.
    present: Option<(Fault, Vec<usize>)>,
    /// When the last line of progress was printed, and the operations until then.
    told: (Instant, u64),
    began: Instant,
    rounds: Vec<Round>,
}

/// Runs the whole campaign in this folder.
pub(crate) fn run(options: &Options, seed: u64, folder: &Path) -> Result<Seen, Failure> {
    // A leader with a lease asks no quorum for reads, so each kind of read needs runs of its own.
    let has_leases = seed % 2 == 1;
    let cluster = Cluster::start(options.programs()?, folder, options.nodes, LINK, has_leases)?;
    let pulse = &Pulse::new(options.nodes);
    thread::scope(|scope| {
        let stopper = Stopper(pulse);
        let began = Instant::now();
        let mut campaign = Campaign {
            cluster,
            pulse,
            commands: CommandCounts::default(),
            present: None,
            told: (began, 0),
            began,
            rounds: Vec::new(),
        };
        let pause = Duration::from_millis(options.pause);
        let client = |number| Client::new(number, pulse, seed);
        scope.spawn(move || watch_leader(pulse));
        let lockers: Vec<_> = (0..LOCKERS)
            .map(|number| scope.spawn(move || locker::compete(number, pulse, seed, pause)))
            .collect();
        let renewers: Vec<_> = (1..=options.nodes)
            .flat_map(|node| [(node, true), (node, false)])
            .map(|(node, takes)| scope.spawn(move || renewer::attend(node, takes, pulse, pause)))
            .collect();
        let subscribers: Vec<_> = (1..=options.nodes)
            .map(|node| {
                scope.spawn(move || subscriber::publish(node, pulse, pause));
                scope.spawn(move || subscriber::listen(node, pulse))
            })
            .collect();
        let mut clients: Vec<_> =
            (0..CLIENTS).map(|number| scope.spawn(move || client(number).work(pause))).collect();
        clients.push(scope.spawn(move || client(CLIENTS).work_on_long_values()));
        let schedule = Schedule::new(options.faults(), options.nodes, seed);
        let mut halt = campaign.go_through(schedule, options).err();
        let mut histories = Histories::default();
        if halt.is_none() {
            println!("reading every key through every node");
            let last = pulse.now() + PATIENCE.as_nanos() as u64;
            // On a thread of its own, because a client enters the namespaces of the nodes.
            let reader = scope.spawn(move || client(CLIENTS + 1).read_everywhere(last));
            match reader.join().map_err(|_| "a client panicked")? {
                Some(read) => append(&mut histories, read),
                None => {
                    halt = Some(Halt::Anomaly("some node does not answer reads at the end".into()))
                }
            }
        }
        drop(stopper);
        let Campaign { cluster, rounds, commands, .. } = campaign;
        // Clients that wait for a node that hangs hear that its process has ended.
        drop(cluster);
        let took = began.elapsed();
        for client in clients {
            append(&mut histories, client.join().map_err(|_| "a client panicked")?);
        }
        let holds = joined(lockers)?.concat();
        let grants = renewer::judge(&joined(renewers)?.concat(), options.nodes);
        let messages = subscriber::judge(&joined(subscribers)?);
        if pulse.is_garbled.load(Relaxed) {
            halt = Some(Halt::Anomaly("a long value came back with other bytes".into()));
        } else if halt.is_none() && TURN * (holds.len() as u32) < took {
            halt = Some(Halt::Anomaly("the lock has stayed with its holders for too long".into()));
        }
        Ok(Seen { rounds, commands, histories, holds, grants, messages, took, halt })
    })
}

fn joined<T>(clients: Vec<thread::ScopedJoinHandle<'_, T>>) -> Result<Vec<T>, Failure> {
    clients.into_iter().map(|it| it.join().map_err(|_| "a client panicked".into())).collect()
}

fn append(all: &mut Histories, more: Histories) {
    all.iter_mut().zip(more).for_each(|(all, more)| all.extend(more));
}

impl Campaign<'_> {
    /// Goes on for as long as the options say, and until each fault has happened once.
    fn go_through(&mut self, mut schedule: Schedule, options: &Options) -> Result<(), Halt> {
        let length = Duration::from_secs(options.seconds);
        self.recover("at first", PATIENCE)?;
        let mut faults = 0;
        while self.began.elapsed() < length || faults < schedule.kinds().max(options.rounds) {
            faults += 1;
            self.observe(None, |campaign| campaign.watch(QUIET).map(|()| Duration::ZERO))?;
            let plan = schedule.next();
            self.observe(Some(plan.fault), |campaign| campaign.suffer(plan))?;
        }
        self.await_comparison()
    }

    /// Each node must compare a state that has lived through all faults. Nodes beside another release need not.
    fn await_comparison(&mut self) -> Result<(), Halt> {
        let since = Instant::now();
        let applied = self.cluster.report(1)?["applied"].as_u64();

        for node in 1..=self.cluster.size() {
            while !self.cluster.is_mixed()
                && self.cluster.report(node)?["compared"].as_u64() < applied
            {
                if since.elapsed() > PATIENCE {
                    return Err(Halt::Anomaly(format!("node {node} does not compare its state")));
                }
                self.watch(Duration::from_millis(200))?;
            }
        }
        self.check_accusations()
    }

    fn check_accusations(&self) -> Result<(), Halt> {
        match self.cluster.accusation()? {
            Some(line) => Err(Halt::Anomaly(format!("a healthy node was accused:\n{line}"))),
            None => Ok(()),
        }
    }

    /// Has a fault happen, and says how long the recovery took.
    fn suffer(&mut self, plan: Plan) -> Result<Duration, Halt> {
        let fault = plan.fault;
        let victims = plan.victims(self.pulse.leader(), self.cluster.size());
        self.present = Some((fault, victims.clone()));
        match fault {
            Fault::Resize | Fault::Mistakes => Resizing::run(self, plan, victims[0])?,
            _ => self.hit(plan, &victims)?,
        }
        let recovery = self.recover(&format!("after {}", name(fault)), fault.patience());
        self.check_accusations()?;
        self.cluster.network.dismiss_strangers()?;
        self.present = None;
        recovery
    }

    fn hit(&mut self, plan: Plan, victims: &[usize]) -> Result<(), Halt> {
        let Plan { fault, lasts, .. } = plan;
        fault.begin(victims, &mut self.cluster, self.pulse)?;
        self.watch(lasts)?;
        self.compact(plan, victims)?;
        fault.operate(victims, &mut self.cluster)?.map_err(Halt::Anomaly)?;
        if fault == Fault::MinorityDown {
            let running = (1..=self.cluster.size()).filter(|it| self.cluster.is_running(*it));
            let running: Vec<usize> = running.collect();
            self.await_writes(&running, "while a minority stays down", fault.patience())?;
        }
        Ok(fault.end(victims, &mut self.cluster, self.pulse)?)
    }

    /// If the plan says so, all nodes but the victims take a snapshot.
    pub(super) fn compact(&mut self, plan: Plan, victims: &[usize]) -> Result<(), Halt> {
        for node in
            (1..=self.cluster.size()).filter(|node| plan.compacts && !victims.contains(node))
        {
            // A snapshot may fail or take long, like any other command.
            let _ = self.cluster.operate(node, "snapshot --timeout 2")?;
        }
        Ok(())
    }

    /// Notes down what clients and leaders do meanwhile.
    fn observe(
        &mut self,
        fault: Option<Fault>,
        happen: impl FnOnce(&mut Self) -> Result<Duration, Halt>,
    ) -> Result<(), Halt> {
        self.pulse.longest();
        let (began, done, leaders) = (Instant::now(), self.pulse.done(), self.pulse.leaders());
        let recovery = happen(self)?;
        let [longest_gap, slowest] = self.pulse.longest();
        self.rounds.push(Round {
            fault,
            rate: (self.pulse.done() - done) as f64 / began.elapsed().as_secs_f64(),
            longest_gap,
            slowest,
            recovery,
            leaders: self.pulse.leaders() - leaders,
        });
        Ok(())
    }

    /// Waits until each node has acknowledged another write, and says how long that took.
    fn recover(&mut self, when: &str, patience: Duration) -> Result<Duration, Halt> {
        self.await_writes(&Vec::from_iter(1..=self.cluster.size()), when, patience)
    }

    /// Like [`Campaign::recover`], for some of the nodes.
    pub(super) fn await_writes(
        &mut self,
        nodes: &[usize],
        when: &str,
        patience: Duration,
    ) -> Result<Duration, Halt> {
        let (since, before) = (Instant::now(), self.pulse.writes());
        loop {
            let writes = self.pulse.writes();
            let silent = nodes.iter().copied().find(|node| writes[node - 1] == before[node - 1]);
            let Some(silent) = silent else { return Ok(since.elapsed()) };
            if since.elapsed() > patience {
                let words = self.cluster.last_words(silent);
                let seconds = patience.as_secs();
                return Err(Halt::Anomaly(format!(
                    "node {silent} has acknowledged no write for {seconds} s {when}; its log ends:\n{words}"
                )));
            }
            self.look(true)?;
        }
    }

    /// Watches the cluster for so long.
    pub(super) fn watch(&mut self, length: Duration) -> Result<(), Halt> {
        let since = Instant::now();
        while since.elapsed() < length {
            self.look(false)?;
        }
        Ok(())
    }

    /// Looks once whether everything is as it should be. Nodes that a fault has stopped start again once
    /// the fault `is_over`.
    fn look(&mut self, is_over: bool) -> Result<(), Halt> {
        if INTERRUPTED.load(Relaxed) {
            return Err(Halt::Interrupted);
        }
        let may_end = self.present.as_ref().is_some_and(|(fault, _)| fault.stops_nodes());
        let ended = self.cluster.ended()?;
        let has_bug = |node: usize| self.cluster.last_words(node).contains("one of its own steps");
        if let Some((node, status)) = ended.iter().find(|(node, _)| !may_end || has_bug(*node)) {
            let words = self.cluster.last_words(*node);
            let what = format!("node {node} ended by itself ({status}); its log ends:\n{words}");
            return Err(Halt::Anomaly(what));
        }
        if is_over && may_end {
            (1..=self.cluster.size()).try_for_each(|node| self.cluster.run(node))?;
        }
        if self.told.0.elapsed() >= PROGRESS {
            self.tell();
        }
        thread::sleep(Duration::from_millis(10));
        Ok(())
    }

    /// Prints a line of progress.
    fn tell(&mut self) {
        let (since, before) = self.told;
        self.told = (Instant::now(), self.pulse.done());
        let rate = (self.told.1 - before) as f64 / since.elapsed().as_secs_f64();
        let fault = match &self.present {
            None => "no fault".to_owned(),
            Some((fault, nodes)) if nodes.is_empty() => name(*fault),
            Some((fault, nodes)) => {
                let nodes: Vec<String> = nodes.iter().map(usize::to_string).collect();
                format!("{} on node {}", name(*fault), nodes.join(", "))
            }
        };
        let (seconds, leader) = (self.began.elapsed().as_secs(), self.pulse.leader());
        let round = 1 + self.rounds.iter().filter(|it| it.fault.is_some()).count();
        println!(
            "{seconds:>4} s  {rate:>6.0} operations/s  leader {leader}  round {round}: {fault}"
        );
    }
}

/// The name of a fault, as `--only` takes it.
pub(crate) fn name(fault: Fault) -> String {
    use clap::ValueEnum;
    fault.to_possible_value().expect("no fault is hidden").get_name().to_owned()
}
