//! A follower relays plain gRPC writes, which are those without a session, to the leader.

mod deposed_uploads;
mod elections;
mod expiry;
mod revoked_keys;
mod revoked_logins;

use std::time::Duration;

use e2e::{Cluster, Discovery, Failure, Kv, Noise, eventually};
use proto::v1::admin_client::AdminClient;
use proto::v1::keys_client::KeysClient;
use proto::v1::upload_request::{End, Header, Part};
use proto::v1::{self, Outcome, Reason};
use tokio::task::JoinSet;

/// Returns once all nodes follow `heir`. A transfer is repeated, because a busy machine may miss its timeout.
async fn make_leader(nodes: &[Kv], heir: usize) {
    let node_id = nodes[heir].status().await.unwrap().node_id;
    let transfer = async || {
        let mut all_follow = true;
        for kv in nodes {
            if !kv.status().await.is_ok_and(|status| status.leader_id == node_id) {
                all_follow = false;
                let request = v1::TransferLeaderRequest { node_id };
                let _only_the_leader_accepts = AdminClient::new(kv.channel()).transfer_leader(request).await;
            }
        }
        all_follow
    };
    eventually(20, "the leader has changed", transfer, |all_follow| *all_follow).await;
}

/// Stores one key, and returns its revision. With a `ttl_s` of 0, it does not expire.
async fn transact(kv: &Kv, key: &'static str, ttl_s: u64) -> Result<u64, Failure> {
    let writes = vec![v1::transact_request::Write { key: key.into(), value: Some("1".into()), ttl_s }];
    let request = v1::TransactRequest { writes, ..Default::default() };
    Ok(KeysClient::new(kv.channel()).transact(request).await?.into_inner().revision)
}

async fn upload(kv: &Kv, bytes: u64, hash: [u8; 32]) -> Result<v1::UploadResponse, Failure> {
    let parts = [
        Part::Header(Header { key: "docs/file".into(), ..Default::default() }),
        Part::Chunk(Noise::new(1, bytes).into_bytes()),
        Part::End(End { hash: hash.to_vec().into() }),
    ];
    let parts = tokio_stream::iter(parts.map(|part| v1::UploadRequest { part: Some(part) }));
    Ok(kv.service().upload(parts).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn follower_relays_for_its_caller_and_redirects_a_session() {
    let cluster = Cluster::new("relay", 3, Discovery::Mdns).with_slow_timing().closed().await;
    cluster.cli(&["--timeout", "60s", "bucket", "create", "docs"], 0);
    let leader = cluster.settled().await;
    let follower = cluster.kv(cluster.followers(leader)[0]);
    eventually(60, "it relays", || follower.set(b"docs/a", "1"), Result::is_ok).await.unwrap();

    for bytes in [900, 200_000] {
        let hash = Noise::new(1, bytes).hash();
        assert_eq!(upload(&follower, bytes, [0; 32]).await.unwrap_err().reason, Reason::HashMismatch);
        upload(&follower, bytes, hash).await.unwrap();
        assert_eq!(cluster.kv(leader).digest(b"docs/file").await.unwrap(), Some((bytes, hash)));
    }

    follower.set(b"docs/b", "2").await.unwrap();
    follower.delete(b"docs/a").await.unwrap();
    cluster.cli(&["delete", "docs/b"], 0);
    let [relayed, direct] = ["docs/a", "docs/b"].map(|key| {
        let listed = cluster.command(&["-o", "json", "trash", "list", key]).stdout;
        serde_json::from_slice::<serde_json::Value>(&listed).unwrap()["by"].clone()
    });
    assert!(!relayed.is_null() && relayed == direct, "{relayed} {direct}");

    let session = Some(v1::Session { id: 1, opened: 1, serial: 1 });
    let refused =
        follower.service().set(v1::SetRequest { key: "a".into(), session, ..Default::default() }).await;
    assert_eq!(Failure::from(refused.unwrap_err()).reason, Reason::NotLeader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn many_callers_evict_no_session_and_are_bounded() {
    let mut cluster = Cluster::new("relay-many", 3, Discovery::Peers).with_slow_timing().formed().await;
    let leader = cluster.settled().await;
    let follower = cluster.followers(leader)[0];
    let connections = Vec::from_iter((0..10).map(|_| cluster.kv(follower)));
    eventually(60, "it relays", || connections[0].set(b"a", "1"), Result::is_ok).await.unwrap();

    let session = Some(v1::Session { id: 1, opened: 1, serial: 1 });
    let stamped = v1::SetRequest { key: "once".into(), session, ..Default::default() };
    let first = cluster.kv(leader).service().set(stamped.clone()).await.unwrap().into_inner();

    let burst = |callers| {
        let write = async |(number, kv): (usize, Kv)| {
            let key = number.to_string();
            kv.set(key.as_bytes(), key.clone()).await?;
            assert_eq!(kv.get(key.as_bytes()).await?.unwrap(), key);
            Ok::<(), Failure>(())
        };
        JoinSet::from_iter(connections.iter().cloned().cycle().take(callers).enumerate().map(write))
            .join_all()
    };

    // These are more writes than the state has sessions.
    for _ in 0..25 {
        burst(500).await.into_iter().for_each(Result::unwrap);
    }
    let again = cluster.kv(cluster.settled().await).service().set(stamped).await.unwrap().into_inner();
    assert_eq!(again, first);

    cluster.followers(follower).into_iter().for_each(|other| cluster.nodes[other].kill());
    let leader_id = async || connections[0].status().await.map_or(1, |status| status.leader_id);
    eventually(60, "it has no leader", leader_id, |id| *id == 0).await;

    let mut request = tonic::Request::new(v1::SetRequest { key: "late".into(), ..Default::default() });
    request.set_timeout(Duration::from_secs(5));
    assert_eq!(
        Failure::from(connections[0].service().set(request).await.unwrap_err()).outcome,
        Outcome::NotExecuted
    );
    assert!(burst(1_000).await.into_iter().any(|write| write.unwrap_err().reason == Reason::Overloaded));
}
