//! Draws the space-time diagram of a path: a vertical line for each server, and a row for each
//! step. Time runs downwards.
//!
//! Each event has its own height, so labels never overlap. The longest label determines the width
//! of the columns and of the space to the right.

use std::fmt::Write;

use quorate_checker::server::intern::Interned;
use quorate_spec::{Envelope, NodeId};

use super::story::{StepEvent, label};

/// The height of an event.
const LINE: usize = 22;
/// The vertical padding of a row.
const PADDING: usize = 8;
/// The top of the first row.
const TOP: usize = 40;
/// The position of the first server's line.
const LEFT: usize = 64;
/// The maximum width of a letter in the page's monospaced font at 12 px.
const LETTER: usize = 8;
/// The distance between the head of a slanted arrow and its label.
const BELOW: usize = 12;
/// The length of the arrow of a message that never arrives.
const STUB: usize = 34;

/// An event with its position.
struct PlacedEvent<'a> {
    row: usize,
    y: usize,
    event: &'a StepEvent,
    /// For an arriving message: the row and height where it was sent.
    origin: Option<(usize, usize)>,
    /// For a sent message: whether it arrives in a later row.
    arrives: bool,
}

/// The coordinates of an arrow, from its tail to its head.
struct ArrowEnds {
    x1: usize,
    y1: usize,
    x2: usize,
    y2: usize,
}

struct DiagramLayout {
    column: usize,
    width: usize,
    height: usize,
}

/// Draws these steps. Each step is a list of events.
#[must_use]
pub(crate) fn svg(servers: usize, steps: &[Vec<StepEvent>]) -> String {
    let (placed, rows) = place(steps);
    let layout = layout(servers, &placed, &rows);

    let mut svg = String::new();
    // Writing into a String cannot fail, here and below.
    let width = layout.width;
    let height = layout.height;
    let _ = write!(
        svg,
        "<svg class=\"diagram\" xmlns=\"http://www.w3.org/2000/svg\" width=\"{width}\" \
         height=\"{height}\" viewBox=\"0 0 {width} {height}\" role=\"img\" \
         aria-label=\"Space-time diagram of the path\">"
    );

    for (i, (top, bottom)) in rows.iter().enumerate() {
        let step = i + 1;
        let high = bottom - top;
        let middle = (top + bottom) / 2 + 4;
        let _ = write!(
            svg,
            "<g class=\"row\" data-step=\"{step}\"><rect x=\"0\" y=\"{top}\" width=\"{width}\" \
             height=\"{high}\"/><text class=\"number\" x=\"12\" y=\"{middle}\">{step}</text></g>"
        );
    }

    for server in 0..servers {
        let x = x_of(&layout, server as u64);
        let _ = write!(
            svg,
            "<text class=\"server\" x=\"{x}\" y=\"20\">n{server}</text><line class=\"life\" \
             x1=\"{x}\" y1=\"28\" x2=\"{x}\" y2=\"{height}\"/>"
        );
    }

    // Draw the lines first, so that no line covers a label.
    for place in &placed {
        draw_lines(&mut svg, &layout, place);
    }
    for place in &placed {
        draw_labels(&mut svg, &layout, place);
    }
    svg.push_str("</svg>");
    svg
}

/// Gives each event its height, and each arriving message its origin.
fn place(steps: &[Vec<StepEvent>]) -> (Vec<PlacedEvent<'_>>, Vec<(usize, usize)>) {
    let mut placed: Vec<PlacedEvent> = Vec::new();
    let mut y = TOP;
    let mut rows = Vec::new();
    for (row, events) in steps.iter().enumerate() {
        let top = y;
        y += PADDING / 2;
        for event in events {
            let origin = match event {
                StepEvent::Arrives(envelope) => origin(&mut placed, envelope),
                _ => None,
            };
            placed.push(PlacedEvent { row, y: y + LINE / 2, event, origin, arrives: false });
            // The label of a slanted arrow stands below its head.
            y += if matches!(event, StepEvent::Arrives(_)) { LINE + BELOW } else { LINE };
        }
        y = y.max(top + LINE) + PADDING / 2;
        rows.push((top, y));
    }
    (placed, rows)
}

/// Where the message was sent. The times in a message age on its way. The last message of
/// the same kind between the two servers is the right one then.
fn origin(placed: &mut [PlacedEvent], arrived: &Interned<Envelope>) -> Option<(usize, usize)> {
    let kind = arrived.message.body.kind();
    let alike = |event: &StepEvent, exactly: bool| match event {
        StepEvent::Leaves(sent) if exactly => sent == arrived,
        StepEvent::Leaves(sent) => {
            (sent.from, sent.to) == (arrived.from, arrived.to) && sent.message.body.kind() == kind
        }
        _ => false,
    };

    let exact = placed.iter().rposition(|place| alike(place.event, true));
    let at = exact.or_else(|| placed.iter().rposition(|place| alike(place.event, false)))?;
    placed[at].arrives = true;
    Some((placed[at].row, placed[at].y))
}

fn layout(servers: usize, placed: &[PlacedEvent], rows: &[(usize, usize)]) -> DiagramLayout {
    let letters = |place: &PlacedEvent| text_of(place.event).chars().count();
    let longest = placed.iter().map(letters).max().unwrap_or(0);
    let crosses =
        |place: &&PlacedEvent| matches!(place.event, StepEvent::Arrives(_) | StepEvent::Passes(_));
    let between = placed.iter().filter(crosses).map(letters).max().unwrap_or(0);

    let text = longest.max(8) * LETTER;
    let column = (between * LETTER + 36).clamp(130, 260);
    let width = LEFT + column * servers.saturating_sub(1) + STUB + text + 24;
    DiagramLayout { column, width, height: rows.last().map_or(TOP, |(_, bottom)| *bottom) + 12 }
}

