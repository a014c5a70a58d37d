//! Watches: every change in order, once, whichever nodes die meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::watch::{KeyChanged, Watched, What};
use client::{Client, Deleted, Kind, Transacted, Transaction, Written};
use e2e::web::{Program, Running};
use e2e::{Cluster, Discovery, detail, eventually, within};
use proto::v1::keys_client::KeysClient;
use proto::v1::{Reason, WatchRequest};
use rustix::process::Signal;
use tokio::task::JoinSet;
use tonic::transport::Channel;

use super::{KILLS, LIMIT_S, TIMEOUT, python, ready_client, restart_leader, restart_leaders};

const CROWD: usize = 1_000;
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/watch.py");

/// A change: its revision, its key, and whether the key was written (true) or deleted.
type Seen = (u64, Bytes, bool);

fn seen(change: &KeyChanged) -> Seen {
    (change.revision, change.key.clone(), matches!(change.what, What::Put { .. }))
}

/// The results that the writers received.
#[derive(Default)]
struct Results {
    puts: BTreeMap<u64, BTreeSet<Bytes>>,
    deletes: usize,
    unknown: usize,
}

/// Runs writes, deletes and transactions until `stop` is set.
async fn write(client: Client, number: usize, results: Arc<Mutex<Results>>, stop: Arc<AtomicBool>) {
    let key = |slot: usize| Bytes::from(format!("w/{number}/{slot}"));
    for round in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }

        let value = || Bytes::from(format!("{round}"));
        let outcome = match round % 4 {
            0 => {
                let both = Transaction::new().set(&key(0), value()).set(&key(1), value());
                client.transact(&both).await.map(|done| match done {
                    Transacted::Done { revision } => Some((revision, vec![key(0), key(1)])),
                    Transacted::ConditionFalse { .. } => panic!("there is no condition"),
                })
            }
            1 => client.delete(&key(0), None).await.map(|deleted| {
                results.lock().unwrap().deletes += usize::from(deleted == Deleted::Done);
                None
            }),
            slot => client.set(&key(slot), value(), None).await.map(|written| match written {
                Written::Done(meta) => Some((meta.modify_revision, vec![key(slot)])),
                Written::ConditionFalse(_) => panic!("there is no condition"),
            }),
        };

        match outcome {
            Ok(Some((revision, keys))) => {
                results.lock().unwrap().puts.entry(revision).or_default().extend(keys);
            }
            Ok(None) => {}
            Err(error) if error.kind == Kind::Unknown => results.lock().unwrap().unknown += 1,
            Err(error) => panic!("{error}"),
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// All changes that a watch reports until the key `w/end` is written.
async fn watched(client: Client, from: Option<u64>) -> Vec<Seen> {
    let mut watch = client.watch(b"w/", from);
    let mut all: Vec<Seen> = Vec::new();
    loop {
        let changes = match watch.next().await {
            Ok(Watched::Changes(changes)) => changes,
            Ok(Watched::Current) => continue,
            Ok(Watched::TooOld { begin_after }) => panic!("too old; begin after {begin_after}"),
            // All nodes may be busy with an election for longer than the client waits.
            Err(error) if error.kind == Kind::NotExecuted => continue,
            Err(error) => panic!("{error}"),
        };

        if let (Some(last), Some(first)) = (all.last(), changes.first()) {
            assert!(from == Some(0) || last.0 < first.revision, "a revision came in two parts");
        }
        all.extend(changes.iter().map(seen));
        if changes.iter().any(|change| change.key == "w/end") {
            return all;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn changes_arrive_once_and_in_order() {
    let mut cluster = Cluster::of_three("watch-kills").await;
    let client = ready_client(&cluster).await;
    let begin = match client.set(b"w/begin", "1", None).await.unwrap() {
        Written::Done(meta) => meta.modify_revision,
        other => panic!("{other:?}"),
    };

    let mut watchers = Vec::new();
    for node in 0..3 {
        for _ in 0..2 {
            let client = cluster.client_at_node(node, TIMEOUT).await;
            watchers.push(tokio::spawn(watched(client, Some(begin))));
        }
    }

    let (results, stop) = (Arc::new(Mutex::new(Results::default())), Arc::new(AtomicBool::new(false)));
    let mut writers = Vec::new();
    for number in 0..4 {
        writers.push(tokio::spawn(write(
            cluster.client(TIMEOUT).await,
            number,
            results.clone(),
            stop.clone(),
        )));
    }

    restart_leaders(&mut cluster).await;
    let puts = async || results.lock().unwrap().puts.len();
    eventually(LIMIT_S, "enough is written to show something", puts, |puts| *puts > 100).await;

    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        within(LIMIT_S, "the writers end", writer).await.unwrap();
    }
    client.set(b"w/end", "1", None).await.unwrap();
    let mut histories = Vec::new();
    for watcher in watchers {
        histories.push(within(LIMIT_S, "a watcher sees the end", watcher).await.unwrap());
    }

    let history = &histories[0];
    assert!(history.is_sorted_by(|a, b| a.0 <= b.0), "out of order");
    assert_eq!(history.iter().collect::<BTreeSet<_>>().len(), history.len(), "a change was reported twice");
    for (number, other) in histories.iter().enumerate() {
        assert!(other == history, "watcher {number} saw another history");
    }

    let results = results.lock().unwrap();
    let mut puts: BTreeMap<u64, BTreeSet<Bytes>> = BTreeMap::new();
    for (revision, key, _) in history.iter().filter(|(_, _, is_put)| *is_put) {
        puts.entry(*revision).or_default().insert(key.clone());
    }
    for (revision, keys) in &results.puts {
        assert_eq!(puts.get(revision), Some(keys), "revision {revision}");
    }

    let deletes = history.iter().filter(|(_, _, is_put)| !is_put).count();
    println!(
        "{} writes and {deletes} deletes, {KILLS} kills, {} outcomes unknown",
        results.puts.len(),
        results.unknown
    );
    assert!(puts.len() <= results.puts.len() + results.unknown + 1 && deletes >= results.deletes);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn initial_listing_misses_no_change() {
    const KEYS: usize = 4_000;
    const WATCHERS: usize = 12;
    let mut cluster = Cluster::of_three("watch-all").await;
    let client = ready_client(&cluster).await;
    for first in (0..KEYS).step_by(100) {
        let some = (first..first + 100).fold(Transaction::new(), |some, number| {
            some.set(format!("w/{:02}/{number}", number % 97).as_bytes(), "old")
        });
        client.transact(&some).await.unwrap();
    }

    let (results, stop) = (Arc::new(Mutex::new(Results::default())), Arc::new(AtomicBool::new(false)));
    let mut writers = Vec::new();
    for number in [1, 30, 60, 90] {
        writers.push(tokio::spawn(write(
            cluster.client(TIMEOUT).await,
            number,
            results.clone(),
            stop.clone(),
        )));
    }

    let mut watchers = Vec::new();
    for number in 0..WATCHERS {
        let client = cluster.client_at_node(number % 3, TIMEOUT).await;
        watchers.push(tokio::spawn(watched(client, Some(0))));
        tokio::time::sleep(Duration::from_millis(100)).await;
        if number == WATCHERS / 2 {
            restart_leader(&mut cluster).await;
        }
    }

    cluster.settled().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    stop.store(true, Ordering::Relaxed);
    for writer in writers {
        within(LIMIT_S, "the writers end", writer).await.unwrap();
    }
    client.set(b"w/end", "1", None).await.unwrap();

    let mut present = BTreeMap::new();
    let mut listing = client.list(b"w/", b"", None);
    while let Some(page) = listing.next_page().await.unwrap() {
        present.extend(page.into_iter().map(|item| (item.key, item.meta.modify_revision)));
    }

    for watcher in watchers {
        let history = within(LIMIT_S, "a watcher sees the end", watcher).await.unwrap();
        let mut known = BTreeMap::new();
        for (revision, key, is_put) in history {
            let before = known.get(&key).copied().unwrap_or(0);
            assert!(before < revision, "{key:?} was reported twice or out of order: {before}, {revision}");
            if is_put {
                known.insert(key, revision)
            } else {
                known.remove(&key)
            };
        }
        assert!(known == present, "{} keys instead of {}", known.len(), present.len());
    }
    cluster.assert_no_panics();
}

/// Waits until the program's output contains `what`.
async fn prints(program: &Running, what: &str) {
    let printed = async || program.printed().concat();
    eventually(LIMIT_S, &format!("{what:?} is printed"), printed, |text| text.contains(what)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stopped_watch_ends_its_command_and_starts_no_other() {
    let cluster = Cluster::new("watch-stop", 1, Discovery::Alone).formed().await;
    ready_client(&cluster).await;
    for key in ["jobs/1", "jobs/2"] {
        cluster.cli(&["set", key, "new"], 0);
    }
    let user = Program::cli(&cluster, cluster.path());

    // The second command outlasts the time that it gets after SIGTERM.
    for (name, trap) in [("obeys", ""), ("ignores", "trap '' TERM;")] {
        let line = format!("{trap} sleep 100 & echo $! >> {name}; wait");
        let watcher = user.start(&["watch", "jobs/", "--from", "0", "--exec", &line]);
        prints(&watcher, "current\n").await;
        let pids = async || std::fs::read_to_string(cluster.path().join(name)).unwrap_or_default();
        let pid = eventually(LIMIT_S, "the command runs", pids, |pid| pid.ends_with('\n')).await;

        watcher.signal(Signal::TERM);
        let output = watcher.end().assert_success();
        assert!(
            !std::fs::exists(format!("/proc/{}", pid.trim())).unwrap(),
            "the command that {name} runs on"
        );
        assert_eq!(pids().await, pid);
        for line in ["put jobs/1: it was terminated", "did not run for 1 change"] {
            assert!(output.err.contains(line), "{}", output.err);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cli_reconnects_and_runs_commands() {
    let mut cluster = Cluster::new("watch-commands", 1, Discovery::Alone).formed().await;
    ready_client(&cluster).await;
    cluster.cli(&["set", "cams/a", "12"], 0);
    let home = cluster.path().join("watcher");
    std::fs::create_dir(&home).expect("the scratch directory is writable");
    let user = Program::cli(&cluster, &home);

    let line = "echo \"$RUSTY_KV_TYPE:$RUSTY_KV_KEY:$RUSTY_KV_REVISION\" >> commands
                test \"$RUSTY_KV_KEY\" != cams/b";
    let watcher = user.start(&["watch", "cams/", "--from", "0", "--exec", line]);
    prints(&watcher, "put cams/a\ncurrent\n").await;

    cluster.cli(&["set", "other", "1"], 0);
    cluster.cli(&["set", "cams/b", "1"], 0);
    cluster.cli(&["set", "cams/$(touch owned)", "1"], 0);

    cluster.nodes[0].stop(Signal::TERM);
    prints(&watcher, "waiting for the cluster").await;
    cluster.start();
    cluster.settled().await;
    cluster.cli(&["delete", "cams/a"], 0);
    let commands = async || std::fs::read_to_string(home.join("commands")).unwrap_or_default();
    eventually(LIMIT_S, "the last command runs", commands, |text| text.contains("delete:cams/a:")).await;

    watcher.signal(Signal::INT);
    let output = watcher.end();
    assert_eq!(output.status.signal(), Some(Signal::INT.as_raw()), "{output:?}");
    assert_eq!(output.out, "put cams/a\ncurrent\nput cams/b\nput cams/$(touch owned)\ndelete cams/a\n");
    for line in ["the command for put cams/b: exit status: 1", "the cluster is back"] {
        assert!(output.err.contains(line), "{}", output.err);
    }

    let commands = commands().await;
    let commands: Vec<&str> =
        commands.lines().filter_map(|line| line.rsplit_once(':')).map(|line| line.0).collect();
    assert_eq!(commands, ["put:cams/a", "put:cams/b", "put:cams/$(touch owned)", "delete:cams/a"]);
    assert!(!home.join("owned").exists(), "a key was run as a command");

    // The node has restarted, and no longer has the changes from before.
    let late = cluster.cli(&["watch", "--from", "2"], 1);
    let begin = late
        .split("--from ")
        .nth(1)
        .and_then(|rest| rest.split(' ').next())
        .expect("the message names a revision")
        .to_owned();
    let next = user.start(&["-o", "json", "watch", "--from", &begin]);
    prints(&next, "{\"type\":\"delete\",\"key\":\"cams/a\",\"revision\":").await;
    next.signal(Signal::TERM);
    next.end().assert_success();
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn python_example() {
    let mut cluster = Cluster::of_three("watch-python").await;
    let home = cluster.path().join("python");
    std::fs::create_dir_all(&home).unwrap();
    let python = python(&home);
    let client = ready_client(&cluster).await;
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| node.address()).collect();
    let example = python
        .start(&[&[EXAMPLE, "w/"][..], &addresses.iter().map(String::as_str).collect::<Vec<_>>()].concat());

    // The example prints nothing when its watch begins, so write until it reports a change.
    let mut beats = 0;
    while example.printed()[0].is_empty() {
        beats += 1;
        assert!(beats < 300, "it prints nothing");
        client.set(b"w/beat", "1", None).await.unwrap();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    cluster.nodes[0].kill();
    client.set(b"w/while it was away", "1", None).await.unwrap();
    client.delete(b"w/beat", None).await.unwrap();
    prints(&example, "delete w/beat\n").await;

    example.signal(Signal::TERM);
    let output = example.end();
    let lines: Vec<&str> =
        output.out.lines().filter_map(|line| line.split_once(' ')).map(|line| line.1).collect();
    let end = lines.iter().position(|line| *line != "put w/beat").expect("it saw the end");
    assert_eq!(lines[end..], ["put w/while it was away", "delete w/beat"], "{}", output.err);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn slow_watcher_gets_too_old() {
    // More changes than a node keeps for its watches.
    const WRITES: usize = 600;
    let cluster = Cluster::new("watch-slow", 1, Discovery::Alone).formed().await;
    let client = ready_client(&cluster).await;
    let request = WatchRequest::default();
    let mut slow = KeysClient::new(cluster.kv(0).channel()).watch(request).await.unwrap().into_inner();
    let reader = tokio::spawn(watched(cluster.client_at_node(0, TIMEOUT).await, None));
    let mut last = slow.message().await.unwrap().expect("the first message comes at once").complete;
    let begin = last;

    tokio::time::sleep(Duration::from_secs(1)).await;
    for number in 0..WRITES {
        client.set(format!("w/{number}").as_bytes(), vec![7; 64 << 10], None).await.unwrap();
    }
    client.set(b"w/end", "1", None).await.unwrap();
    assert_eq!(within(LIMIT_S, "the other one", reader).await.unwrap().len(), WRITES + 1);

    let end = loop {
        match slow.message().await {
            Ok(message) => last = last.max(message.expect("this is no regular end").complete),
            Err(status) => break detail(&status).expect("the node says why"),
        }
    };
    assert_eq!(end.reason(), Reason::TooOld);
    assert!(end.begin_after > last, "{} after {last}", end.begin_after);

    // The client library asks all nodes, and also reports that the revision is too old.
    let event = client.watch(b"", Some(begin)).next().await.unwrap();
    let Watched::TooOld { begin_after } = event else { panic!("{event:?}") };
    let rest = watched(client.clone(), Some(begin_after)).await;
    assert!((100..WRITES).contains(&rest.len()), "{} changes are left", rest.len());
    cluster.assert_no_panics();
}

/// A node forgets the recent changes when it restarts. The client knows only that node's address.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn resumes_at_another_member_than_the_restarted_one() {
    let mut cluster = Cluster::new("watch-restart", 3, Discovery::Peers).with_slow_timing().formed().await;
    let client = ready_client(&cluster).await;
    let Written::Done(begin) = client.set(b"w/begin", "1", None).await.unwrap() else {
        panic!("there is no condition")
    };
    client.set(b"w/missed", "1", None).await.unwrap();
    client.set(b"w/end", "1", None).await.unwrap();
    cluster.converged().await;

    let follower = cluster.followers(cluster.settled().await)[0];
    cluster.nodes[follower].stop(Signal::TERM);
    cluster.nodes[follower].start();
    cluster.settled().await;

    let watch = watched(cluster.client_at_node(follower, TIMEOUT).await, Some(begin.modify_revision));
    let changes = within(LIMIT_S, "the watch catches up", watch).await;
    assert_eq!(Vec::from_iter(changes.into_iter().map(|(_, key, _)| key)), ["w/missed", "w/end"]);
}

/// Opens `CROWD` watches at one node, and keeps reading them all. Watch `n` has the prefix `prefix(n)`.
async fn crowd(cluster: &Cluster, node: usize, prefix: impl Fn(usize) -> String) -> JoinSet<()> {
    let mut crowd = JoinSet::new();
    // A connection has at most 256 streams.
    let connections: Vec<Channel> = (0..CROWD.div_ceil(200)).map(|_| cluster.kv(node).channel()).collect();
    for number in 0..CROWD {
        let request = WatchRequest { prefix: prefix(number).into(), ..Default::default() };
        let mut keys = KeysClient::new(connections[number / 200].clone());
        let mut stream = keys.watch(request).await.expect("the watch is within the limit").into_inner();
        assert!(stream.message().await.expect("it begins").is_some(), "the first message comes at once");
        crowd.spawn(async move { while let Ok(Some(_)) = stream.message().await {} });
    }
    crowd
}

/// Measures the median and the 90th percentile of the time that a write takes.
async fn time_of_a_write(client: &Client) -> [Duration; 2] {
    const WRITES: usize = 400;
    let mut times = Vec::with_capacity(WRITES);
    for number in 0..WRITES {
        let begun = Instant::now();
        client.set(format!("busy/{}", number % 10).as_bytes(), "1", None).await.unwrap();
        times.push(begun.elapsed());
    }
    times.sort_unstable();
    [times[WRITES / 2], times[WRITES * 9 / 10]]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn idle_watchers_do_not_slow_writes() {
    let cluster = Cluster::of_three("watch-crowd").await;
    let client = ready_client(&cluster).await;
    let leader = cluster.settled().await;

    time_of_a_write(&client).await;
    let alone = time_of_a_write(&client).await;
    println!("a write without watchers: {alone:?}");

    let others = crowd(&cluster, leader, |number| format!("idle/{number}/")).await;
    let beside = time_of_a_write(&client).await;
    println!("with {CROWD} at the leader that watch other keys: {beside:?}");
    drop(others);
    tokio::time::sleep(Duration::from_secs(1)).await;

    let same = crowd(&cluster, leader, |_| "busy/".into()).await;
    println!("with {CROWD} at the leader that watch these keys: {:?}", time_of_a_write(&client).await);
    drop(same);

    // The bound is generous, because other programs run on this machine too.
    assert!(beside[0] < 2 * alone[0] + Duration::from_millis(2), "{beside:?} instead of {alone:?}");
    cluster.assert_no_panics();
}
