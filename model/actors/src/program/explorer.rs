//! Serves a run in Stateright's own Explorer.
//!
//! The Explorer's clicks ignore `within_boundary`, and its verdicts come only from its own search.
//! So [`Tour`] enforces the bounds in `next_state`, and uses the boundary to lead that search along the run.

use std::io::{self, Read, Write, stdout};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use quorate_actors::{RaftModel, State, describe, election};
use stateright::actor::ActorModelAction;
use stateright::{Model, Path, Property};

use crate::search::Run;

/// Takes the address before the search, so that a wrong address fails at once.
pub(crate) fn reserve(address: &str) -> Result<TcpListener, String> {
    TcpListener::bind(address).map_err(|error| {
        format!("Cannot listen on {address:?}: {error}. Choose another with --address HOST:PORT.")
    })
}

/// Serves until the process ends.
pub(crate) fn serve(model: RaftModel, run: &Run, reserved: TcpListener) -> io::Result<()> {
    let Run { property, verb, path } = run;
    let (address, states) = (reserved.local_addr()?, path.clone().into_states());
    let property = Model::property(&model, property);
    let (name, tour) = (property.name, Tour { model, property, states });
    let link = format!("http://{address}/#/steps/{}", path.encode(&tour));
    drop(reserved);
    let server = thread::spawn(move || drop(tour.checker().serve(address)));

    let has_verdict = || -> io::Result<bool> {
        request(address, "POST /.runtocompletion")?;
        Ok(request(address, "GET /.status")?.contains(r#""done":true"#))
    };
    while !server.is_finished() && !has_verdict().unwrap_or(false) {
        thread::sleep(Duration::from_millis(20));
    }
    if !server.is_finished() {
        writeln!(stdout(), "This run {verb} {name}:\n{link}\nPress Ctrl-C to stop.")?;
    }
    server.join().map_err(|_| io::Error::other("Stateright's web server has failed."))
}

fn request(address: SocketAddr, line: &str) -> io::Result<String> {
    let (mut stream, mut answer) = (TcpStream::connect(address)?, String::new());
    write!(stream, "{line} HTTP/1.0\r\n\r\n")?;
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// The model as the Explorer shows it.
struct Tour {
    model: RaftModel,
    /// Only this property is listed. After one run, the Explorer would say that the others hold.
    property: Property<RaftModel>,
    states: Vec<State>,
}

impl Model for Tour {
    type State = State;
    type Action = <RaftModel as Model>::Action;

    fn init_states(&self) -> Vec<State> {
        self.model.init_states()
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        self.model.actions(state, actions);
        actions.retain(|action| self.next_state(state, action.clone()).is_some());
    }

    fn next_state(&self, state: &State, action: Self::Action) -> Option<State> {
        let next = self.model.next_state(state, action)?;
        Model::within_boundary(&self.model, &next).then_some(next)
    }

    fn within_boundary(&self, state: &State) -> bool {
        self.states.contains(state)
    }

    fn properties(&self) -> Vec<Property<Tour>> {
        let Property { expectation, name, .. } = self.property.clone();
        let condition = |tour: &Tour, state: &State| (tour.property.condition)(&tour.model, state);
        vec![Property { expectation, name, condition }]
    }

    fn format_action(&self, action: &Self::Action) -> String {
        describe(action)
    }

    /// The state after the action, and each property's value there.
    fn format_step(&self, state: &State, action: Self::Action) -> Option<String> {
        let state = self.next_state(state, action)?;
        let value = |it: &Property<RaftModel>| {
            format!(
                "{:?} {}: {} here\n",
                it.expectation,
                it.name,
                (it.condition)(&self.model, &state)
            )
        };
        let servers = state.actor_states.iter().map(|server| format!("{server:?}\n\n"));
        let messages = state.network.iter_deliverable().map(|it| {
            let (from, to) = (usize::from(it.src), usize::from(it.dst));
            format!("In flight from n{from} to n{to}: {:?}\n\n", it.msg)
        });
        Some(servers.chain(messages).chain(self.model.properties.iter().map(value)).collect())
    }

    /// Stateright's sequence diagram, with further labels for lost messages and won elections.
    fn as_svg(&self, path: Path<State, Self::Action>) -> Option<String> {
        let mut labels = String::new();
        for (row, step) in (1..).zip(path.clone().into_vec().windows(2)) {
            let (column, text) = match (&step[0].1, election(&step[0].0, &step[1].0)) {
                (Some(ActorModelAction::Drop(it)), _) => {
                    (it.dst.into(), format!("Lost: {:?}", it.msg))
                }
                (_, Some(election)) => (4, election),
                (_, None) => continue,
            };
            let (x, y): (usize, usize) = (100 * column, 30 * row);
            labels += &format!("<text x='{x}' y='{y}' class='svg-event-label'>{text}</text>");
        }
        Some(self.model.as_svg(path)?.replace("</svg>", &(labels + "</svg>")))
    }
}
