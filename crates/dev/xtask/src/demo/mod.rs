//! `cargo xtask demo`: three nodes find each other, store a photograph, lose their leader, and return the
//! photograph.
//!
//! Everything happens on loopback and in a temporary directory, which is removed at the end, also after
//! Ctrl+C. The demo fails if any step does not do what the printed text says.

mod camera;
mod keep;

use std::fs;
use std::io::Read;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::nodes::{self, DemoCluster, name};
use crate::packages;
use crate::workspace::{self, Profile};

const PHOTO: &str = "tests/photo/astronaut.png";
const KEY: &str = "photos/astronaut";
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How long the demo waits for a new leader. This is enough for a small board; a desktop needs a hundredth.
const FAILOVER_LIMIT: Duration = Duration::from_secs(30);
const LOG_TAIL_LINES: usize = 15;
const MULTICAST_BLOCKED: &str = "the nodes run, but do not find each other, so multicast is probably blocked on this \
    machine. Allow UDP port 5353 to 224.0.0.251 on the interface lo in your firewall, VPN or sandbox. The example with \
    --peers in docs/installing.md needs no multicast.";

pub fn run(keep: bool) -> Result<(), String> {
    packages::install_missing(packages::BUILD)?;
    Profile::Dev.build(&["server", "client"])?;

    let mut nodes = DemoCluster::start()?;
    let result = scenario(&mut nodes).and_then(|()| if keep { keep::run(&mut nodes) } else { Ok(()) });
    result.inspect_err(|_| eprintln!("{}", nodes.log_tails(LOG_TAIL_LINES)))
}

/// Runs and narrates the four steps of the demo. The killed leader stays down.
fn scenario(nodes: &mut DemoCluster) -> Result<(), String> {
    let photo_path = workspace::root().join(PHOTO);
    let photo = fs::read(&photo_path).map_err(|error| format!("{}: {error}", photo_path.display()))?;

    println!("\n1. Three nodes start. Without a list of peers, they find each other by mDNS on loopback.");
    for index in nodes.running() {
        println!("   {} on port {}", name(index), nodes.port(index));
    }
    let formation = wait_until_formed(nodes)?;
    let (leader, term) = wait_for_leader(nodes)?;
    println!("   one cluster after {:.1} s; {} leads in term {term}", formation.as_secs_f64(), name(leader));

    println!("\n2. A photograph of {} bytes is uploaded; each node keeps a copy.", photo.len());
    let mut upload = nodes.client(&nodes.running());
    // The client shows the progress itself, and only on a terminal.
    upload.args(["upload", KEY]).arg(&photo_path).stdout(Stdio::inherit()).stderr(Stdio::inherit());
    nodes::check_output("upload", upload.output())?;

    println!("\n3. The leader, {}, is killed with SIGKILL.", name(leader));
    let killed_at = Instant::now();
    nodes.kill(leader)?;

    let survivors = nodes.running();
    let mut write = nodes.client(&survivors);
    write.args([
        "--timeout",
        &format!("{}s", FAILOVER_LIMIT.as_secs()),
        "set",
        "written-after-the-kill",
        "yes",
    ]);
    write.stdout(Stdio::null()).stderr(Stdio::piped());
    let write = write.spawn().map_err(|error| format!("client: {error}"))?;

    let failover = watch_election(nodes, killed_at, write)?;
    let (new_leader, new_term) = wait_for_leader(nodes)?;
    if new_leader == leader || new_term <= term {
        return Err(format!("nobody was elected: {} leads in term {new_term}", name(new_leader)));
    }

    let follower = survivors.into_iter().find(|index| *index != new_leader).expect("two survived");
    println!("\n4. The photograph is downloaded from {}, a follower.", name(follower));
    let restored_path = nodes.dir().join("restored.png");
    let mut download = nodes.client(&[follower]);
    download.args(["download", KEY]).arg(&restored_path).stdout(Stdio::inherit()).stderr(Stdio::inherit());
    nodes::check_output("download", download.output())?;

    let restored =
        fs::read(&restored_path).map_err(|error| format!("{}: {error}", restored_path.display()))?;
    if restored != photo {
        return Err("the downloaded photograph differs from the uploaded one".into());
    }
    println!("   {} bytes, identical to the original", restored.len());
    nodes.check_alive()?;

    println!(
        "\n{} was lost and {} took over in term {new_term}. From the kill to the next acknowledged write: {} \
         ms. Nothing else was lost.",
        name(leader),
        name(new_leader),
        failover.as_millis()
    );
    Ok(())
}

/// Waits until the running nodes form a healthy cluster, and returns how long that took.
fn wait_until_formed(nodes: &mut DemoCluster) -> Result<Duration, String> {
    let start = Instant::now();
    let mut wait = nodes.client(&nodes.running());
    let output = wait.args(["wait", "--healthy", "--timeout", "30s"]).output();
    nodes.check_alive()?;

    if let Err(message) = nodes::check_output("waiting for the cluster", output) {
        // While a node waits for its peers, it logs "sees N of 3 nodes".
        let logs = nodes.log_tails(usize::MAX);
        let is_each_alone = logs.matches("sees 1 of").count() >= nodes::COUNT && !logs.contains("sees 2 of");
        return Err(if is_each_alone { MULTICAST_BLOCKED.into() } else { message });
    }
    Ok(start.elapsed())
}

/// Waits until all running nodes follow the same leader. Returns the leader's index and term.
fn wait_for_leader(nodes: &mut DemoCluster) -> Result<(usize, u64), String> {
    let deadline = Instant::now() + FAILOVER_LIMIT;
    loop {
        let view = nodes.view();
        if let Some(leader_and_term) = view.as_ref().and_then(|view| view.settled_leader(&nodes.running())) {
            return Ok(leader_and_term);
        }

        nodes.check_alive()?;
        if Instant::now() > deadline {
            return Err(format!("the nodes do not agree on a leader: {view:?}"));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Prints what the surviving nodes report until the write is acknowledged. Returns the time from the kill to
/// the acknowledgement.
fn watch_election(nodes: &mut DemoCluster, killed_at: Instant, mut write: Child) -> Result<Duration, String> {
    // A thread waits for the write, so that polling the status does not distort the measured time.
    let write_waiter = thread::spawn(move || {
        let mut message = String::new();
        if let Some(mut stderr) = write.stderr.take() {
            let _ = stderr.read_to_string(&mut message);
        }
        (write.wait(), killed_at.elapsed(), message)
    });

    let mut previous_view = None;
    while !write_waiter.is_finished() {
        let view = nodes.view();
        if view != previous_view
            && let Some(view) = &view
        {
            println!("   {:>5} ms  {view}", killed_at.elapsed().as_millis());
        }
        previous_view = view;
    }

    nodes.check_alive()?;
    let (status, took, message) = write_waiter.join().expect("does not panic");
    match status {
        Ok(status) if status.success() => {
            println!("   {:>5} ms  a new write is acknowledged", took.as_millis());
            Ok(took)
        }
        other => Err(format!("no write was acknowledged: {other:?}; {}", message.trim())),
    }
}
