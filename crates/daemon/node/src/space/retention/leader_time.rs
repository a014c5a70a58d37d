//! Tells the time of the expiry clock at any node, for reads that show how long a value has left.
//!
//! Only the leader's count is exact. A follower notices a time entry late, and after a restart lacks all time since
//! the last one. By its own count, a key would seem to have up to an hour more than it has.

use std::time::Duration;

use proto::v1::TellExpiryTimeRequest;
use tokio::time::{Instant, timeout};

use crate::{
    Node, data::expiry_clock::timekeeper::Reading, engine::requests::member, peers::leader_connection,
};

/// How long a read waits for the leader's answer, before it uses this node's own count.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long all reads share one reading.
const READING_LIFETIME: Duration = Duration::from_secs(1);

/// Returns the exact time of the expiry clock. It is not behind the leader's, if that answers.
pub async fn expiry_time(node: &Node) -> Duration {
    let mut last_reading = node.timekeeper.leader_reading.lock().await;
    let asked_at = Instant::now();
    let reading = match *last_reading {
        Some(reading) if asked_at < reading.valid_until => reading,
        _ => {
            let answer = timeout(LEADER_TIMEOUT, Box::pin(ask_leader(node))).await.ok().flatten();
            let time = answer.unwrap_or_else(|| node.timekeeper.state().clock.exact(asked_at));
            *last_reading.insert(Reading { time, asked_at, valid_until: Instant::now() + READING_LIFETIME })
        }
    };
    reading.time + reading.asked_at.elapsed()
}

/// Returns `None` if this node leads, or gets no answer.
async fn ask_leader(node: &Node) -> Option<Duration> {
    let member = member(node).ok()?;
    let leader = member.engine.status().leader.filter(|leader| *leader != node.id)?;
    let request = TellExpiryTimeRequest { cluster_id: member.cluster_id.to_vec().into(), from: node.id.0 };

    let connection = leader_connection(node, leader).await.ok()?;
    let response = connection.client.clone().tell_expiry_time(request).await.ok()?;
    Some(Duration::from_millis(response.get_ref().time_ms))
}
