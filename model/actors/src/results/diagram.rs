//! Draws a run as a sequence diagram, with its leases, promises and quorums.
//!
//! Stateright's own diagram gives each tick a row and knows no leases. This one uses its style sheet.

use stateright::actor::ActorModelAction::{Deliver, Drop, Timeout};
use stateright::actor::{Envelope, Id};

use super::labels::{describe_taken, lease, promise};
use super::news::{BREACH, news, opening};
use super::page::Step;
use super::story::{Quorum, Steps, words};
use super::text::wrapped_at;
use crate::{Action, Msg, Scenario, State, Timer, servers_of};

/// The distance between two servers, and that distance in a diagram that is narrower than `NARROW`.
const COLUMN: usize = 52;
const NARROW_COLUMN: usize = 28;
const NARROW: usize = 700;
const LINE: usize = 16;
/// The width of the clocks' column, between the servers and the texts. No arrow crosses it.
const CLOCK_WIDTH: usize = 44;
/// The least and the most width of the texts to the right of the servers.
const TEXT_WIDTHS: (usize, usize) = (180, 600);
/// The indent of a step's further lines.
const INDENT: usize = 20;

const BRIGHT: &str = "#e7ecef";
const PLAIN: &str = "#d0d5d9";
const NEWS: &str = "#f2e27a";
const LEASE: &str = "#5fd38d";
const PROMISE: &str = "#ffa94d";
const CLOCK: &str = "#9ec5fe";
const LOST: &str = "#bbbbbb";
const ALARM: &str = "#ff8787";
const MARKER: &str = "<marker id='arrow' markerWidth='6' markerHeight='6' refX='6' refY='3' \
    orient='auto'><polygon points='0 0, 6 3, 0 6' fill='#e7ecef'/></marker>";

/// The diagram as SVG. `broken` is the property that the last state breaks.
pub fn diagram(scenario: &Scenario, run: &Steps, broken: Option<&str>) -> String {
    let actions = run.iter().filter_map(|(_, action)| action.clone());
    let steps = Vec::from_iter(actions.map(Step::Cluster));
    diagram_of_steps(scenario, run, &steps, broken, usize::MAX)
}

/// Like [`diagram`], for a run in which a client may take steps too. The texts wrap to fit into `room`
/// pixels.
pub(super) fn diagram_of_steps(
    scenario: &Scenario,
    run: &Steps,
    steps: &[Step],
    broken: Option<&str>,
    room: usize,
) -> String {
    let first = &run[0].0;
    let last = &run[run.len() - 1].0;
    let columns = first.actor_states.len();
    let mut drawing =
        Drawing { scenario, svg: String::new(), y: 0, columns, room, sent: Vec::new() };

    drawing.heading(first);
    for (index, step) in steps.iter().enumerate() {
        drawing.step(index + 1, &run[index].0, step, &run[index + 1].0);
    }
    drawing.advance(last, LINE);
    let timelines = drawing.timelines();

    for quorum in broken.into_iter().flat_map(|name| words(name, run).quorums) {
        drawing.quorum(&quorum);
    }
    if scenario.ticks > 0 {
        drawing.last_clocks(last);
    }

    let width = drawing.left_of_texts() + drawing.text_width();
    let height = drawing.y + 8;
    format!(
        "<svg viewBox='0 0 {width} {height}' style='width: 100%; max-width: {width}px' \
         font-family='sans-serif' font-size='13'>{MARKER}{timelines}{}</svg>",
        drawing.svg
    )
}

struct Drawing<'a> {
    scenario: &'a Scenario,
    svg: String,
    /// The height of the latest row.
    y: usize,
    columns: usize,
    /// The width that the diagram may have.
    room: usize,
    /// The messages so far, with the height at which each left.
    sent: Vec<(Envelope<Msg>, usize)>,
}

