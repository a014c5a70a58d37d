//! Commands that run on one machine at a time.
//!
//! Each command appends the fencing number of its lock to one file, again and again. The numbers never
//! decrease unless two commands run at the same time.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use e2e::web::{Finished, Program, Running};
use e2e::{Cluster, Discovery, binary, eventually, on_lan, token_in, within};
use rustix::process::{Pid, Signal, test_kill_process};
use tokio::task::{JoinSet, spawn_blocking};

use super::python;

const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/lock.py");
/// Writes for half a second.
const SECTION: &str = "for i in 1 2 3 4 5 6 7 8 9 10; do echo $RUSTY_KV_FENCE >> sections; sleep 0.05; done";
/// Writes until it is ended.
const ENDLESS: &str = "while :; do echo $RUSTY_KV_FENCE >> sections; sleep 0.05; done";
const LEASE: Duration = Duration::from_secs(5);
const MACHINES: usize = 4;
/// How long the leader is frozen: longer than a lease.
const FROZEN: Duration = Duration::from_secs(7);

/// The command line on machines that know all nodes. All have the same home.
fn machine(cluster: &Cluster) -> Program {
    Program::cli(cluster, cluster.path())
}

async fn alone(test: &str) -> Cluster {
    Cluster::new(test, 1, Discovery::Alone).formed().await
}

/// Returns the distinct fencing numbers in the order in which they were written. Panics if two commands ran
/// at the same time.
fn fences(home: &Path) -> Vec<u64> {
    let text = fs::read_to_string(home.join("sections")).unwrap_or_default();
    // The last line may be half written.
    let complete = &text[..text.rfind('\n').unwrap_or(0)];
    let mut fences: Vec<u64> = complete.lines().map(|line| line.parse().expect("a number")).collect();
    assert!(fences.is_sorted(), "two commands ran at the same time: {fences:?}");
    fences.dedup();
    fences
}

/// Waits until `count` commands have begun.
async fn begun(cluster: &Cluster, count: usize) {
    let taken = async || fences(cluster.path()).len();
    eventually(30, "commands run", taken, |taken| *taken >= count).await;
}

async fn end_of(running: Running) -> Finished {
    within(60, "the program ends", spawn_blocking(|| running.end())).await.expect("it was waited for")
}

/// Machines that take the same lock again and again.
struct Crowd {
    is_over: Arc<AtomicBool>,
    machines: JoinSet<()>,
}

impl Crowd {
    fn start(cluster: &Cluster) -> Crowd {
        let (is_over, mut machines) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for _ in 0..MACHINES {
            let (machine, is_over) = (machine(cluster), is_over.clone());
            machines.spawn_blocking(move || {
                while !is_over.load(Ordering::Relaxed) {
                    let args =
                        ["--timeout", "60s", "lock", "shared", "--ttl", "5s", "--", "sh", "-c", SECTION];
                    let output = machine.run(&args);
                    // A leader that is away for longer than the lease may cost the lock.
                    assert!(matches!(output.status.code(), Some(0 | 124)), "{output:?}");
                }
            });
        }
        Crowd { is_over, machines }
    }

