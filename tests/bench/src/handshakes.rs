//! Measures how many TLS handshakes a node completes per second.

use std::time::{Duration, Instant};

use e2e::TlsClient;
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The number of concurrent handshakes, which is below a node's limit.
const AT_A_TIME: usize = 16;

/// The results of mutual TLS handshakes with one node. Client and node share the machine, so a handshake
/// costs about twice as much as the node's part of it.
#[derive(Clone, Copy, Debug)]
pub struct Handshakes {
    pub per_second: f64,
    pub p99: Duration,
    pub failed: u64,
}

/// Opens and closes TLS connections to `address` for the duration `time`.
pub async fn handshakes(address: &str, tls: &TlsClient, time: Duration) -> Handshakes {
    let mut callers = JoinSet::new();
    let start = Instant::now();
    for _ in 0..AT_A_TIME {
        let (address, tls) = (address.to_owned(), tls.clone());
        callers.spawn(async move {
            let mut latencies = Vec::new();
            let mut failed = 0;
            while start.elapsed() < time {
                let handshake_start = Instant::now();
                match handshake(&address, &tls).await {
                    Ok(()) => latencies.push(handshake_start.elapsed()),
                    Err(_) => failed += 1,
                }
            }
            (latencies, failed)
        });
    }

    let results = callers.join_all().await;
    let seconds = start.elapsed().as_secs_f64();

    let failed = results.iter().map(|(_, failed)| failed).sum();
    let mut latencies: Vec<Duration> = results.into_iter().flat_map(|(latencies, _)| latencies).collect();
    latencies.sort_unstable();
    let p99 = latencies.get(latencies.len() * 99 / 100).copied().unwrap_or_default();
    Handshakes { per_second: latencies.len() as f64 / seconds, p99, failed }
}

async fn handshake(address: &str, tls: &TlsClient) -> std::io::Result<()> {
    let mut stream = tls.handshake(TcpStream::connect(address).await?).await?;
    tokio::io::AsyncWriteExt::shutdown(&mut stream).await
}
