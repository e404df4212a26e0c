//! Serves a run, or the model from its start, in Stateright's own Explorer.
//!
//! The Explorer's clicks ignore `within_boundary`, and its verdicts come only from its own search.
//! So [`RaftActors`] enforces the bounds in `next_state`, and uses the boundary to lead that search along a run.

use std::io::{self, Read, Write, stdout};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use quorate_actors::results::{Run, describe, diagram, story, wrapped};
use quorate_actors::{Action, Bug, RaftModel, Scenario, State, model};
use stateright::{Expectation, Model, Path, Property};

/// Takes the address before the search, so that a wrong address fails at once.
pub(crate) fn reserve(address: &str) -> Result<TcpListener, String> {
    TcpListener::bind(address).map_err(|error| {
        format!("Cannot listen on {address:?}: {error}. Choose another with --address HOST:PORT.")
    })
}

/// Serves until the process ends.
pub(crate) fn serve(
    scenario: Scenario,
    bug: Bug,
    run: Option<&Run>,
    reserved: TcpListener,
) -> io::Result<()> {
    let address = reserved.local_addr()?;
    let mut page = RaftActors { model: model(scenario, bug), bug, run: Vec::new() };
    let mut steps = "0".to_owned();
    let mut about =
        format!("The sound model opens at the start of the scenario {}:", scenario.name);
    if let Some(run) = run {
        // Only this property is listed. After one run, the Explorer would say that the others hold.
        page.model.properties.sort_by_key(|it| it.name != run.property);
        let states = run.path.clone().into_states().into_iter();
        page.run = states.map(|state| (page.possible(&state), state)).collect();
        steps = run.path.encode(&page);
        about = format!("{}\nThis run {} {}:", wrapped(&run.story, ""), run.verb, run.property);
    }
    drop(reserved);
    let server = thread::spawn(move || drop(page.checker().serve(address)));

    let is_ready = || -> io::Result<bool> {
        if run.is_some() {
            request(address, "POST /.runtocompletion")?;
        }
        Ok(request(address, "GET /.status")?.contains(r#""done":true"#) || run.is_none())
    };
    while !server.is_finished() && !is_ready().unwrap_or(false) {
        thread::sleep(Duration::from_millis(20));
    }
    if !server.is_finished() {
        writeln!(stdout(), "{about}\nhttp://{address}/#/steps/{steps}\nPress Ctrl-C to stop.")?;
    }
    server.join().map_err(|_| io::Error::other("Stateright's web server has failed."))
}

fn request(address: SocketAddr, line: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    let mut answer = String::new();
    write!(stream, "{line} HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// The model as the Explorer shows it, under this name.
struct RaftActors {
    model: RaftModel,
    bug: Bug,
    /// The states of the served run, if there is one. The page asks for their actions again and again.
    run: Vec<(Vec<Action>, State)>,
}

/// The conditions of the page's properties. A condition cannot capture its position.
macro_rules! conditions {
    ($($position:literal)*) => {
        [$(|page: &RaftActors, state: &State| page.condition($position, state)),*]
    };
}

impl RaftActors {
    fn possible(&self, state: &State) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.actions(state, &mut actions);
        actions.retain(|action| self.next_state(state, action.clone()).is_some());
        actions
    }

    fn condition(&self, position: usize, state: &State) -> bool {
        (self.model.properties[position].condition)(&self.model, state)
    }

    fn safety(&self) -> impl Iterator<Item = &Property<RaftModel>> {
        self.model.properties.iter().filter(|it| it.expectation == Expectation::Always)
    }
}

impl Model for RaftActors {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        self.model.init_states()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        let known = self.run.iter().find(|(_, it)| it == state);
        actions.extend(known.map_or_else(|| self.possible(state), |(known, _)| known.clone()));
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let next = self.model.next_state(state, action)?;
        Model::within_boundary(&self.model, &next).then_some(next)
    }

    fn within_boundary(&self, state: &State) -> bool {
        self.run.is_empty() || self.run.iter().any(|(_, it)| it == state)
    }

    fn properties(&self) -> Vec<Property<RaftActors>> {
        let conditions: [fn(&RaftActors, &State) -> bool; 32] = conditions!(
            0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20 21 22 23 24 25 26 27 28 29 30 31
        );
        let all = self.model.properties.iter().zip(conditions).map(|(it, condition)| Property {
            expectation: it.expectation.clone(),
            name: it.name,
            condition,
        });
        all.take(if self.run.is_empty() { usize::MAX } else { 1 }).collect()
    }

    fn format_action(&self, action: &Action) -> String {
        describe(action)
    }

    /// The state after the action, and each property's value there.
    fn format_step(&self, state: &State, action: Action) -> Option<String> {
        let state = self.next_state(state, action)?;
        let value = |it: &Property<RaftModel>| {
            let value = (it.condition)(&self.model, &state);
            match it.expectation {
                Expectation::Always => format!("Always {}: {value} here\n", it.name),
                _ if value => format!("This state shows the witness {}\n", it.name),
                _ => String::new(),
            }
        };
        let servers = state.actor_states.iter().map(|server| format!("{server:?}\n\n"));
        let messages = state.network.iter_deliverable().map(|it| {
            format!(
                "In flight from n{} to n{}: {:?}\n\n",
                usize::from(it.src),
                usize::from(it.dst),
                it.msg
            )
        });
        Some(servers.chain(messages).chain(self.model.properties.iter().map(value)).collect())
    }

    /// The page shows this as HTML: the bug, the story, and then the diagram.
    fn as_svg(&self, path: Path<State, Action>) -> Option<String> {
        let scenario = &self.model.cfg;
        let is_broken = |it: &&Property<RaftModel>| !(it.condition)(&self.model, path.last_state());
        let broken = self.safety().find(is_broken).map(|it| it.name);
        let run = path.into_vec();
        let planted = match self.bug {
            Bug::None => "No bug is planted.".into(),
            bug => format!("Planted bug: {bug:?}."),
        };
        let verdict = match broken {
            Some(name) => {
                format!("<b style='color: #ff8787'>{name} is broken.</b> {}", story(name, &run))
            }
            None if self.run.is_empty() => format!(
                "Choose a next action, or run to completion. A property was at stake only if the \
                 search also finds its witness. The bounds of {scenario}"
            ),
            None => "No property is broken in this state.".into(),
        };
        let counts = match self.run.len() {
            0 => "",
            _ => {
                "<div style='font: 12px sans-serif; margin: 4px 8px'>Stateright's counts on the left cover only this run.</div>"
            }
        };
        Some(format!(
            "<div id='story' style='font: 15px/1.4 sans-serif; margin: 4px 8px'><b>{planted}</b> {}<br>\
             {verdict}</div>{}{counts}",
            self.bug.about(),
            diagram(scenario, &run, broken)
        ))
    }
}
