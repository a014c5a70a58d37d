//! Measures how long clients wait when a board loses power. Unlike a killed node, such a board resets no
//! connection. A client's *gap* is the longest time between two of its acknowledged writes.
//!
//! Each round has a new closed cluster of three nodes on a simulated LAN, with the packaged timing. `powertest
//! run` knows all nodes, and its ledger is verified once the board is back. Two HTTP clients PUT to a follower
//! that survives, and retry failures. A gap includes the client's pause between its writes.

use std::time::{Duration, Instant};

use e2e::web::{Endpoint, Program};
use e2e::{Cluster, Lan, Noise, on_lan, within};
use rustix::process::Signal;
use serde_json::Value;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::report::Table;

const CLIENTS: [&str; 3] = ["powertest run", "PUT of 100 B", "PUT of 300 KB"];
const BEFORE_CUT: Duration = Duration::from_secs(2);
/// Longer than a client takes to give up a silent connection.
const AFTER_CUT: Duration = Duration::from_secs(8);
const LIMIT_S: u64 = 30;

#[derive(Clone, Copy)]
enum Victim {
    Leader,
    Follower,
}

/// Cuts the power of a leader and of a follower `rounds` times each, at least once, and prints the gaps.
pub async fn pulled_plug(rounds: u64) {
    let mut table = Table::new("longest", "median");
    for (role, victim) in [("leader", Victim::Leader), ("follower", Victim::Follower)] {
        let mut results = Vec::new();
        for _ in 0..rounds {
            let round = spawn_blocking(move || on_lan(3, async |lan| measure(&lan, victim).await));
            results.push(round.await.expect("the cluster survives the cut"));
        }

        for (index, client) in CLIENTS.iter().enumerate() {
            let mut gaps = Vec::from_iter(results.iter().map(|gaps| gaps[index].as_secs_f64()));
            gaps.sort_by(f64::total_cmp);
            table.add(
                format!("{role} loses power: {client}, s"),
                gaps[gaps.len() - 1],
                Some(gaps[gaps.len() / 2]),
            );
        }
    }
    table.print();
}

/// Cuts the power of one board of a new cluster, and returns the gap of each of `CLIENTS`.
async fn measure(lan: &Lan, victim: Victim) -> [Duration; 3] {
    let mut cluster = Cluster::on_lan("bench-plug", &lan.boards);
    cluster.close(3).await;
    cluster.bucket("plug").await;
    let key = cluster.access_key("camera", &["--allow-http"]).await;

    let leader = cluster.settled().await;
    let followers = cluster.followers(leader);
    let survivor = cluster.endpoints(&key).swap_remove(followers[0]);
    let victim = match victim {
        Victim::Leader => leader,
        Victim::Follower => followers[1],
    };

    let cli = Program::cli(&cluster, cluster.path());
    let powertest =
        cli.start(&["powertest", "run", "--ledger=ledger", "--rate=10", "--here-anyway", "--json"]);
    let cut_power = async {
        sleep(BEFORE_CUT).await;
        lan.boards[victim].conditions().unplugged = true;
        cluster.nodes[victim].kill();
    };
    let ((), small_gap, large_gap) = tokio::join!(
        cut_power,
        within(LIMIT_S, CLIENTS[1], put_gap(&survivor, 100, Duration::from_millis(50))),
        within(LIMIT_S, CLIENTS[2], put_gap(&survivor, 300_000, Duration::from_millis(200))),
    );

    powertest.signal(Signal::INT);
    let report: Value = serde_json::from_str(&powertest.end().out).expect("powertest prints JSON");
    let gap_ms = report["longest_gap_ms"].as_u64().expect("powertest reports its gap");

    lan.boards[victim].conditions().unplugged = false;
    cluster.nodes[victim].start();
    cluster.converged().await;
    cli.run_ok(&["powertest", "verify", "ledger"]);
    [Duration::from_millis(gap_ms), small_gap, large_gap]
}

/// Uploads files until one is acknowledged `AFTER_CUT` after the cut. Returns the gap, which includes a pause.
async fn put_gap(endpoint: &Endpoint, bytes: u64, pause: Duration) -> Duration {
    let mut acknowledged_at = Instant::now();
    let end = acknowledged_at + BEFORE_CUT + AFTER_CUT;
    let mut gap = Duration::ZERO;
    let mut number = 0;

    while acknowledged_at < end {
        number += 1;
        let file = Noise::new(number, bytes).into_bytes();
        let response = endpoint.put(&format!("plug/{bytes}/{number}"), file).await;
        if response.is_ok_and(|response| response.status == 200) {
            gap = gap.max(acknowledged_at.elapsed());
            acknowledged_at = Instant::now();
        }
        sleep(pause).await;
    }
    gap
}
