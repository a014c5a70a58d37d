//! A node is cut off from the others while clients can reach all nodes. It acknowledges no write and serves
//! no read, the others continue, and after the network has recovered all nodes agree.

use std::time::{Duration, Instant};

use e2e::{Cluster, Kv, Lan, Load, Plan, eventually, on_lan};
use linearizability::{STEPS_MAX, Verdict, check};
use proto::v1::{Role, StatusResponse};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// After this time, every message from before the cut has arrived.
const GRACE: Duration = Duration::from_secs(1);
/// Long enough for several elections.
const CUT_TIME: Duration = Duration::from_secs(6);
const PROBE_PERIOD: Duration = Duration::from_millis(250);
const PROBE_LIMIT: Duration = Duration::from_secs(3);
/// The majority counts as serving after this many writes, and this many reads at each of its nodes.
const SERVED: u64 = 50;
const PLAN: Plan = Plan {
    writers: 4,
    readers_per_node: 1,
    keys: 32,
    pause: Duration::from_millis(10),
    timeout: Duration::from_secs(20),
};

#[derive(Clone, Copy, Debug)]
pub enum Cut {
    BothWays,
    /// The node receives all messages, but the others receive none from it.
    Mute,
    /// The node receives no messages, but the others receive its own.
    Deaf,
}

#[test]
#[ignore = "end-to-end"]
fn minority_serves_nothing() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-cut", &lan.boards);
        cluster.close(3).await;
        let load = Load::start(&cluster, PLAN).await;

        for cut in [Cut::BothWays, Cut::Mute, Cut::Deaf] {
            let leader = cluster.settled().await;
            live_through(&lan, &cluster, &load, leader, cut).await;
        }

        let leader = cluster.settled().await;
        live_through(&lan, &cluster, &load, cluster.followers(leader)[0], Cut::BothWays).await;
        load.verify(&cluster).await;
    });
}

/// The control experiment: a node that reads its local state without asking the leader also does so when it
/// is cut off, and the same check detects that.
#[test]
#[ignore = "end-to-end"]
fn planted_stale_reads_are_detected() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-cut-stale", &lan.boards);
        cluster.plant("local-reads");
        let leader = cluster.close(3).await;
        let load = Load::start(&cluster, PLAN).await;

        let victim = cluster.followers(leader)[0];
        cut_off(&lan, &cluster, victim, Cut::BothWays);
        tokio::time::sleep(GRACE).await;
        let (reads, writes) = (load.reads_at(victim), load.acknowledged());
        let served = || async { (load.reads_at(victim) - reads, load.acknowledged() - writes) };
        eventually(30, "stale reads and new writes", served, |(reads, writes)| {
            *reads > SERVED && *writes > SERVED
        })
        .await;

        lan.heal();
        cluster.settled().await;
        match check(&load.finish(&cluster).await, STEPS_MAX) {
            Verdict::Violation(explanation) => println!("detected, as expected: {explanation}"),
            other => panic!("old values were read, and passed for linearizable: {other:?}"),
        }
    });
}

pub fn cut_off(lan: &Lan, cluster: &Cluster, victim: usize, cut: Cut) {
    for other in cluster.followers(victim) {
        if !matches!(cut, Cut::Deaf) {
            lan.cut(victim, other);
        }
        if !matches!(cut, Cut::Mute) {
            lan.cut(other, victim);
        }
    }
}

/// Cuts `victim` off, asserts that the others serve writes and reads while it serves none, and heals the
/// network.
async fn live_through(lan: &Lan, cluster: &Cluster, load: &Load, victim: usize, cut: Cut) {
    let others = cluster.followers(victim);
    let of_victim = cluster.kv(victim).status().await.expect("it is well");
    let start = Instant::now();
    cut_off(lan, cluster, victim, cut);
    tokio::time::sleep(GRACE).await;
    let reads_before = load.reads_at(victim);
    let probes = tokio::spawn(probe(cluster.kv(victim), start + CUT_TIME));

    let victim_led = of_victim.leader_id == of_victim.node_id;
    let term_before = if victim_led { of_victim.term } else { of_victim.term - 1 };
    let leads = |leader: &Option<usize>| leader.is_some();
    let leader = eventually(
        30,
        "the majority follows one of its own",
        || leader_of(cluster, &others, term_before),
        leads,
    )
    .await;
    let elected = start.elapsed();

    // Writers of the load that wait for the old leader continue to wait, because their writes may still take
    // effect.
    let kv = cluster.kv(leader.expect("just seen"));
    // A new leader waits until the others have reported enough free space.
    eventually(30, "the majority takes a write", || kv.set(b"majority", "x"), Result::is_ok)
        .await
        .expect("just checked");
    for number in 0..SERVED {
        kv.set(format!("majority/{number}").as_bytes(), "x").await.expect("a majority takes writes");
    }

    let reads = || async { others.iter().map(|other| load.reads_at(*other)).collect::<Vec<_>>() };
    let before = reads().await;
    let served = |now: &Vec<u64>| now.iter().zip(&before).all(|(now, before)| *now >= before + SERVED);
    eventually(30, "the majority serves reads", reads, served).await;
    let serving = start.elapsed();

    let (answered, asked) = probes.await.expect("asking does not panic");
    assert_eq!(answered, Vec::<String>::new(), "{cut:?}: a node that reaches no quorum answered");
    assert_eq!(load.reads_at(victim), reads_before, "{cut:?}: a node that reaches no quorum served a read");

    lan.heal();
    cluster.settled().await;
    let role = if victim_led { "leader" } else { "follower" };
    println!(
        "{role} cut off ({cut:?}): the others agree on a leader after {elected:.1?}, have served after \
         {serving:.1?}; {asked} questions at the {role} refused"
    );
}

/// The leader that all these nodes follow in a term later than `term`, if it is one of them.
async fn leader_of(cluster: &Cluster, nodes: &[usize], term: u64) -> Option<usize> {
    let statuses = cluster.statuses().await;
    let statuses: Option<Vec<_>> =
        nodes.iter().map(|node| Some((*node, statuses[*node].as_ref()?))).collect();
    let statuses = statuses?;
    let (leader, of_leader) = statuses.iter().find(|(_, status)| status.role() == Role::Leader)?;
    let follow = |(_, status): &(usize, &StatusResponse)| {
        status.term == of_leader.term && status.leader_id == of_leader.node_id
    };
    (of_leader.term > term && statuses.iter().all(follow)).then_some(*leader)
}

/// Writes to and reads from a single node, with several requests at a time. Returns the requests that were
/// answered, of which there must be none, and the number of requests.
async fn probe(kv: Kv, until: Instant) -> (Vec<String>, u64) {
    let mut asked = 0;
    let mut answers = JoinSet::new();
    while Instant::now() + PROBE_LIMIT < until {
        let (writer, reader) = (kv.clone(), kv.clone());
        let key = format!("probe/{asked}");
        answers.spawn(async move {
            let written = timeout(PROBE_LIMIT, writer.set(key.as_bytes(), "x")).await;
            matches!(written, Ok(Ok(()))).then(|| format!("acknowledged the write of {key}"))
        });
        answers.spawn(async move {
            let read = timeout(PROBE_LIMIT, reader.get(b"load/0")).await;
            matches!(read, Ok(Ok(_))).then(|| "served a read".to_owned())
        });
        asked += 2;
        tokio::time::sleep(PROBE_PERIOD).await;
    }

    (answers.join_all().await.into_iter().flatten().collect(), asked)
}
