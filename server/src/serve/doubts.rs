//! Finds settings that are valid, but hardly what the operator means.

use std::net::IpAddr;

use super::options::ServeOptions;

/// A lower `--max-memory` probably lacks its unit.
const LEAST_MEMORY: u64 = 1 << 20;

impl ServeOptions {
    /// One warning for each such setting. The process may use `allowed_memory` bytes.
    pub(crate) fn doubts(&self, allowed_memory: u64) -> Vec<String> {
        let mut doubts = Vec::new();
        for (flag, address) in self.addresses_for_others() {
            if ip(address).is_some_and(|it| it.is_unspecified()) || address.ends_with(":0") {
                doubts.push(format!(
                    "{flag} has {address}, to which no other machine can connect: give the node's own host and port"
                ));
            }
        }

        let named = self.advertise_clients.as_ref().unwrap_or(&self.clients);
        if is_local(named) && self.sentinel.as_ref().is_some_and(|it| !is_local(it)) {
            doubts.push(format!(
                "--sentinel names {named} to clients, which no other machine reaches: set --clients or --advertise-clients"
            ));
        }
        if self.advertise_sentinel.is_some() && self.sentinel.is_none() {
            doubts.push("--advertise-sentinel has no effect without --sentinel".to_owned());
        }

        match self.max_memory {
            Some(bytes @ ..LEAST_MEMORY) => doubts.push(format!(
                "--max-memory is only {bytes} bytes, so writes will soon get OOM: give a unit, such as 8GiB"
            )),
            Some(bytes) if bytes != u64::MAX && bytes > allowed_memory => doubts.push(format!(
                "--max-memory is {bytes} bytes, but this process may use only {allowed_memory}: lower it, or the \
                 system may kill the node"
            )),
            _ => {}
        }
        doubts
    }

    /// Each address that the node gives to others, with its flag.
    fn addresses_for_others(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let clients = self.advertise_clients.iter().map(|it| ("--advertise-clients", it));
        let sentinel = self.advertise_sentinel.iter().map(|it| ("--advertise-sentinel", it));
        let members = self.members.iter().flat_map(|list| &list.0);
        clients.chain(sentinel).chain(members.map(|it| ("--members", &it.address)))
    }
}

fn ip(address: &str) -> Option<IpAddr> {
    let host = address.rsplit_once(':')?.0.trim_matches(['[', ']']);
    host.parse().ok().map(|it: IpAddr| it.to_canonical())
}

fn is_local(address: &str) -> bool {
    address.starts_with("localhost:") || ip(address).is_some_and(|it| it.is_loopback())
}