impl Drawing<'_> {
    /// The servers' names, and what holds at the start.
    fn heading(&mut self, first: &State) {
        self.y += LINE + 6;
        for index in 0..self.columns {
            self.label(index, &format!("n{index}"));
        }

        for paragraph in opening(self.scenario, first) {
            let colour = if paragraph.contains(BREACH) { ALARM } else { BRIGHT };
            self.paragraph(&paragraph, colour, None);
            self.y += LINE;
        }
        self.y -= LINE / 2;

        if self.scenario.ticks > 0 {
            self.legend(first);
        }
    }

    fn legend(&mut self, first: &State) {
        let leases = servers_of(first).filter_map(lease).max();
        let promises = servers_of(first).filter_map(promise).max();
        for (bar, until, colour) in [
            ("Green bar: a leader's lease", leases, LEASE),
            ("Orange bar: a server's promise not to vote", promises, PROMISE),
        ] {
            if colour == LEASE && !self.scenario.has_leases() {
                continue;
            }
            self.advance(first, LINE);
            let until = until.map_or(String::new(), |it| format!(", at first until {it}"));
            self.paragraph(&format!("{bar}{until}"), colour, Some(first));
        }

        self.advance(first, LINE);
        self.paragraph("Blue: the clock of the server that takes the step", CLOCK, Some(first));
    }

    fn step(&mut self, number: usize, before: &State, step: &Step, after: &State) {
        let news = news(self.scenario, before, after);
        let has_row = !news.is_empty() || !is_routine(step);

        let mut departure = self.y + 6;
        if has_row {
            self.advance(before, LINE + 4);
            departure = self.y;
            self.mark(step, after);
            self.caption(number, step, &news, before, after);
        }

        for envelope in after.network.iter_deliverable() {
            if before.network.iter_deliverable().all(|old| old != envelope) {
                self.sent.push((envelope.to_cloned_msg(), departure));
            }
        }
    }

    /// The step's sentence and its news, on as many lines as they need.
    fn caption(
        &mut self,
        number: usize,
        step: &Step,
        news: &[String],
        before: &State,
        after: &State,
    ) {
        let sentence = match step {
            Step::Cluster(Timeout(_, Timer::Clock)) => "time passes".into(),
            Step::Cluster(action) => describe_taken(action, before, after),
            Step::Client(..) => step.sentence(),
        };
        let colour = match step {
            Step::Cluster(Timeout(_, Timer::Crash | Timer::LoseDisk)) => ALARM,
            Step::Cluster(_) => PLAIN,
            Step::Client(..) => BRIGHT,
        };

        let mut pieces = Vec::new();
        pieces.extend(self.lines_of(&format!("{number}. {sentence}"), colour));
        for (index, item) in news.iter().enumerate() {
            let colour = if item.contains(BREACH) { ALARM } else { NEWS };
            let comma = if index + 1 < news.len() && !item.ends_with('.') { "," } else { "" };
            pieces.extend(self.lines_of(&format!("{item}{comma}"), colour));
        }

        let mut line = String::new();
        let mut letters = 0;
        for (text, colour) in pieces {
            let mut gap = if letters == 0 { 0 } else { 6 };
            if letters > 0 && letters + text.len() > self.letters() {
                self.note(&line, PLAIN);
                self.advance(after, LINE);
                line.clear();
                letters = 0;
                gap = INDENT;
            }

            line += &format!("<tspan fill='{colour}' dx='{gap}'>{text}</tspan>");
            letters += text.len() + 1;
        }
        self.note(&line, PLAIN);
    }

    /// The arrow or the mark of a step, and its server's clock.
    fn mark(&mut self, step: &Step, after: &State) {
        let y = self.y - 4;
        let server = match step {
            Step::Cluster(action) => {
                self.svg += &self.shape(action, y);
                let (Timeout(server, _) | Deliver { dst: server, .. }) = action else { return };
                *server
            }
            Step::Client(server, _) => {
                let x = self.column_of(*server);
                self.svg += &format!(
                    "<path class='client' d='M{x} {y} m0 -7 l7 7 l-7 7 l-7 -7z' fill='{NEWS}'/>"
                );
                *server
            }
        };

        if self.scenario.ticks > 0 {
            self.clock(usize::from(server), after);
        }
    }

    fn shape(&self, action: &Action, y: usize) -> String {
        match action {
            Deliver { src, dst, msg } => format!(
                "<line x1='{}' y1='{}' x2='{}' y2='{y}' class='svg-event-line' \
                 marker-end='url(#arrow)' style='stroke: {BRIGHT}; stroke-width: 1.3'/>",
                self.column_of(*src),
                self.departure(Envelope { src: *src, dst: *dst, msg }),
                self.column_of(*dst)
            ),
            Drop(Envelope { src, dst, msg }) => {
                // The line ends between the receiver and its neighbour, where no server is.
                let (from, to) = (self.column_of(*src), self.column_of(*dst));
                let end = if from > to { to + self.spacing() / 2 } else { to - self.spacing() / 2 };
                format!(
                    "<line class='lost' x1='{from}' y1='{}' x2='{end}' y2='{y}' stroke='{LOST}' \
                     stroke-dasharray='3'/><circle cx='{end}' cy='{y}' r='3' fill='none' stroke='{LOST}'/>",
                    self.departure(Envelope { src: *src, dst: *dst, msg })
                )
            }
            Timeout(id, Timer::Crash | Timer::LoseDisk) => format!(
                "<path class='crash' d='M{} {y} m-7 -7 l14 14 m0 -14 l-14 14' stroke='{ALARM}' \
                 stroke-width='3'/>",
                self.column_of(*id)
            ),
            Timeout(id, _) => {
                format!("<circle cx='{}' cy='{y}' r='4' fill='{BRIGHT}'/>", self.column_of(*id))
            }
            _ => String::new(),
        }
    }

    /// The height at which this message left.
    fn departure(&self, envelope: Envelope<&Msg>) -> usize {
        let wanted = envelope.to_cloned_msg();
        let latest = self.sent.iter().rfind(|(sent, _)| *sent == wanted);
        latest.map_or(self.y, |(_, y)| *y) - 4
    }

    /// Goes down, and draws the leases and promises of this state on the way.
    fn advance(&mut self, state: &State, by: usize) {
        for (index, server) in servers_of(state).enumerate() {
            if lease(server).is_some() {
                self.bar("lease", self.column(index) - 9, by, LEASE);
            }
            if promise(server).is_some() {
                self.bar("promise", self.column(index) + 3, by, PROMISE);
            }
        }
        self.y += by;
    }

    fn bar(&mut self, class: &str, x: usize, height: usize, colour: &str) {
        let y = self.y - 4;
        self.svg += &format!(
            "<rect class='{class}' x='{x}' y='{y}' width='6' height='{height}' fill='{colour}' \
             shape-rendering='crispEdges'/>"
        );
    }

    /// Each server's line, from its name down to the latest row.
    fn timelines(&self) -> String {
        let top = 2 * LINE - 4;
        let bottom = self.y;
        String::from_iter((0..self.columns).map(|it| self.column(it)).map(|x| {
            format!("<line x1='{x}' y1='{top}' x2='{x}' y2='{bottom}' class='svg-actor-timeline'/>")
        }))
    }

    fn quorum(&mut self, quorum: &Quorum) {
        self.y += LINE + 6;
        let y = self.y - 5;
        for id in quorum.group.ids() {
            let x = self.column(id.0 as usize);
            self.svg += &format!("<circle class='quorum' cx='{x}' cy='{y}' r='8' fill='{ALARM}'/>");
        }
        self.paragraph(&quorum.deed, ALARM, None);
    }

    fn last_clocks(&mut self, last: &State) {
        self.y += LINE;
        for (index, server) in servers_of(last).enumerate() {
            self.label(index, &server.now.to_string());
        }
        let tick = self.scenario.tick;
        self.paragraph(&format!("The clocks at the end. They may differ by {tick}."), BRIGHT, None);
    }

    /// What this server's clock shows, in small print before the step's sentence.
    fn clock(&mut self, index: usize, state: &State) {
        let x = self.left_of_texts() - CLOCK_WIDTH;
        let y = self.y;
        let now = state.actor_states[index].now;
        self.svg += &format!(
            "<text class='clock' x='{x}' y='{y}' font-size='11' fill='{CLOCK}'>n{index}: {now}</text>"
        );
    }

    fn left_of_texts(&self) -> usize {
        let clocks = if self.scenario.ticks > 0 { CLOCK_WIDTH } else { 0 };
        self.spacing() * self.columns + 4 + clocks
    }

    fn label(&mut self, index: usize, text: &str) {
        let x = self.column(index);
        let y = self.y;
        self.svg += &format!(
            "<text x='{x}' y='{y}' text-anchor='middle' class='svg-actor-label'>{text}</text>"
        );
    }

    /// A text to the right of the servers.
    fn note(&mut self, text: &str, colour: &str) {
        let x = self.left_of_texts();
        let y = self.y;
        self.svg += &format!("<text x='{x}' y='{y}' fill='{colour}'>{text}</text>");
    }

    /// A text on as many lines as it needs. The leases and promises of `state` go on beside it.
    fn paragraph(&mut self, text: &str, colour: &'static str, state: Option<&State>) {
        for (index, (line, _)) in self.lines_of(text, colour).into_iter().enumerate() {
            match state {
                _ if index == 0 => {}
                Some(state) => self.advance(state, LINE),
                None => self.y += LINE,
            }
            self.note(&line, colour);
        }
    }

    /// The text in pieces that each fit on a line, each with this colour.
    fn lines_of(&self, text: &str, colour: &'static str) -> Vec<(String, &'static str)> {
        let lines = wrapped_at(self.letters(), text, "");
        lines.lines().map(|line| (line.to_owned(), colour)).collect()
    }

    fn text_width(&self) -> usize {
        self.room.saturating_sub(self.left_of_texts()).clamp(TEXT_WIDTHS.0, TEXT_WIDTHS.1)
    }

    /// How many letters fit on a line. Four letters take about 29 pixels.
    fn letters(&self) -> usize {
        (self.text_width() - INDENT) * 4 / 29
    }

    fn spacing(&self) -> usize {
        if self.room < NARROW { NARROW_COLUMN } else { COLUMN }
    }

    fn column(&self, index: usize) -> usize {
        self.spacing() / 2 + self.spacing() * index
    }

    fn column_of(&self, id: Id) -> usize {
        self.column(usize::from(id))
    }
}

/// Whether the step gets a row only for its news. A message gets its row when it arrives.
fn is_routine(step: &Step) -> bool {
    let Step::Cluster(Timeout(_, timer)) = step else { return false };
    matches!(
        timer,
        Timer::Clock | Timer::Sync | Timer::Send(_) | Timer::SendOne(_) | Timer::SendTwice(_)
    )
}
