//! Recognizes an address that leads to a web server instead of a node.
//!
//! A board also has ports for HTTP and for metrics. Their answers to a node's handshake look like a refused login,
//! so only a request in HTTP can tell the difference.

use std::{io, time::Duration};

use discovery::Peer;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::error::{Error, Kind};

/// Returns an error if all `peers` answer HTTP/1 within `time`, which no node's port does.
#[doc(hidden)]
pub async fn web_port_error(peers: &[Peer], time: Duration) -> Option<Error> {
    let first = peers.first()?;
    let ask_all = async {
        for peer in peers {
            speaks_http(peer).await.ok().filter(|speaks| *speaks)?;
        }
        Some(())
    };
    timeout(time, ask_all).await.ok()??;

    let message =
        format!("{first} is not the node's port: it serves HTTP, such as the web page or the metrics");
    let next = "leave the port out, or give the one that rusty-kvd has as `--port`; the default is 50051";
    Some(Error::new(Kind::Rejected, message, next))
}

async fn speaks_http(peer: &Peer) -> io::Result<bool> {
    let mut socket = TcpStream::connect(peer.to_string()).await?;
    socket.write_all(b"OPTIONS / HTTP/1.0\r\nHost: probe\r\n\r\n").await?;
    let mut beginning = [0; 6];
    socket.read_exact(&mut beginning).await?;
    Ok(&beginning == b"HTTP/1")
}
