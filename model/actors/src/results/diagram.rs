//! Draws a run as a sequence diagram, with its leases, promises and quorums.
//!
//! Stateright's own diagram gives each tick a row and knows no leases. This one uses its style sheet.

use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::{Envelope, Id};

use super::labels::{lease, promise};
use super::story::{Steps, quorums};
use super::{describe, news};
use crate::{Action, Group, Msg, Scenario, State, Timer, servers_of};

const COLUMN: usize = 52;
const LINE: usize = 16;
const LEASE: &str = "#5fd38d";
const PROMISE: &str = "#ffa94d";
const ALARM: &str = "#ff8787";
const MARKER: &str = "<marker id='arrow' markerWidth='6' markerHeight='6' refX='6' refY='3' \
    orient='auto'><polygon points='0 0, 6 3, 0 6' fill='#e7ecef'/></marker>";

/// The diagram as SVG. `broken` is the property that the last state breaks.
pub fn diagram(scenario: &Scenario, run: &Steps, broken: Option<&str>) -> String {
    let first = &run[0].0;
    let mut drawing =
        Drawing { svg: String::new(), y: 0, columns: first.actor_states.len(), sent: Vec::new() };
    let top = 2 * LINE - 4;
    drawing.heading(scenario, first);
    for two in run.windows(2) {
        let [(before, Some(action)), (after, _)] = two else { continue };
        drawing.step(scenario, before, action, after);
    }
    let last = &run[run.len() - 1].0;
    drawing.advance(last, LINE);
    let bottom = drawing.y;
    for quorum in broken.and_then(|name| quorums(name, run)).into_iter().flatten() {
        drawing.y += LINE + 6;
        for id in quorum.group.ids() {
            let x = column(id.0 as usize);
            let y = drawing.y - 5;
            drawing.svg +=
                &format!("<circle class='quorum' cx='{x}' cy='{y}' r='8' fill='{ALARM}'/>");
        }
        drawing.note(&format!("The quorum {:?} {}", quorum.group, quorum.deed), ALARM);
    }
    if scenario.ticks > 0 {
        drawing.y += LINE;
        for (index, server) in servers_of(last).enumerate() {
            drawing.label(index, &server.now.to_string());
        }
        drawing.note(
            &format!("The clocks, in blue on the way. They may differ by {}.", scenario.tick),
            "#e7ecef",
        );
    }
    let line = |index: usize| {
        let x = column(index);
        format!("<line x1='{x}' y1='{top}' x2='{x}' y2='{bottom}' class='svg-actor-timeline'/>")
    };
    let lines = String::from_iter((0..drawing.columns).map(line));
    let width = column(drawing.columns) + 450;
    let height = drawing.y + 8;
    format!(
        "<svg viewBox='0 0 {width} {height}' style='width: 100%; max-width: {width}px' \
         font-family='sans-serif' font-size='13'>{MARKER}{lines}{}</svg>",
        drawing.svg
    )
}

struct Drawing {
    svg: String,
    /// The height of the latest row.
    y: usize,
    columns: usize,
    /// The messages so far, with the height at which each left.
    sent: Vec<(Envelope<Msg>, usize)>,
}

fn column(index: usize) -> usize {
    24 + COLUMN * index
}

impl Drawing {
    /// The servers' names, and what holds at the start.
    fn heading(&mut self, scenario: &Scenario, first: &State) {
        self.y += LINE + 6;
        (0..self.columns).for_each(|index| self.label(index, &format!("n{index}")));
        let leader = if scenario.led { "n0 leads t1" } else { "nobody leads" };
        self.note(&format!("At first, {leader}. The voters are {:?}.", scenario.voters), "#e7ecef");
        if scenario.learners != Group::default() {
            self.y += LINE;
            self.note(&format!("{:?} have the log, as learners.", scenario.learners), "#e7ecef");
        }
        self.y += 8;
        if scenario.params.lease.is_some() {
            let leases = servers_of(first).filter_map(lease).max();
            let promises = servers_of(first).filter_map(promise).max();
            for (bar, until, colour) in [
                ("Green bar: a leader's lease", leases, LEASE),
                ("Orange bar: a follower's promise not to vote", promises, PROMISE),
            ] {
                self.advance(first, LINE);
                let until = until.map_or(String::new(), |it| format!(", at first until {it}"));
                self.note(&format!("{bar}{until}"), colour);
            }
        }
    }

