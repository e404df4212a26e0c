//! The order of the diagram's levels. A state of the model is a list with one value for each level.
//!
//! Each server stands above all its links. So each step begins at its server's level, and changes
//! only lower ones, which saturation needs.

use foldhash::HashMap;

use crate::Error;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Level {
    /// The value is a local state of this server.
    Server(usize),
    /// The value stands for the messages from one server to another.
    Link,
    /// The last level. Its value stands for the summaries of all servers, so that the bounds across
    /// servers need no look upwards. It follows from the other levels, and so adds no states.
    Totals,
}

pub(crate) struct Layout {
    pub(crate) levels: Vec<Level>,
    /// The level of the lowest server.
    pub(crate) last_server: usize,
    /// For each server, the levels of the links that lead to it.
    pub(crate) incoming: Vec<Vec<usize>>,
    links: HashMap<(usize, usize), usize>,
}

impl Layout {
    pub(crate) fn new(
        servers: usize,
        order: &[usize],
        has_links_to_self: bool,
    ) -> Result<Layout, Error> {
        if order.len() != servers || !(0..servers).all(|server| order.contains(&server)) {
            return Err(Error::BadOrder);
        }

        let mut layout = Layout {
            levels: Vec::new(),
            last_server: 0,
            incoming: vec![Vec::new(); servers],
            links: HashMap::default(),
        };
        for (place, &server) in order.iter().enumerate() {
            layout.last_server = layout.levels.len();
            layout.levels.push(Level::Server(server));

            if has_links_to_self {
                layout.add_link(server, server);
            }
            for &upper in order[..place].iter().rev() {
                layout.add_link(upper, server);
                layout.add_link(server, upper);
            }
        }
        layout.levels.push(Level::Totals);
        Ok(layout)
    }

    fn add_link(&mut self, from: usize, to: usize) {
        self.links.insert((from, to), self.levels.len());
        self.incoming[to].push(self.levels.len());
        self.levels.push(Level::Link);
    }

    /// The level of the link between this sender and this receiver.
    pub(crate) fn link(&self, (from, to): (usize, usize)) -> Result<usize, Error> {
        self.links.get(&(from, to)).copied().ok_or(Error::NoLink { from, to })
    }

    pub(crate) fn totals(&self) -> usize {
        self.levels.len() - 1
    }

    /// The levels of all servers, from the top down.
    pub(crate) fn servers(&self) -> impl Iterator<Item = usize> {
        (0..self.levels.len()).filter(|it| matches!(self.levels[*it], Level::Server(_)))
    }

    /// The levels of all links, from the top down.
    pub(crate) fn links(&self) -> impl Iterator<Item = usize> {
        (0..self.levels.len()).filter(|it| self.levels[*it] == Level::Link)
    }
}
