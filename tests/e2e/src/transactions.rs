//! Large transactions, as a program sends them with a plain gRPC client.

use std::time::Duration;

use proto::v1::{Reason, TransactRequest, keys_client::KeysClient, transact_request::Write};
use tokio::task::JoinSet;
use tonic::{Status, transport::Channel};

use crate::{Kv, Noise, detail, eventually};

const WRITES: usize = 16;
const VALUE_BYTES: u64 = 62_500;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Sends `count` transactions of 1 MB at once, spread over `connections` connections. Returns all errors,
/// including the refusals as overloaded, after which a transaction is sent again.
pub async fn large_transactions(address: &str, count: usize, connections: usize) -> Vec<Status> {
    wait_until_enabled(address).await;

    let value = Noise::new(1, VALUE_BYTES).into_bytes();
    let mut channels = Vec::new();
    for _ in 0..connections {
        let kv = Kv::new(address);
        kv.status().await.expect("the node accepts the connection");
        channels.push(kv.channel());
    }

    let mut calls = JoinSet::new();
    for (number, channel) in channels.into_iter().cycle().take(count).enumerate() {
        let write = |index| Write {
            key: format!("large/{number}/{index}").into(),
            value: Some(value.clone()),
            ttl_s: 0,
        };
        let request = TransactRequest { writes: (0..WRITES).map(write).collect(), ..Default::default() };
        calls.spawn(send(KeysClient::new(channel), request));
    }

    calls.join_all().await.into_iter().flatten().collect()
}

pub fn is_overloaded(error: &Status) -> bool {
    detail(error).is_some_and(|detail| detail.reason() == Reason::Overloaded)
}

/// Sends a transaction, and retries it for as long as the node is overloaded. Returns the errors of all
/// attempts.
async fn send(mut keys: KeysClient<Channel>, request: TransactRequest) -> Vec<Status> {
    let mut errors = Vec::new();
    while let Err(error) = keys.transact(request.clone()).await {
        let is_final = !is_overloaded(&error);
        errors.push(error);
        if is_final {
            break;
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    errors
}

/// Waits until the node accepts transactions. A new cluster takes a moment to enable them.
async fn wait_until_enabled(address: &str) {
    let kv = Kv::new(address);
    let delete = Write { key: "large".into(), value: None, ttl_s: 0 };
    let request = TransactRequest { writes: vec![delete], ..Default::default() };
    let transact = async || KeysClient::new(kv.channel()).transact(request.clone()).await.err();
    eventually(30, "a small transaction succeeds", transact, Option::is_none).await;
}