fn x_of(layout: &DiagramLayout, server: u64) -> usize {
    LEFT + layout.column * server as usize
}

/// The label of an event.
fn text_of(event: &StepEvent) -> String {
    match event {
        StepEvent::At(_, text) | StepEvent::Everywhere(text) => text.clone(),
        StepEvent::Arrives(envelope) | StepEvent::Passes(envelope) => label(envelope),
        StepEvent::Leaves(envelope) => format!("{} → n{}", label(envelope), envelope.to),
        StepEvent::IsLost(envelope) => format!("{} → n{}, lost", label(envelope), envelope.to),
    }
}

/// The ends of a message's arrow.
fn ends(layout: &DiagramLayout, place: &PlacedEvent, envelope: &Envelope) -> ArrowEnds {
    let from = x_of(layout, envelope.from.0);
    let to = x_of(layout, envelope.to.0);
    let stub = if to > from { from + STUB } else { from - STUB };

    let level = ArrowEnds { x1: from, y1: place.y, x2: to, y2: place.y };
    match place.event {
        StepEvent::Arrives(_) => {
            // Without an origin, the message was sent before these steps. Its arrow then starts just above.
            let y1 = place.origin.map_or(place.y - LINE / 2, |(_, y)| y);
            ArrowEnds { y1, ..level }
        }
        StepEvent::Leaves(_) | StepEvent::IsLost(_) => ArrowEnds { x2: stub, ..level },
        StepEvent::At(..) | StepEvent::Everywhere(_) | StepEvent::Passes(_) => level,
    }
}

fn draw_lines(svg: &mut String, layout: &DiagramLayout, place: &PlacedEvent) {
    let mut dot = |class: &str, at: NodeId, radius: u8| {
        let x = x_of(layout, at.0);
        let y = place.y;
        let step = place.row + 1;
        let _ = write!(
            svg,
            "<circle class=\"{class}\" data-step=\"{step}\" cx=\"{x}\" cy=\"{y}\" r=\"{radius}\"/>"
        );
    };

    let (envelope, class) = match place.event {
        StepEvent::At(id, _) => return dot("at", *id, 4),
        StepEvent::Everywhere(_) => return,
        StepEvent::Arrives(envelope) | StepEvent::Passes(envelope) => (envelope, "arrow"),
        StepEvent::Leaves(envelope) if place.arrives => return dot("leaves", envelope.from, 3),
        StepEvent::Leaves(envelope) => (envelope, "arrow waits"),
        StepEvent::IsLost(envelope) => (envelope, "arrow lost"),
    };
    draw_arrow(svg, class, place, ends(layout, place, envelope));
}

fn draw_arrow(svg: &mut String, class: &str, place: &PlacedEvent, ends: ArrowEnds) {
    let ArrowEnds { x1, y1, x2, y2 } = ends;
    let step = place.row + 1;
    let _ = write!(
        svg,
        "<line class=\"{class}\" data-step=\"{step}\" x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" \
         y2=\"{y2}\"/>"
    );

    // The head is a cross if the message is lost, and a triangle otherwise.
    let [x1, y1, x2, y2] = [x1, y1, x2, y2].map(|n| n as f64);
    let length = (x2 - x1).hypot(y2 - y1).max(1.0);
    let (dx, dy) = ((x2 - x1) / length, (y2 - y1) / length);
    let shape = if matches!(place.event, StepEvent::IsLost(_)) {
        format!("M{} {} l8 8 m0 -8 l-8 8", x2 - 4.0, y2 - 4.0)
    } else {
        let (bx, by) = (x2 - 10.0 * dx, y2 - 10.0 * dy);
        let (px, py) = (-4.0 * dy, 4.0 * dx);
        format!("M{x2:.1} {y2:.1} L{:.1} {:.1} L{:.1} {:.1} Z", bx + px, by + py, bx - px, by - py)
    };
    let _ = write!(svg, "<path class=\"{class} head\" data-step=\"{step}\" d=\"{shape}\"/>");
}

fn draw_labels(svg: &mut String, layout: &DiagramLayout, place: &PlacedEvent) {
    let text = text_of(place.event);
    let y = match place.event {
        StepEvent::Arrives(_) => place.y + 4 + BELOW,
        StepEvent::Passes(_) => place.y - 4,
        StepEvent::At(..)
        | StepEvent::Everywhere(_)
        | StepEvent::Leaves(_)
        | StepEvent::IsLost(_) => place.y + 4,
    };

    let (x, anchor, class) = match place.event {
        StepEvent::At(id, _) => (x_of(layout, id.0) + 10, "start", "label note"),
        StepEvent::Everywhere(_) => (LEFT + 10, "start", "label note"),
        StepEvent::Leaves(_) if place.arrives => return,
        StepEvent::Leaves(envelope) | StepEvent::IsLost(envelope) => {
            let from = x_of(layout, envelope.from.0);
            let right = envelope.to > envelope.from;
            // The left side may have no room for this label, so it stands to the right of the line.
            (if right { from + STUB + 8 } else { from + 10 }, "start", "label")
        }
        StepEvent::Arrives(envelope) | StepEvent::Passes(envelope) => {
            // The label stands beside the arrow's head, on the sender's side.
            let to = x_of(layout, envelope.to.0);
            if envelope.from < envelope.to {
                (to - 14, "end", "label")
            } else {
                (to + 14, "start", "label")
            }
        }
    };

    let step = place.row + 1;
    let _ = write!(
        svg,
        "<text class=\"{class}\" data-step=\"{step}\" x=\"{x}\" y=\"{y}\" \
         text-anchor=\"{anchor}\">{}</text>",
        escaped(&text)
    );
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
