//! `benchmark`: it measures, leaves only the user's keys, and writes nothing when space is short.

use std::process::{Child, Command, Stdio};

use proto::v1::{BucketRules, Outcome, Reason, WhenFull};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::common::fake::{Fake, Order, refusal};
use crate::common::{User, cluster, expect, expect_signal, until};

const MIB: u64 = 1 << 20;
/// A key of the user that looks like one of the benchmark's, and must survive the cleanup.
const OWN_KEY: &[u8] = b"_benchmark/mine";

/// Starts a fake cluster of one node, which holds `OWN_KEY` and has `available_bytes` above its low mark.
fn node(available_bytes: u64) -> Fake {
    let node = cluster::leader();
    let mut identity = node.state.identity.lock().unwrap();
    identity.members.truncate(1);
    identity.pending.clear();
    (identity.low_mark_bytes, identity.free_bytes) = (512 * MIB, 512 * MIB + available_bytes);
    drop(identity);
    node.insert(OWN_KEY, b"mine");
    node
}

fn keys(node: &Fake) -> Vec<Vec<u8>> {
    node.state.data.lock().unwrap().keys().cloned().collect()
}

#[test]
fn measures_and_deletes_its_keys() {
    let (user, node) = (User::new("benchmark"), node(512 * MIB));
    let (stdout, _) = expect(user.shell(&node.addr, "rusty-kv benchmark --time 20ms --json"), 0);
    let lines = str::from_utf8(&stdout).unwrap().lines();
    let rows: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();

    let measured: Vec<String> =
        rows.iter().map(|row| format!("{} {}", row["operation"].as_str().unwrap(), row["clients"])).collect();
    assert_eq!(measured, ["write 1", "write 32", "read 1", "read 32", "upload 4", "download 4"]);
    for row in &rows {
        let number = |name: &str| row[name].as_f64().unwrap();
        assert!(number("median_ms") > 0.0 && number("median_ms") <= number("p99_ms"), "{row}");
    }

    node.assert_call_count("upload", rows[4]["requests"].as_u64().unwrap() as usize);
    node.assert_call_count("download", rows[5]["requests"].as_u64().unwrap() as usize);
    assert_eq!(keys(&node), [OWN_KEY]);
}

#[test]
fn writes_nothing_without_known_free_space() {
    let user = User::new("benchmark-space");
    let evicting = node(3_000 * MIB);
    let rules = BucketRules { when_full: WhenFull::DeleteOldest.into(), ..BucketRules::default() };
    evicting.state.objects.lock().unwrap().buckets.insert("cams".into(), rules);
    let degraded = cluster::leader();
    degraded.state.identity.lock().unwrap().free_bytes = 10_000 * MIB;

    for (node, why) in [
        (node(511 * MIB), "pi1 has 511 MiB available"),
        (evicting, "no bucket deletes its oldest files"),
        (degraded, "pi2 does not answer"),
    ] {
        let (_, stderr) = expect(user.shell(&node.addr, "rusty-kv benchmark"), 3);
        assert!(stderr.contains(why), "{stderr}");
        node.assert_calls(&["list_buckets"]);
    }
}

#[test]
fn deletes_its_keys_after_an_error() {
    let (user, node) = (User::new("benchmark-error"), node(512 * MIB));
    // The first four calls succeed: listing the buckets, checking the prefix, and two writes.
    node.order([Order::Obey, Order::Obey, Order::Obey, Order::Obey]);
    node.order([Order::Answer(refusal(Outcome::Rejected, Reason::Permission, ""))]);
    expect(user.shell(&node.addr, "rusty-kv benchmark --time 1m"), 5);
    node.assert_call_count("delete", 2);
    assert_eq!(keys(&node), [OWN_KEY]);
}

#[test]
fn deletes_its_keys_when_interrupted() {
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let (user, node) = (User::new("benchmark-interrupt"), node(512 * MIB));
        let running = start(&user, &node, "--default-signal=HUP", "1m");
        kill_process(Pid::from_child(&running), signal).unwrap();
        let (stdout, stderr) = expect_signal(running.wait_with_output().unwrap(), signal);
        assert!(stdout.is_empty() && !stderr.contains("--prefix"), "{stderr}");
        assert_eq!(keys(&node), [OWN_KEY]);
    }
}

#[test]
fn goes_on_under_nohup() {
    let (user, node) = (User::new("benchmark-nohup"), node(512 * MIB));
    let running = start(&user, &node, "--ignore-signal=HUP", "200ms");
    expect(user.shell(&node.addr, &format!("kill -HUP {}", running.id())), 0);
    expect(running.wait_with_output().unwrap(), 0);
}

/// Starts a benchmark, and returns once it has sent a write. `signals` is the option of `env` that sets how
/// the process handles signals.
fn start(user: &User, node: &Fake, signals: &str, time: &str) -> Child {
    let mut command = Command::new("env");
    command.args([
        signals,
        env!("CARGO_BIN_EXE_rusty-kv"),
        "benchmark",
        "--time",
        time,
        "--addr",
        &node.addr,
    ]);

    let running = user.spawn(command.env("HOME", &user.home).stdin(Stdio::null()));
    until("it writes", || node.calls().len() > 4);
    running
}
