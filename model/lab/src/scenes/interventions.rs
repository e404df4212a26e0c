//! Applies the events of the script to a lane.

use quorate_spec::property::history::Event;
use quorate_spec::{Input, Moment, Target};

use super::cluster::{Cue, LaneCluster, MS};
use super::network::{links, mix};
use super::record::Tone;
use super::script::{Intervention, node};
use super::server::Down;
use crate::event_loop::Due;

impl LaneCluster<'_> {
    /// Performs the script's event with this number, or records why it can have no effect.
    pub(crate) fn intervene(&mut self, number: usize) {
        let intervention = &self.setup.script[number].intervention;
        if let Some(why) = self.obstacle(intervention) {
            self.recorder.record.without_effect.insert(number, why);
            return;
        }

        for (from, to) in links(self.hosts.len()) {
            let Some(cut) = intervention.cuts(from, to) else { continue };
            for lost in self.network.set_cut(from, to, cut) {
                self.lose(lost);
            }
        }

        match intervention {
            // These change only the links.
            Intervention::Isolate(_)
            | Intervention::Cut(..)
            | Intervention::Split(_)
            | Intervention::Deafen(_)
            | Intervention::HealAll
            | Intervention::Heal(..) => {}
            Intervention::Crash(id) => self.crash(*id),
            Intervention::Restart(id) => self.restart(*id),
            Intervention::Drop(from, to, position) => {
                if let Some(lost) = self.network.drop_one(*from, *to, *position) {
                    self.lose(lost);
                }
            }
            Intervention::Rate(id, rate) => {
                self.hosts[*id].clock.set_rate(self.events.now, *rate);
                self.settle(*id);
            }
            Intervention::Snapshot(id, takes) => self.write_snapshot(*id, *takes),
            Intervention::Propose => self.write(),
            Intervention::Read(id) => self.read(*id),
            Intervention::Members(ids) => {
                let voters = ids.iter().map(|id| node(*id)).collect();
                let target = Target { voters, learners: Default::default() };
                self.ask_leaders(&Input::ChangeMembers(target));
            }
            Intervention::Transfer(to) => self.ask_leaders(&Input::TransferLeadership(node(*to))),
            Intervention::Campaign(id) => self.operate(*id, Input::Campaign),
        }
    }

    /// Why the intervention can have no effect now, as a clause.
    fn obstacle(&self, intervention: &Intervention) -> Option<String> {
        use Intervention::{Campaign, Crash, Restart, Snapshot};

        let (id, why) = match *intervention {
            Crash(id) | Restart(id) | Snapshot(id, _) | Campaign(id) => {
                let host = &self.hosts[id];
                let is_writing = host.snapshot_until > self.events.now;
                match (intervention, host.down) {
                    (_, Some(Down::Stopped(_))) => (id, "has stopped forever"),
                    (Restart(_), None) => (id, "is running, so it does not restart"),
                    (Crash(_), Some(_)) => (id, "has crashed already"),
                    (Snapshot(..), Some(_)) => (id, "is down, so it writes no snapshot"),
                    (Snapshot(..), None) if is_writing => (id, "is writing a snapshot already"),
                    (Campaign(_), Some(_)) => (id, "is down, so it calls no election"),
                    _ => return None,
                }
            }
            _ => return self.obstacle_of_links(intervention).map(str::to_owned),
        };
        Some(format!("n{id} {why}"))
    }

    fn obstacle_of_links(&self, intervention: &Intervention) -> Option<&'static str> {
        let changes = |(from, to)| {
            intervention.cuts(from, to).is_some_and(|cut| cut != self.network.is_cut(from, to))
        };
        if links(self.hosts.len()).any(changes) {
            return None;
        }

        match intervention {
            Intervention::HealAll => Some("no link is cut"),
            Intervention::Heal(..) => Some("the link to heal is not cut"),
            Intervention::Cut(..) => Some("the link is cut already"),
            Intervention::Isolate(_) | Intervention::Split(_) | Intervention::Deafen(_) => {
                Some("there is no further link to cut")
            }
            _ => None,
        }
    }

    fn ask_leaders(&mut self, input: &Input) {
        let leaders = self.leaders();
        if leaders.is_empty() {
            self.note(None, Tone::Event, "No server leads, so the request is lost.");
        }
        for id in leaders {
            self.operate(id, input.clone());
        }
    }

    fn crash(&mut self, id: usize) {
        let host = &mut self.hosts[id];
        host.down = Some(Down::Crashed);
        host.busy_until = 0;
        host.snapshot_until = 0;
        host.inbox.clear();
        self.events.cancel_if(|due| matches!(due, Due::Other(Cue::Snapshot(of, _)) if *of == id));
        self.events.crash(id);
        self.clients.disconnect(node(id));

        self.recorder.stopped_leading(self.events.now, id as u64, None);
        self.record_state(id);
    }

    /// Begins a snapshot of everything that is committed. In a lane with blocking snapshots, the
    /// server does nothing else until the snapshot is complete.
    fn write_snapshot(&mut self, id: usize, takes: u64) {
        let blocks = self.setup.lanes[self.lane].blocks;
        let until = self.events.now + takes * MS;
        let host = &mut self.hosts[id];

        let index = host.server.node.commit_index();
        let text = if blocks {
            host.busy_until = until;
            format!("n{id} writes a snapshot. Until that is done, it sends and answers nothing.")
        } else {
            format!("n{id} writes a snapshot in the background, and keeps working.")
        };
        host.snapshot_until = until;
        self.events.schedule(until, Due::Other(Cue::Snapshot(id, index)));
        self.note(Some(id), if blocks { Tone::Bad } else { Tone::Good }, &text);
        self.record_state(id);
    }

    /// Restarts a server from its disk. Writes that the disk had not reported as durable are lost.
    fn restart(&mut self, id: usize) {
        let now = self.events.now;
        let host = &mut self.hosts[id];
        let draw = mix(&[self.setup.seed, id as u64, now]);
        let moment = Moment { now: host.clock.now(now), draw };
        let broken = host.server.crash(&self.protocol, 0, moment);
        host.down = None;

        self.recorder.record_broken(now, broken);
        self.history.observe(&Event::Restarted(node(id)));
        self.settle(id);
    }
}
