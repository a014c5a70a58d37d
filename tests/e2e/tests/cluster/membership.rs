//! The membership changes under load: the cluster grows from one node to five and shrinks to one, a wiped
//! board is replaced, and leadership is transferred. No acknowledged write is lost, everything that clients
//! saw is linearizable, and removed nodes stay removed.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use client::Source;
use e2e::{Cluster, Discovery, Load, Node, Plan, SlowSync, client, copy_dir, eventually, within};
use proto::v1::StatusResponse;
use rustix::process::Signal;

const PLAN: Plan = Plan {
    writers: 4,
    readers_per_node: 1,
    keys: 24,
    pause: Duration::from_millis(5),
    timeout: Duration::from_secs(20),
};
/// The number of writes that must be acknowledged between two changes.
const BETWEEN: u64 = 40;
/// The number of nodes in the largest cluster.
const MOST: usize = 5;
const HAND_OVERS: usize = 10;
/// How long the test waits for a node that should not answer.
const REFUSED_LIMIT: Duration = Duration::from_secs(2);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn grow_and_shrink() {
    let mut cluster = Cluster::new("grow", MOST, Discovery::Alone);
    cluster.nodes[0].start();
    cluster.settled().await;
    cluster.cli(&["can-stop", "node1"], 10);
    let load = Load::start(&cluster, PLAN).await;

    for index in 1..MOST {
        cluster.nodes[index].start();
        cluster.wait_pending(index).await;
        let name = cluster.nodes[index].name.clone();
        cluster.cli(&["member", "add", &name], 0);
        assert_eq!(voters(&cluster.leader_status().await).len(), index + 1);
        cluster.settled().await;
        load.wait_for_progress(BETWEEN).await;
        if index == 2 {
            cluster.cli(&["wait", "--healthy"], 0);
            cluster.cli(&["status", "--check"], 0);
            cluster.cli(&["can-stop", &name], 0);
            // Requesting the current state is not an error.
            cluster.cli(&["member", "add", &name], 0);
            assert_eq!(voters(&cluster.leader_status().await).len(), index + 1);
        }
    }
    let growth = load.longest_gap();

    // Every second time, the leader is removed. Removed nodes continue to run, so that the test would notice
    // any harm that they do.
    let mut gone: Vec<Node> = Vec::new();
    for left in (1..MOST).rev() {
        let leader = cluster.settled().await;
        let goes = if left % 2 == 0 { leader } else { cluster.followers(leader)[0] };
        let node = cluster.nodes.remove(goes);
        cluster.cli(&["member", "remove", &node.name, "--yes"], 0);
        gone.push(node);
        assert_eq!(voters(&cluster.leader_status().await).len(), left);
        load.wait_for_progress(BETWEEN).await;
    }
    let shrinking = load.longest_gap();
    println!(
        "the longest time without an acknowledged write: {growth:.2?} while it grew, {shrinking:.2?} while \
         it shrank"
    );

    cluster.cli(&["member", "remove", &cluster.nodes[0].name, "--yes"], 5);
    let term = cluster.leader_status().await.term;
    for node in &gone {
        let kv = node.kv();
        let served = tokio::time::timeout(REFUSED_LIMIT, async {
            kv.set(b"key", "x").await.is_ok() || kv.get(b"load/0").await.is_ok()
        });
        assert!(!matches!(served.await, Ok(true)), "{} is no member, and serves", node.name);
        node.assert_no_panic();
    }
    assert_eq!(cluster.leader_status().await.term, term, "removed nodes cause no elections");
    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn concurrent_removals_keep_quorum() {
    // Only the leader that removes a node tells it so. After an election, it may never learn of its removal.
    let mut cluster = Cluster::new("removed-at-once", MOST, Discovery::Peers).with_slow_timing();
    cluster.start();
    let leader = cluster.settled().await;
    let followers = cluster.followers(leader);
    cluster.nodes[followers[0]].kill();

    // Any two of the three live followers can be removed. Removing the third would leave the leader with only
    // the dead one.
    let remove = |index: &usize| {
        let args = ["--timeout", "20s", "member", "remove", &cluster.nodes[*index].name, "--yes"];
        cluster.command(&args).status.code().expect("it ends by itself")
    };
    let mut codes: Vec<i32> = std::thread::scope(|scope| {
        let removals: Vec<_> =
            followers[1..].iter().map(|index| scope.spawn(move || remove(index))).collect();
        removals.into_iter().map(|removal| removal.join().expect("it does not panic")).collect()
    });
    codes.sort_unstable();
    assert_eq!(codes, [0, 0, 5]);
    cluster.cli(&["set", "after", "x"], 0);

    // A removed node that still runs refers readers to other nodes and does not let them wait.
    let members = cluster.leader_status().await.members;
    let is_out = |index: &&usize| members.iter().all(|member| member.name != cluster.nodes[**index].name);
    let out = cluster.nodes[*followers[1..].iter().find(is_out).expect("two are out")].address();
    let read =
        async || client(cluster.path(), &["--addr", &out, "--timeout", "3s", "get", "after"]).status.code();
    eventually(10, "a reader is sent on", read, |code| *code == Some(0)).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn replace_wiped_node() {
    let mut cluster = Cluster::new("wiped", 3, Discovery::Peers).with_slow_timing();
    cluster.start();
    cluster.settled().await;
    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(BETWEEN).await;

    let leader = cluster.settled().await;
    let wiped = cluster.followers(leader)[0];
    let before = voters(&cluster.leader_status().await);
    let old = cluster.kv(wiped).status().await.unwrap().node_id;
    assert!(cluster.nodes[wiped].stop(Signal::TERM).status.success());
    let copy = cluster.path().join("copy");
    copy_dir(cluster.nodes[wiped].data_dir(), &copy);
    fs::remove_dir_all(cluster.nodes[wiped].data_dir()).unwrap();

    verdict(&cluster, 10).await;
    cluster.cli(&["can-stop", &cluster.nodes[leader].name], 10);
    cluster.cli(&["wait", "--healthy", "--timeout", "1s"], 3);
    cluster.cli(&["wait", "--ready"], 0);

    cluster.nodes[wiped].start();
    let new = cluster.wait_pending(wiped).await;
    assert!(new != old && !before.contains(&new));
    assert_eq!(voters(&cluster.leader_status().await), before, "no node is added without a request");

    cluster.cli(&["member", "replace", &format!("{old:016x}"), &format!("{new:016x}")], 0);
    let expected: BTreeSet<u64> = before.iter().copied().filter(|id| *id != old).chain([new]).collect();
    assert_eq!(voters(&cluster.leader_status().await), expected);
    cluster.cli(&["wait", "--healthy"], 0);
    cluster.cli(&["can-stop", &cluster.nodes[leader].name], 0);
    load.wait_for_progress(BETWEEN).await;

    // The old card is found and started again. The members ignore this node, and it serves no client.
    let of_leader = cluster.leader_status().await;
    let mut drawer = Node::new(cluster.path(), "drawer", e2e::free_ports::<1>()[0]);
    drawer.set_data_dir(&copy);
    drawer.args = cluster.nodes[wiped].args.clone();
    drawer.start();
    let kv = drawer.kv();
    eventually(
        30,
        "it is up",
        || kv.status(),
        |status| status.as_ref().is_ok_and(|status| status.node_id == old),
    )
    .await
    .unwrap();

    load.wait_for_progress(BETWEEN).await;
    let served = async { kv.set(b"key", "x").await.is_ok() || kv.get(b"load/0").await.is_ok() };
    assert!(
        !tokio::time::timeout(REFUSED_LIMIT, served).await.unwrap_or(false),
        "a node that was replaced serves"
    );

    let after = cluster.leader_status().await;
    assert_eq!(
        (after.term, after.node_id, voters(&after)),
        (of_leader.term, of_leader.node_id, expected),
        "the old one did harm"
    );
    cluster.cli(&["member", "add", &format!("{old:016x}")], 5);
    drawer.assert_no_panic();
    drop(drawer);
    load.verify(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn leader_transfer_under_load() {
    let mut cluster = Cluster::of_three("hand-over").await;
    let load = Load::start(&cluster, PLAN).await;
    load.wait_for_progress(BETWEEN).await;
    // This call resets the measurement.
    load.longest_gap();

    let mut longest = Duration::ZERO;
    for number in 0..HAND_OVERS {
        let leader = cluster.settled().await;
        let successor = cluster.followers(leader)[number / 2 % 2];
        let name = cluster.nodes[successor].name.clone();
        // Alternately, the cluster and the operator choose the new leader.
        let (before, chosen) = (cluster.kv(leader).status().await.unwrap(), number % 2 == 0);
        let command = ["leader", "transfer", &name];
        cluster.cli(if chosen { &command } else { &command[..2] }, 0);
        let now = cluster.settled().await;
        assert!(if chosen { now == successor } else { now != leader }, "{number}: {now} leads");
        assert!(cluster.kv(now).status().await.unwrap().term > before.term);
        load.wait_for_progress(BETWEEN).await;
        longest = longest.max(load.longest_gap());
    }
    println!(
        "the longest time without an acknowledged write in {HAND_OVERS} hand-overs: {longest:.2?}; {} of \
         unknown outcome",
        load.unknown()
    );

    let leader = cluster.settled().await;
    cluster.cli(&["can-stop", &cluster.nodes[leader].name], 0);
    load.longest_gap();
    assert!(cluster.nodes[leader].stop(Signal::TERM).status.success());
    load.wait_for_progress(BETWEEN).await;
    println!("the longest when the leader got SIGTERM: {:.2?}", load.longest_gap());
    cluster.nodes[leader].start();
    load.verify(&cluster).await;
}

/// The new node applies the entries of the pictures before it receives the entry that names the members.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_new_node_reports_no_loss_before_it_knows_the_voters() {
    let mut cluster = Cluster::new("no-false-loss", 2, Discovery::Alone).with_slow_timing();
    cluster.nodes[0].start();
    cluster.settled().await;
    let client = cluster.client(PLAN.timeout).await;
    let kv = cluster.kv(0);

    for number in 0..8 {
        let picture = Source::Bytes(vec![number; 70_000].into());
        client.put(format!("pictures/{number}").as_bytes(), picture, None, &mut |_, _| {}).await.unwrap();
        // These values are in the log itself, so the new node learns of the pictures one by one.
        for filler in 0..100 {
            kv.set(b"small", vec![filler; 60_000]).await.unwrap();
        }
    }

    // The transfer has to outlast the two seconds for which a node waits before it fetches a blob.
    let slow = SlowSync::new(cluster.path(), 250);
    cluster.nodes[1].env.extend(slow.env());
    cluster.nodes[1].start();
    cluster.wait_pending(1).await;
    slow.begin();

    cluster.cli(&["member", "add", &cluster.nodes[1].name], 0);
    cluster.blobs_replicated(60).await;
    assert_eq!(cluster.nodes[1].blobs().len(), 8);
    assert_eq!(cluster.nodes[1].count_logged("no voter has this blob"), 0);
}

/// A removed node's id is never accepted again, but its name is.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn removed_name_can_be_reused() {
    let mut cluster = Cluster::new("ghost", 3, Discovery::Alone);
    cluster.nodes[0].start();
    cluster.settled().await;
    cluster.cli(&["leader", "transfer"], 3);
    for index in [1, 2] {
        cluster.nodes[index].start();
        cluster.wait_pending(index).await;
        cluster.cli(&["member", "add", &cluster.nodes[index].name.clone()], 0);
    }

    let name = cluster.nodes[2].name.clone();
    let old = cluster.kv(2).status().await.unwrap().node_id;
    cluster.cli(&["member", "remove", "node9", "--yes"], 1);
    cluster.cli(&["member", "remove", &name, "--yes"], 0);
    cluster.cli(&["member", "remove", &name, "--yes"], 1);
    cluster.cli(&["member", "remove", &format!("{old:016x}"), "--yes"], 0);

    let list = async || cluster.cli(&["member", "list"], 0);
    let printed = eventually(30, "the removed board is listed", list, |printed| {
        printed.contains("was removed; wipe its board")
    })
    .await;
    assert!(!printed.contains("member add"), "{printed}");
    assert!(cluster.cli(&["member", "add", &name], 5).contains("its id cannot be used again"));

    assert!(cluster.nodes[2].stop(Signal::TERM).status.success());
    fs::remove_dir_all(cluster.nodes[2].data_dir()).unwrap();
    cluster.nodes[2].start();
    let new = cluster.wait_pending(2).await;
    cluster.cli(&["member", "add", &name], 0);
    assert!(voters(&cluster.leader_status().await).contains(&new));
    cluster.cli(&["wait", "--healthy"], 0);
    cluster.assert_no_panics();
}

/// The commands that scripts use before they stop a board, and their results.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn health_check_exit_codes() {
    let mut cluster = Cluster::of_three("scripts").await;
    let leader = cluster.settled().await;
    let [first, second] = [cluster.followers(leader)[0], cluster.followers(leader)[1]];
    let name = |index: usize| format!("node{}", index + 1);

    cluster.cli(&["wait", "--healthy"], 0);
    for index in 0..3 {
        cluster.cli(&["can-stop", &name(index)], 0);
    }
    cluster.cli(&["status", "--check"], 0);

    cluster.nodes[first].kill();
    // The two remaining voters would wait forever for the dead one, from which the leader has received a
    // message only a moment ago.
    cluster.cli(&["member", "remove", &name(second), "--yes"], 5);
    assert_eq!(voters(&cluster.leader_status().await).len(), 3);
    verdict(&cluster, 10).await;
    cluster.cli(&["can-stop", &name(second)], 10);
    cluster.cli(&["can-stop", &name(leader)], 10);
    // This node is already down.
    cluster.cli(&["can-stop", &name(first)], 0);
    cluster.cli(&["wait", "--ready"], 0);
    cluster.cli(&["wait", "--healthy", "--timeout", "1s"], 3);

    cluster.nodes[second].kill();
    verdict(&cluster, 11).await;
    cluster.cli(&["can-stop", &name(leader)], 10);
    cluster.cli(&["wait", "--ready", "--timeout", "1s"], 3);
    cluster.cli(&["member", "remove", &name(first), "--yes", "--timeout", "2s"], 3);
    cluster.cli(&["leader", "transfer", "--timeout", "2s"], 3);

    cluster.nodes[first].start();
    cluster.nodes[second].start();
    cluster.cli(&["wait", "--healthy"], 0);
    cluster.cli(&["status", "--check"], 0);
    assert_eq!(voters(&cluster.leader_status().await).len(), 3, "what was not executed did not happen");
    within(30, "they agree", cluster.converged()).await;
    cluster.assert_no_panics();
}

/// Waits until `status --check` ends with this exit code.
async fn verdict(cluster: &Cluster, code: i32) {
    let check = async || cluster.command(&["status", "--check"]).status.code();
    eventually(30, "the verdict changes", check, |now| *now == Some(code)).await;
}

fn voters(status: &StatusResponse) -> BTreeSet<u64> {
    status.members.iter().filter(|member| member.voter).map(|member| member.node_id).collect()
}
