//! Warns of a printed address at which nothing listens, because its board has no IPv4 address.
//!
//! A node names an IPv6 address only if it has no IPv4 address, but its listeners usually take only IPv4. It
//! does not report which they take, so a connection is tried.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::{net::TcpStream, time::timeout};

use crate::terminal::console::Console;

/// Longest wait for the connection, which a firewall may drop.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// Prints a warning if the first IP address among `addresses` is IPv6, and refuses connections. `setting` is
/// the listener's key in the section `network` of the configuration.
pub async fn show(setting: &str, addresses: &[impl AsRef<str>], console: &Console) {
    let first = addresses.iter().find_map(|address| address.as_ref().parse::<SocketAddr>().ok());
    let Some(address) = first.filter(SocketAddr::is_ipv6) else { return };

    let connected = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
    if matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused) {
        // FTP cannot listen on [::].
        let listener =
            if setting == "ftp" { address.to_string() } else { format!("[::]:{}", address.port()) };
        console.message(&format!(
            "nothing listens at {address}; on a board without IPv4, set `network.{setting}` to \"{listener}\", and \
             restart the node"
        ));
    }
}
