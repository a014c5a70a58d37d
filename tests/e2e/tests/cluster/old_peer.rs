//! A member that returns with a version below the floor of feature levels gets no Raft messages, is named, and
//! catches up once it is upgraded. The test plays that version, so it needs no old program.

use std::sync::atomic::Ordering;

use e2e::{Cluster, eventually};
use proto::v1::peer_frame::{Hello, Part};
use proto::v1::{self, Identity};

use super::fake_peer::FakePeer;

const TOO_OLD: &str = "attic runs rusty-kv 0.5.0, which cannot work beside";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn gets_no_messages_and_catches_up_after_its_upgrade() {
    let mut cluster = Cluster::of_three("old-peer").await;
    let leader = cluster.settled().await;
    let old = cluster.followers(leader)[0];
    let leader_id = cluster.kv(old).status().await.unwrap().leader_id;

    let mut node = FakePeer::instead_of(&mut cluster, old).await;
    let identity =
        Identity { name: "attic".into(), version: "0.5.0".into(), feature_level: 9, ..node.identity };
    node.identity = identity.clone();
    let stop = node.serve(&cluster.nodes[old].address());

    // The others go on, and keep asking for its version.
    cluster.nodes[leader].logged(TOO_OLD, 20).await;
    cluster.cli(&["set", "meanwhile", "1"], 0);
    let hellos = node.hellos.load(Ordering::Relaxed);
    let count_hellos = async || node.hellos.load(Ordering::Relaxed);
    eventually(20, "more hellos", count_hellos, |count| *count > hellos + 1).await;
    assert_eq!(node.other_frames.load(Ordering::Relaxed), 0);
    assert_eq!(cluster.nodes[leader].count_logged(TOO_OLD), 1);

    // Its own streams are refused too, but not those of its next process.
    for (boot_nonce, is_refused) in [(identity.boot_nonce, true), (8, false)] {
        let hello = Hello {
            protocol_version: identity.protocol_version,
            cluster_id: identity.cluster_id.clone(),
            from: identity.node_id,
            to: leader_id,
            boot_nonce,
            ..Hello::default()
        };
        let frames = tokio_stream::once(v1::PeerFrame { part: Some(Part::Hello(hello)) });
        let refusal = cluster.kv(leader).raft().converse(frames).await.err();
        assert_eq!(refusal.map(|status| status.message().contains(TOO_OLD)), is_refused.then_some(true));
    }

    drop(stop);
    cluster.nodes[old].start();
    cluster.settled().await;
    cluster.converged().await;
}