    fn step(&mut self, scenario: &Scenario, before: &State, action: &Action, after: &State) {
        let news = &news(scenario, before, after)[..];
        // A tick gets a row only if it ends a lease or a promise. A message gets one when it arrives.
        let has_row = match action {
            Timeout(_, Timer::Clock | Timer::Sync) => !news.is_empty(),
            Timeout(_, Timer::Send(_) | Timer::SendOne(_) | Timer::SendTwice(_)) => false,
            _ => true,
        };
        if has_row {
            self.advance(before, LINE + 4);
            self.event(action);
            if let (Timeout(id, _) | Deliver { dst: id, .. }, 1..) = (action, scenario.ticks) {
                self.clock(usize::from(*id), after);
            }
            let is_crash = matches!(action, Timeout(_, Timer::Crash));
            let colour = if is_crash { ALARM } else { "#d0d5d9" };
            let what = if matches!(action, Timeout(_, Timer::Clock)) {
                "time passes".into()
            } else {
                describe(action)
            };
            let (short, rest) = match news.split_first() {
                Some((first, rest)) if what.len() + first.len() < 62 => (first.as_str(), rest),
                _ => ("", news),
            };
            self.note(
                &format!("{what} <tspan class='svg-event-label' dx='8'>{short}</tspan>"),
                colour,
            );
            for line in rest {
                self.advance(after, LINE);
                self.note(
                    &format!("<tspan class='svg-event-label' dx='16'>{line}</tspan>"),
                    colour,
                );
            }
        }
        let is_new = |it: &Envelope<&Msg>| before.network.iter_deliverable().all(|old| old != *it);
        let left = self.y + if has_row { 0 } else { 6 };
        self.sent.extend(
            after.network.iter_deliverable().filter(is_new).map(|it| (it.to_cloned_msg(), left)),
        );
    }

    /// The arrow or the mark of an action.
    fn event(&mut self, action: &Action) {
        let y = self.y - 4;
        let x = |id: &Id| column(usize::from(*id));
        let departure = |src: &Id, dst: &Id, msg: &Msg| {
            let same = |it: &Envelope<Msg>| (it.src, it.dst, &it.msg) == (*src, *dst, msg);
            let left = self.sent.iter().rfind(|(it, _)| same(it)).map_or(y, |(_, left)| left - 4);
            format!("x1='{}' y1='{left}'", x(src))
        };
        self.svg += &match action {
            Deliver { src, dst, msg } => format!(
                "<line {} x2='{}' y2='{y}' class='svg-event-line' marker-end='url(#arrow)' \
                 style='stroke: #e7ecef; stroke-width: 1.3'/>",
                departure(src, dst, msg),
                x(dst)
            ),
            Drop(Envelope { src, dst, msg }) => format!(
                "<line {} x2='{}' y2='{y}' stroke='#bbbbbb' stroke-dasharray='3'/>",
                departure(src, dst, msg),
                x(src).midpoint(x(dst))
            ),
            Timeout(id, Timer::Crash) => format!(
                "<path class='crash' d='M{} {y} m-7 -7 l14 14 m0 -14 l-14 14' stroke='{ALARM}' \
                 stroke-width='3'/>",
                x(id)
            ),
            Timeout(id, _) => format!("<circle cx='{}' cy='{y}' r='4' fill='#e7ecef'/>", x(id)),
            _ => String::new(),
        };
    }

    /// Goes down, and draws the leases and promises of this state on the way.
    fn advance(&mut self, state: &State, by: usize) {
        for (index, server) in servers_of(state).enumerate() {
            let bars =
                [("lease", lease(server), LEASE, 0), ("promise", promise(server), PROMISE, 12)];
            for (class, _, colour, offset) in
                bars.into_iter().filter(|(_, until, ..)| until.is_some())
            {
                let x = column(index) + offset - 9;
                let y = self.y - 4;
                self.svg += &format!(
                    "<rect class='{class}' x='{x}' y='{y}' width='6' height='{by}' fill='{colour}' \
                     shape-rendering='crispEdges'/>"
                );
            }
        }
        self.y += by;
    }

    /// What this server's clock shows, in small print beside its line.
    fn clock(&mut self, index: usize, state: &State) {
        let x = column(index) + 11;
        let y = self.y - 6;
        let now = state.actor_states[index].now;
        self.svg += &format!("<text x='{x}' y='{y}' font-size='10' fill='#9ec5fe'>{now}</text>");
    }

    fn label(&mut self, index: usize, text: &str) {
        let x = column(index);
        let y = self.y;
        self.svg += &format!(
            "<text x='{x}' y='{y}' text-anchor='middle' class='svg-actor-label'>{text}</text>"
        );
    }

    /// A text to the right of the servers.
    fn note(&mut self, text: &str, colour: &str) {
        let x = column(self.columns) - 20;
        let y = self.y;
        self.svg += &format!("<text x='{x}' y='{y}' fill='{colour}'>{text}</text>");
    }
}
