//! Joins several processes into one search: `children` starts local ones, `connect` links each pair
//! by TCP, and `dataflow` runs timely over these links.

mod children;
mod connect;
mod dataflow;
mod link;

use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_checker::search::resources::{MOST_WORKERS, Resources, SearchError};
use quorate_checker::search::usable_memory::usable_memory;

use self::children::Children;
use self::dataflow::TimelyExchange;
use super::resources::ResourceArguments;

/// The default of `--worker-timeout`.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `search` as one of several workers.
pub(super) fn with<T>(
    arguments: &ResourceArguments,
    mut resources: Resources,
    search: impl FnOnce(Resources) -> T,
) -> Result<T, SearchError> {
    let mut children = Children::default();
    let timeout = arguments.worker_timeout.unwrap_or(DEFAULT_TIMEOUT);
    let index = arguments.index.or(arguments.child).unwrap_or(0);

    let (listener, addresses) = if let Some(file) = &arguments.hosts {
        let addresses = hosts(file, index).map_err(SearchError::Refused)?;
        (listen(&addresses[index])?, addresses)
    } else {
        let listener = listen("127.0.0.1:0")?;
        let count = arguments.processes.unwrap_or(1);
        let addresses = match arguments.child {
            None => children.start(count, &listener),
            Some(_) => children::meet_parent(&listener),
        };

        // By default, the processes of one machine share three quarters of its memory.
        let share = || Some(usable_memory()? / 4 * 3 / count as u64);
        resources.memory = resources.memory.or_else(share);

        let failed =
            |error| SearchError::Worker(format!("cannot start {count} processes: {error}"));
        (listener, addresses.map_err(failed)?)
    };

    let sockets = connect::all(&listener, &addresses, index, timeout)?;
    drop(listener);

    let exchange = Arc::new(TimelyExchange::start(sockets, &addresses, index, timeout)?);
    let result = search(Resources { workers: Some(exchange.clone()), ..resources });
    exchange.close();
    Ok(result)
}

fn listen(address: &str) -> Result<TcpListener, SearchError> {
    TcpListener::bind(address).map_err(|error| {
        let advice = "the line of --index must name a free port of this machine";
        SearchError::Refused(format!("cannot listen on {address}: {error}; {advice}"))
    })
}

/// The addresses in a file. Blank lines and comments do not count.
fn hosts(file: &Path, index: usize) -> Result<Vec<String>, String> {
    let text = super::input::text_of(file).map_err(|it| it.0)?;
    let name = file.display();
    let mut addresses: Vec<String> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let address = line.split('#').next().unwrap_or_default().trim();
        if address.is_empty() {
            continue;
        } else if !is_host_and_port(address) {
            return Err(format!(
                "{name}, line {number}: {address:?} is no address; write HOST:PORT"
            ));
        } else if addresses.iter().any(|other| other == address) {
            return Err(format!(
                "{name}, line {number}: {address:?} is there twice; choose another port"
            ));
        }
        addresses.push(address.to_owned());
    }

    match addresses.len() {
        count if count == 0 || count > MOST_WORKERS => {
            Err(format!("{name} has {count} addresses: give 1 to {MOST_WORKERS}"))
        }
        count if index >= count => {
            Err(format!("{name} has no position {index}: --index goes from 0 to {}", count - 1))
        }
        _ => Ok(addresses),
    }
}

fn is_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_host = !host.is_empty() && !host.contains(char::is_whitespace);
    is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
}
