//! What all connections share: binding, accepting, limits, timeouts, and streamed responses.

mod address_queues;
mod limits;
mod rate_timeout;
pub mod socket;
pub mod staggered;
pub mod stream;
pub mod subnet;
pub mod traffic;

use std::{
    io,
    net::{IpAddr, SocketAddr},
    pin::pin,
    time::Duration,
};

use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::sleep,
};

pub use address_queues::AddressQueues;
pub use limits::{ConnectionLimits, ConnectionPermit};
pub use rate_timeout::RateTimeout;

/// Pause after a failed accept, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Interval between attempts to bind.
const BIND_PAUSE: Duration = Duration::from_secs(1);

/// Listens at this address, retrying until that succeeds: an outgoing connection of any program may occupy
/// the port for a while, and the address may not be assigned to this machine yet.
///
/// For the warning, `key` is the configuration key of the address and `whom` names the listener's clients.
pub async fn bind(address: SocketAddr, key: &str, whom: &str) -> TcpListener {
    bind_reporting(address, key, whom, |_| {}).await
}

/// Like [`bind`], and passes the error of each attempt to `report`.
pub async fn bind_reporting(
    address: SocketAddr,
    key: &str,
    whom: &str,
    report: impl Fn(&io::Error),
) -> TcpListener {
    let mut is_logged = false;
    loop {
        match TcpListener::bind(address).await.inspect_err(&report) {
            Ok(listener) => return listener,
            Err(error) if !is_logged => {
                log::warn!(
                    address:%, error:%;
                    "cannot listen for {whom}; trying again in the background. {key} sets the address"
                );
                is_logged = true;
            }
            Err(_) => {}
        }
        sleep(BIND_PAUSE).await;
    }
}

/// Repeats `accept` until it returns a connection. It is safe to cancel.
pub async fn accept<T, F: Future<Output = io::Result<T>>>(mut accept: impl FnMut() -> F) -> T {
    loop {
        match accept().await {
            Ok(connection) => return connection,
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// Runs `handle` for each connection until `stop` resolves, and then waits for the open connections. A
/// connection beyond the limits is closed at once.
pub async fn serve<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    limits: ConnectionLimits,
    stop: impl Future<Output = ()>,
    handle: impl Fn(TcpStream, IpAddr) -> F,
) {
    let mut stop = pin!(stop);
    let mut open = JoinSet::new();
    loop {
        let (socket, from) = tokio::select! {
            accepted = accept(|| listener.accept()) => accepted,
            Some(_) = open.join_next() => continue,
            () = &mut stop => break,
        };

        let from = from.ip().to_canonical();
        if let Some(permits) = limits.at(from).zip(limits.client()) {
            let connection = handle(socket, from);
            open.spawn(async move {
                connection.await;
                drop(permits);
            });
        }
    }

    drop(listener);
    while open.join_next().await.is_some() {}
}
