//! Invalid Raft messages are refused and unseat no leader. A node exits rather than overwrite a committed entry.

use std::time::Duration;

use bytes::Bytes;
use e2e::{Cluster, Failure, Kv};
use proto::v1::peer_frame::{self, Hello};
use proto::v1::{self, PeerFrame, Reason};
use tokio_stream::StreamExt;
use tonic::Status;

use super::bad_input::rejected;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn invalid_peers() {
    let cluster = Cluster::of_three("bad-peers").await;
    let leader = cluster.settled().await;
    let kv = cluster.kv(leader);
    let status = kv.status().await.unwrap();
    let other = cluster.kv(cluster.followers(leader)[0]).status().await.unwrap().node_id;
    let true_hello = Hello {
        protocol_version: 1,
        cluster_id: status.cluster_id.clone(),
        from: other,
        to: status.node_id,
        boot_nonce: 1,
        port: 1,
        name: "impostor".into(),
        cluster_name: status.cluster_name.clone(),
        starts: None,
    };

    for (hello, reason) in [
        (Hello { cluster_id: vec![9; 16].into(), ..true_hello.clone() }, Reason::OtherCluster),
        (Hello { cluster_id: vec![9; 3].into(), ..true_hello.clone() }, Reason::Malformed),
        (Hello { from: status.node_id, ..true_hello.clone() }, Reason::OtherCluster),
        (Hello { to: other, ..true_hello.clone() }, Reason::OtherCluster),
        (Hello { protocol_version: 99, ..true_hello.clone() }, Reason::ProtocolVersion),
    ] {
        rejected(converse(&kv, vec![frame(peer_frame::Part::Hello(hello))]).await, reason);
    }
    rejected(converse(&kv, vec![PeerFrame::default()]).await, Reason::Malformed);

    // Malformed messages in the name of a member: the stream ends, and none of them is accepted.
    let hello = || frame(peer_frame::Part::Hello(true_hello.clone()));
    let garbled = |message| frame(peer_frame::Part::Messages(v1::PeerMessages { messages: vec![message] }));
    rejected(
        converse(&kv, vec![hello(), garbled(v1::PeerMessage { term: u64::MAX, kind: None })]).await,
        Reason::Malformed,
    );
    rejected(converse(&kv, vec![hello(), hello()]).await, Reason::Malformed);

    let corrupt = v1::LogEntry {
        term: 1,
        index: 1,
        payload: Some(v1::log_entry::Payload::Command(Bytes::from_static(b"x"))),
        crc: 12345,
    };
    let append = v1::peer_message::Append {
        entries: vec![corrupt],
        prev: Some(v1::LogId::default()),
        ..Default::default()
    };
    let append = v1::PeerMessage { term: status.term, kind: Some(v1::peer_message::Kind::Append(append)) };
    rejected(converse(&kv, vec![hello(), garbled(append)]).await, Reason::Malformed);

    let pull = v1::PullBlobRequest {
        cluster_id: vec![9; 16].into(),
        from: other,
        hash: vec![0; 32].into(),
        offset: 0,
        length: 0,
    };
    let refused = kv.raft().pull_blob(pull).await.expect_err("of another cluster");
    assert_eq!(Failure::from(refused).reason, Reason::OtherCluster);

    let header = |cluster_id| v1::RelayRequest { cluster_id, from: other, ..Default::default() };
    let refused = kv.raft().relay(tokio_stream::once(header(vec![9; 16].into()))).await;
    assert_eq!(Failure::from(refused.expect_err("of another cluster")).reason, Reason::OtherCluster);

    // A malformed write does not end the stream that it shares with others.
    let write = |tag| v1::RelayRequest { tag, command: "x".into(), ..Default::default() };
    let writes = tokio_stream::iter([header(status.cluster_id.clone()), write(1), write(2)]);
    let mut responses = kv.raft().relay(writes).await.unwrap().into_inner();
    for _ in 0..2 {
        let response = responses.message().await.unwrap().expect("each write has a response");
        assert_eq!(response.error.unwrap().reason(), Reason::Malformed);
    }

    assert_eq!(kv.status().await.unwrap().term, status.term, "an impostor unseated the leader");
    kv.set(b"key", "value").await.unwrap();
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn broken_invariant_exits() {
    let mut cluster = Cluster::of_three("bad-leader").await;
    let leader = cluster.settled().await;
    cluster.kv(leader).set(b"key", "value").await.unwrap();
    cluster.converged().await;
    let follower = cluster.followers(leader)[0];
    let kv = cluster.kv(follower);
    let (of_leader, before) = (cluster.kv(leader).status().await.unwrap(), kv.status().await.unwrap());

    // Only a cluster that has lost committed entries would write another entry at this index.
    let term = before.term + 1;
    let crc = crc32fast::hash(&[&term.to_le_bytes()[..], &1u64.to_le_bytes(), &[0]].concat());
    let other = v1::LogEntry { term, index: 1, payload: Some(v1::log_entry::Payload::Noop(true)), crc };
    let append = v1::peer_message::Append {
        prev: Some(v1::LogId::default()),
        entries: vec![other],
        ..Default::default()
    };
    let message = v1::PeerMessage { term, kind: Some(v1::peer_message::Kind::Append(append)) };

    let hello = Hello {
        protocol_version: 1,
        cluster_id: before.cluster_id.clone(),
        from: of_leader.node_id,
        to: before.node_id,
        boot_nonce: 1,
        port: 1,
        name: "leader".into(),
        cluster_name: before.cluster_name.clone(),
        starts: None,
    };
    let frames = vec![
        frame(peer_frame::Part::Hello(hello)),
        frame(peer_frame::Part::Messages(v1::PeerMessages { messages: vec![message] })),
    ];

    converse(&kv, frames).await.expect_err("the node has exited");
    let status = cluster.nodes[follower].wait_for_end(20);
    assert_eq!(status.code(), Some(1), "{status}");
    assert!(cluster.nodes[follower].log_text().contains("the leader lacks what is committed here"));

    // The false entry did not reach the disk, and the two other nodes have continued.
    cluster.client(Duration::from_secs(20)).await.set(b"key", "other", None).await.unwrap();
    cluster.nodes[follower].start();
    cluster.settled().await;
    cluster.converged().await;
}

fn frame(part: peer_frame::Part) -> PeerFrame {
    PeerFrame { part: Some(part) }
}

/// Sends `frames` to a node and waits for its refusal.
async fn converse(kv: &Kv, frames: Vec<PeerFrame>) -> Result<(), Failure> {
    // The stream stays open after the frames, so that only the node can end it.
    let frames = tokio_stream::iter(frames).chain(tokio_stream::pending());
    let conversation = async {
        let mut welcomes = kv.raft().converse(frames).await?.into_inner();
        while welcomes.message().await?.is_some() {}
        Ok::<(), Status>(())
    };
    Ok(tokio::time::timeout(Duration::from_secs(20), conversation).await.expect("an answer in time")?)
}
