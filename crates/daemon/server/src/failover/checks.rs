//! The address service's health checks. A board may hold the shared address if its node reports that it is
//! up, and its HTTP port accepts connections. The checks start no process, log nothing and write no file.

use std::{io, net::Ipv4Addr, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UnixStream},
    sync::watch,
    time::{sleep, timeout},
};

use super::{
    report::{NodeState, QUERY_HOLDER, REPORT_PERIOD, REQUEST_TIMEOUT, WATCH},
    socket::NodeSocket,
};

/// A node that sends no report for this long counts as frozen, and so as down.
const SILENCE_MAX: Duration = REPORT_PERIOD.saturating_mul(4);
/// The pause between probes of the HTTP port, and also the timeout of each probe.
const HTTP_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive failures after which the port counts as closed.
const HTTP_FAILURES_MAX: u32 = 2;

/// The latest results of the checks.
#[derive(Clone, Copy, Debug)]
pub struct HealthChecks {
    node: NodeState,
    /// Whether the HTTP port accepts connections. Always true if HTTP is off.
    is_port_open: bool,
}

impl HealthChecks {
    /// Starts the checks of the node at `socket`. They run as long as their results have a reader.
    pub fn spawn(socket: NodeSocket, http_port: Option<u16>) -> watch::Receiver<HealthChecks> {
        let (checks, results) =
            watch::channel(HealthChecks { node: NodeState::Down, is_port_open: http_port.is_none() });

        if let Some(port) = http_port {
            tokio::spawn(check_port(port, checks.clone()));
        }
        tokio::spawn(async move {
            while !checks.is_closed() {
                let _ = follow_node(&socket, &checks).await;
                checks.send_modify(|checks| checks.node = NodeState::Down);
                sleep(REPORT_PERIOD).await;
            }
        });

        results
    }

    /// Returns the state that the node reported, or `Down` if its HTTP port is closed.
    pub fn state(self) -> NodeState {
        if self.is_port_open { self.node } else { NodeState::Down }
    }
}

/// Asks the node at `socket` whether another member holds the address. No answer counts as false.
pub async fn is_held_by_member(socket: &NodeSocket) -> bool {
    let response = async { request(socket, QUERY_HOLDER).await?.read_u8().await };
    matches!(timeout(2 * REQUEST_TIMEOUT, response).await, Ok(Ok(1)))
}

/// Connects to the node and sends a one-byte request. Returns the stream for the response.
async fn request(socket: &NodeSocket, request_byte: u8) -> io::Result<UnixStream> {
    let mut node = socket.connect().await?;
    node.write_u8(request_byte).await?;
    Ok(node)
}

/// Copies the node's reports into `checks`. Fails when the connection breaks or the node falls silent.
async fn follow_node(socket: &NodeSocket, checks: &watch::Sender<HealthChecks>) -> io::Result<()> {
    let mut node = request(socket, WATCH).await?;
    while !checks.is_closed() {
        let byte = timeout(SILENCE_MAX, node.read_u8()).await??;
        checks.send_modify(|checks| checks.node = NodeState::from_byte(byte));
    }
    Ok(())
}

async fn check_port(port: u16, checks: watch::Sender<HealthChecks>) {
    // The port counts as closed until the first probe succeeds.
    let mut failures = HTTP_FAILURES_MAX;
    while !checks.is_closed() {
        failures = match timeout(HTTP_INTERVAL, TcpStream::connect((Ipv4Addr::LOCALHOST, port))).await {
            Ok(Ok(_)) => 0,
            _ => failures.saturating_add(1),
        };
        checks.send_modify(|checks| checks.is_port_open = failures < HTTP_FAILURES_MAX);
        sleep(HTTP_INTERVAL).await;
    }
}
