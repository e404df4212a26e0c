//! Strangers who connect to a peer port and never say a word.

use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Connections to each address
    each: usize,
    addresses: Vec<String>,
}

/// Keeps so many connections open for ever.
#[tokio::main]
pub(crate) async fn run(arguments: Arguments) {
    for address in arguments.addresses {
        for _ in 0..arguments.each {
            tokio::spawn(stay(address.clone()));
        }
    }
    std::future::pending::<()>().await;
}

async fn stay(address: String) {
    loop {
        if let Ok(mut stream) = TcpStream::connect(&address).await {
            // This returns when the node closes the connection.
            while stream.read(&mut [0; 256]).await.is_ok_and(|length| length > 0) {}
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
