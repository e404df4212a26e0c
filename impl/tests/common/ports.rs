//! Reserves ports for nodes that run as processes.

use std::net::TcpListener;

/// Six free ports for one cluster. They are outside the range from which the system takes ports for
/// outgoing connections, so a node that is down stays unreachable.
///
/// The first port of each block of eight belongs to the listener, which reserves the block. All
/// clusters of all processes reserve their ports this way.
pub(crate) fn free_ports() -> (TcpListener, Vec<u16>) {
    let bind = |port: u16| TcpListener::bind(("127.0.0.1", port)).ok();
    let block = (12_000..32_000).step_by(8).find_map(|first| {
        let ports: Vec<u16> = (first + 1..first + 7).collect();
        let listener = bind(first)?;
        ports.iter().all(|port| bind(*port).is_some()).then_some((listener, ports))
    });
    block.expect("ports are free")
}