    async fn end(mut self) {
        self.is_over.store(true, Ordering::Relaxed);
        while let Some(ended) = self.machines.join_next().await {
            ended.expect("every command ended well");
        }
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

async fn wait_for_progress(cluster: &Cluster) {
    begun(cluster, fences(cluster.path()).len() + 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn mutual_exclusion_under_failover() {
    let mut cluster = Cluster::of_three("locks").await;
    let crowd = Crowd::start(&cluster);

    for _ in 0..2 {
        wait_for_progress(&cluster).await;
        let leader = cluster.settled().await;
        cluster.nodes[leader].kill();
        wait_for_progress(&cluster).await;
        cluster.nodes[leader].start();

        let leader = cluster.settled().await;
        cluster.nodes[leader].signal(Signal::STOP);
        tokio::time::sleep(FROZEN).await;
        cluster.nodes[leader].signal(Signal::CONT);
    }

    wait_for_progress(&cluster).await;
    within(60, "all machines are done", crowd.end()).await;
    println!("{} commands ran", fences(cluster.path()).len());
    cluster.converged().await;
    cluster.assert_no_panics();
}

#[test]
#[ignore = "end-to-end"]
fn partitioned_holder_stops_first() {
    on_lan(5, async |lan| {
        let mut cluster = Cluster::open_on_lan("locks-lan", &lan.boards[..3]);
        cluster.start();
        cluster.settled().await;
        let lock = |board: usize, script: &str| {
            let args = ["lock", "shared", "--ttl", "8s", "--", "sh", "-c", script];
            lan.boards[board].network.run(|| machine(&cluster).start(&args))
        };

        // The first command ignores SIGTERM.
        let first = lock(3, &format!("trap '' TERM; {ENDLESS}"));
        begun(&cluster, 1).await;
        let second = lock(4, SECTION);

        for node in 0..3 {
            lan.cut(3, node);
            lan.cut(node, 3);
        }
        let start = Instant::now();

        let first = end_of(first).await;
        assert_eq!(first.status.code(), Some(124), "{first:?}");
        assert_eq!(fences(cluster.path()).len(), 1, "nobody else has begun");
        println!("ended after {:?}", start.elapsed());

        end_of(second).await.assert_success();
        println!("the other one was done after {:?}", start.elapsed());
        assert_eq!(fences(cluster.path()).len(), 2);
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn killed_holder_loses_lease() {
    let cluster = alone("locks-killed").await;
    let sleeper = "echo $$ > pid; echo $RUSTY_KV_FENCE >> sections; exec sleep 1000";
    let holder = machine(&cluster).start(&["lock", "shared", "--ttl", "5s", "--", "sh", "-c", sleeper]);
    begun(&cluster, 1).await;

    holder.signal(Signal::KILL);
    let killed = Instant::now();
    end_of(holder).await;
    let command = fs::read_to_string(cluster.path().join("pid")).expect("the command has written it");
    let command = Pid::from_raw(command.trim().parse().expect("a number")).expect("a process");
    let is_gone = async || test_kill_process(command).is_err();
    eventually(5, "its command ends with it", is_gone, |gone| *gone).await;

    end_of(machine(&cluster).start(&["lock", "shared", "--", "sh", "-c", SECTION])).await.assert_success();
    // The last renewal was up to a sixth of the lease before the kill.
    assert!(killed.elapsed() > LEASE * 4 / 5, "{:?}", killed.elapsed());
    println!("free and used again after {:?}", killed.elapsed());
    assert_eq!(fences(cluster.path()).len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn signals_and_exit_codes() {
    let cluster = alone("locks-codes").await;
    let machine = machine(&cluster);
    let output = machine.run(&["lock", "a", "--", "sh", "-c", "echo out; echo err >&2; exit 7"]);
    assert_eq!((output.status.code(), &output.out[..], &output.err[..]), (Some(7), "out\n", "err\n"));
    let killed = machine.run(&["lock", "a", "--", "sh", "-c", "kill -9 $$"]);
    assert_eq!(killed.status.code(), Some(128 + 9));
    let missing = machine.run(&["lock", "a", "--", "./missing"]);
    assert_eq!(missing.status.code(), Some(125), "{missing:?}");

    let holder = machine.start(&["lock", "a", "--", "sh", "-c", &format!("trap 'exit 9' TERM; {ENDLESS}")]);
    begun(&cluster, 1).await;
    let late = machine.run(&["--timeout", "1s", "lock", "a", "--", "true"]);
    assert_eq!(late.status.code(), Some(125), "{late:?}");
    late.assert_failure("a is held by");
    holder.signal(Signal::TERM);
    assert_eq!(end_of(holder).await.status.code(), Some(9));
    machine.run(&["--timeout", "1s", "lock", "a", "--", "true"]).assert_success();
}

/// Starts a job whose child runs `child` and then waits for the file `go`. Returns once that child runs.
async fn job_with_child(cluster: &Cluster, verb: &str, child: &str, job: &str) -> (Running, String) {
    let home = cluster.path();
    let script = format!("{child}\necho $$ > pid\nuntil [ -e go ] || [ ! -e child ]; do sleep 0.05; done");
    fs::write(home.join("child"), script).unwrap();
    for stale in ["pid", "go"] {
        let _absent = fs::remove_file(home.join(stale));
    }
    let running = machine(cluster).start(&[verb, "job", "--ttl", "5s", "--", "sh", "-c", job]);
    let pid = async || fs::read_to_string(home.join("pid")).unwrap_or_default();
    (running, eventually(30, "the child runs", pid, |pid| pid.ends_with('\n')).await.trim().into())
}

/// Takes the lock, and returns whether the process `pid` was still running at that moment.
fn next_holder_meets(cluster: &Cluster, pid: &str) -> bool {
    let look = format!("grep -qs '^State:.[^Z]' /proc/{pid}/status");
    let output = machine(cluster).run(&["--timeout", "60s", "lock", "job", "--", "sh", "-c", &look]);
    assert!(matches!(output.status.code(), Some(0..=2)), "{output:?}");
    output.status.success()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn children_exit_before_next_holder() {
    let cluster = alone("locks-children").await;
    for (verb, job, signal) in [
        ("lock", "sh child; true", Signal::TERM),
        ("lock", "setsid sh child & wait", Signal::TERM),
        ("lock", "sh child & exit", Signal::TERM),
        ("lock", "sh child; true", Signal::KILL),
        ("lock", "(sh child &); sleep 1000", Signal::KILL),
        ("elect", "sh child; true", Signal::TERM),
    ] {
        let (holder, pid) = job_with_child(&cluster, verb, "", job).await;
        holder.signal(signal);
        assert!(!next_holder_meets(&cluster, &pid), "{verb} {job} {signal:?}");
        end_of(holder).await;
    }

    // The leftover children of a crashed service do not keep the lock from passing on.
    let crash = "[ -e pid ] && exit; sh child & until [ -e pid ]; do sleep 0.05; done";
    let (holder, pid) = job_with_child(&cluster, "elect", "trap '' TERM", crash).await;
    assert!(!next_holder_meets(&cluster, &pid));
    holder.signal(Signal::TERM);
    end_of(holder).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ctrl_c_is_fatal_after_the_lock_is_released() {
    let cluster = alone("locks-interrupt").await;
    // A test that was started in the background would hand down an ignored SIGINT.
    let client = binary("client");
    let address = cluster.addresses();
    let start = |verb, job| {
        let lock =
            ["--default-signal=INT", client.to_str().unwrap(), "--addr", &address, verb, "job", "--ttl"];
        Program::at("/usr/bin/env", cluster.path())
            .start(&[&lock[..], &["10m", "--", "sh", "-c", job]].concat())
    };
    let interrupt = async |running: Running, text: &str| {
        eventually(30, text, async || running.printed().concat(), |printed| printed.contains(text)).await;
        running.signal(Signal::INT);
        end_of(running).await.status
    };

    for verb in ["lock", "elect"] {
        let holder = start(verb, "echo begun; exec sleep 100");
        eventually(30, "it runs", async || holder.printed().concat(), |text| text.contains("begun")).await;
        let statuses =
            [interrupt(start(verb, "true"), "waiting for it").await, interrupt(holder, "begun").await];
        assert_eq!(statuses.map(|status| status.signal()), [Some(Signal::INT.as_raw()); 2], "{verb}");
    }

    let handler = start("lock", "trap 'exit 3' INT; echo begun; while sleep 0.05; do :; done");
    assert_eq!(interrupt(handler, "begun").await.code(), Some(3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn waits_for_children_not_daemons() {
    let cluster = alone("locks-leftovers").await;
    let go = || fs::write(cluster.path().join("go"), "").unwrap();
    for (job, signal, code) in [("sh child & exit 3", None, 3), ("sh child; true", Some(Signal::TERM), 143)] {
        let (holder, _) = job_with_child(&cluster, "lock", "trap '' TERM", job).await;
        signal.into_iter().for_each(|signal| holder.signal(signal));
        let stderr = async || holder.printed().concat();
        eventually(30, "it says why it waits", stderr, |text| text.contains("job stays locked")).await;
        machine(&cluster)
            .run(&["--timeout", "1s", "lock", "job", "--", "true"])
            .assert_failure("job is held by");
        go();
        assert_eq!(end_of(holder).await.status.code(), Some(code));
    }

    let (holder, pid) = job_with_child(&cluster, "lock", "", "setsid sh child >/dev/null 2>&1 &").await;
    end_of(holder).await.assert_success();
    assert!(next_holder_meets(&cluster, &pid));
    go();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn elected_service_fails_over() {
    let cluster = alone("locks-elect").await;
    let elect = |script| machine(&cluster).start(&["elect", "service", "--", "sh", "-c", script]);

    let first = elect(ENDLESS);
    begun(&cluster, 1).await;
    let second = elect(SECTION);
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(fences(cluster.path()).len(), 1, "one of them waits");

    first.signal(Signal::TERM);
    end_of(first).await.assert_success();
    // The second command ends by itself, and is started again.
    begun(&cluster, 3).await;
    second.signal(Signal::TERM);
    end_of(second).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn python_example() {
    let cluster = Cluster::new("locks-python", 3, Discovery::Peers);
    let python = python(cluster.path());
    let mut cluster = cluster.formed().await;

    let script = "for i in $(seq 150); do echo $RUSTY_KV_FENCE >> sections; sleep 0.1; done; exit 3";
    let example = python.start(&[EXAMPLE, &cluster.addresses(), "shared", "sh", "-c", script]);
    begun(&cluster, 1).await;
    let late = machine(&cluster).run(&["--timeout", "1s", "lock", "shared", "--", "true"]);
    assert_eq!(late.status.code(), Some(125), "{late:?}");

    let leader = cluster.settled().await;
    cluster.nodes[leader].kill();
    let next = machine(&cluster).start(&["lock", "shared", "--", "sh", "-c", SECTION]);
    let example = end_of(example).await;
    assert_eq!(example.status.code(), Some(3), "{example:?}");
    end_of(next).await.assert_success();
    assert_eq!(fences(cluster.path()).len(), 2);

    let script = format!("trap 'exit 9' TERM; {script}");
    let example = python.start(&[EXAMPLE, &cluster.addresses(), "shared", "sh", "-c", &script]);
    begun(&cluster, 3).await;
    example.signal(rustix::process::Signal::TERM);
    assert_eq!(end_of(example).await.status.code(), Some(9));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn login_prefix_is_enforced() {
    let cluster = Cluster::new("locks-closed", 1, Discovery::Mdns).closed().await;
    let home = cluster.path().join("camera");
    fs::create_dir(&home).expect("the scratch directory is writable");
    let camera = Program::at(binary("client"), &home);

    for (role, code) in [("read", 125), ("write", 0)] {
        let new = ["token", "new", "--client", "--role", role, "--prefix", "cams/"];
        let token = token_in(&cluster.cli(&new, 0));
        camera.run(&["login", &token]).assert_success();
        let output = camera.run(&["lock", "cams/front", "--", "true"]);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let other = camera.run(&["lock", "gate", "--", "true"]);
        assert_eq!(other.status.code(), Some(125), "{other:?}");
    }
}
