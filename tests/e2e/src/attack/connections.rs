//! Thousands of connections from many addresses, none of which ever makes a call.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustls::ClientConnection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use trust::Token;

/// How each connection of a flood behaves once TCP is established.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behavior {
    /// Connects and says nothing.
    Silent,
    /// Sends half of a TLS ClientHello.
    Halfway,
    /// Sends a TLS ClientHello, one byte per second.
    Slow,
    /// Completes the handshake and sends nothing more.
    Handshaken,
}

/// Keeps `at_a_time` connections open and replaces each one that the node closes. Ends when `total`
/// connections have been tried and `time` is over, give or take some seconds.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionFlood {
    pub behavior: Behavior,
    pub at_a_time: usize,
    pub total: usize,
    pub time: Duration,
}

/// How many connections are being opened at once. In a larger burst, the kernel would only repeat the
/// connection attempts that exceed its accept queue.
const OPENING: usize = 64;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Extra time for a busy machine that cannot open all connections in the planned time.
const OVERTIME: Duration = Duration::from_secs(20);
const BYTE_PERIOD: Duration = Duration::from_secs(1);

impl ConnectionFlood {
    /// Floods `nodes` from the source addresses `from`, and returns the number of established connections.
    /// Must run in the network namespace that has those addresses.
    pub async fn run(self, from: Vec<Ipv4Addr>, nodes: Vec<SocketAddr>, token: Token) -> usize {
        raise_file_limit(self.at_a_time);
        let hello: Arc<[u8]> = hello(&token).into();
        let gate = Arc::new(tokio::sync::Semaphore::new(OPENING));
        let end = Instant::now() + self.time;
        let overtime_end = end + OVERTIME;

        let mut connections = JoinSet::new();
        let mut established = 0;
        let mut attempts = 0;
        let mut count_outcome = |outcome: Option<Result<bool, tokio::task::JoinError>>| {
            established += usize::from(matches!(outcome, Some(Ok(true))))
        };

        while Instant::now() < end || attempts < self.total && Instant::now() < overtime_end {
            if connections.len() >= self.at_a_time {
                count_outcome(connections.join_next().await);
                continue;
            }

            let address = from[attempts % from.len()];
            let node = nodes[attempts / from.len() % nodes.len()];
            attempts += 1;
            let (gate, hello, behavior) = (gate.clone(), hello.clone(), self.behavior);
            let permit = gate.acquire_owned().await.expect("it is never closed");
            let token = token.clone();
            connections.spawn(async move {
                let Ok(socket) = connect(address, node).await else { return false };
                drop(permit);
                let _ended_by_the_node = timeout(
                    end.saturating_duration_since(Instant::now()),
                    behave(behavior, socket, &hello, &token),
                )
                .await;
                true
            });
            while let Some(outcome) = connections.try_join_next() {
                count_outcome(Some(outcome));
            }

            // The required number is reached. A connection that the node closes at once is still replaced,
            // but not as fast as the processor allows.
            if attempts > self.total {
                sleep(Duration::from_millis(2)).await;
            }
        }

        while let Some(outcome) = connections.join_next().await {
            count_outcome(Some(outcome));
        }
        established
    }
}

async fn connect(from: Ipv4Addr, to: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((from, 0).into())?;
    timeout(CONNECT_TIMEOUT, socket.connect(to))
        .await
        .unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()))
}

/// Acts out `behavior` on the connection, and then waits until the node closes it.
async fn behave(
    behavior: Behavior,
    mut socket: TcpStream,
    hello: &[u8],
    token: &Token,
) -> std::io::Result<()> {
    match behavior {
        Behavior::Silent => {}
        Behavior::Halfway => socket.write_all(&hello[..hello.len() / 2]).await?,
        Behavior::Slow => {
            let mut buffer = [0; 256];
            for byte in hello {
                socket.write_all(&[*byte]).await?;
                if let Ok(Ok(0) | Err(_)) = timeout(BYTE_PERIOD, socket.read(&mut buffer)).await {
                    return Ok(());
                }
            }
        }
        Behavior::Handshaken => {
            let mut session = crate::tls::TlsClient::anonymous(token).handshake(socket).await?;
            return read_until_closed(&mut session).await;
        }
    }

    read_until_closed(&mut socket).await
}

async fn read_until_closed(stream: &mut (impl tokio::io::AsyncRead + Unpin)) -> std::io::Result<()> {
    let mut buffer = [0; 256];
    while stream.read(&mut buffer).await? > 0 {}
    Ok(())
}

/// The bytes of a TLS ClientHello.
fn hello(token: &Token) -> Vec<u8> {
    let mut session = ClientConnection::new(trust::pinned_config(token.ca_hash), trust::joining_name())
        .expect("the name is one");
    let mut bytes = Vec::new();
    session.write_tls(&mut bytes).expect("memory takes it");
    bytes
}

/// Raises the limit on open files to the maximum that the system allows, and checks that it is enough.
fn raise_file_limit(connections: usize) {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum })
        .expect("the soft limit can be raised to the hard one");

    let needed = connections as u64 + 1_000;
    assert!(
        limit.maximum.is_none_or(|most| most >= needed),
        "this machine allows {:?} open files, {needed} are needed",
        limit.maximum
    );
}
