//! The installed Python module. Most assertions are in `clients/python_module.py`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use e2e::web::Program;
use e2e::{Cluster, Discovery, eventually, fetched, token_in};

use crate::keys::ready_client;

const TESTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/python_module.py");
const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/worker.py");
const EXAMPLE_LINES_MAX: usize = 25;
const JOBS: usize = 40;

fn python(home: &Path) -> Program {
    Program::at(fetched("python/venv/bin/python", "python"), home)
}

fn python_with_nodes(cluster: &Cluster) -> Program {
    python(cluster.path()).with("RUSTY_KV_ADDR", &cluster.addresses())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn calls() {
    let cluster = Cluster::new("python-calls", 1, Discovery::Mdns).serving_http().closed().await;
    let token =
        |options: &[&str]| token_in(&cluster.cli(&[&["token", "new", "--client"], options].concat(), 0));

    // The cluster's own home has an administrator's login.
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    python(&home)
        .with("RUSTY_KV_ADDR", &cluster.addresses())
        .with("HTTP", &cluster.nodes[0].http_address())
        .with("TOKEN", &token(&["--uses", "1"]))
        .with("READ_TOKEN", &token(&["--role", "read", "--prefix", "shared/"]))
        .run_ok(&[TESTS, "Calls"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn writes_and_the_example_outlive_the_leader() {
    let example = fs::read_to_string(EXAMPLE).unwrap();
    assert!(example.lines().count() <= EXAMPLE_LINES_MAX);

    // Without addresses, the programs use the stored login, and find the nodes by themselves.
    let mut cluster = Cluster::closed_of_three("python-leader").await;
    let client = ready_client(&cluster).await;
    let python = python(cluster.path());
    let writer = python.start(&[TESTS, "DyingLeaders"]);
    let workers = [python.start(&[EXAMPLE]), python.start(&[EXAMPLE])];
    eventually(60, "the writes begin", async || cluster.path().join("begun").exists(), |has| *has).await;

    client.set(b"config/period", "0.2", None).await.unwrap();
    let leader = cluster.settled().await;
    for job in 0..JOBS {
        client.set(format!("jobs/{job:02}").as_bytes(), job.to_string(), None).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        if job == JOBS / 2 {
            cluster.nodes[leader].kill();
        }
    }

    let done = async || {
        let printed = workers.each_ref().map(|worker| worker.printed());
        let mut jobs: Vec<usize> =
            printed.iter().flat_map(|[out, _]| out.lines()).map(|job| job.parse().unwrap()).collect();
        jobs.sort_unstable();
        (jobs, printed.map(|[_, errors]| errors))
    };
    let (jobs, _) = eventually(90, "all jobs are done", done, |(jobs, _)| jobs.len() >= JOBS).await;
    assert_eq!(jobs, Vec::from_iter(0..JOBS));
    fs::write(cluster.path().join("over"), "").unwrap();
    writer.end().assert_success();

    let readings = async || client.list(b"sensors/", b"", None).next_page().await.unwrap().is_some();
    eventually(60, "there is a reading", readings, |has| *has).await;
    drop(workers);
    eventually(60, "the reading has expired", readings, |has| !has).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn outcomes_and_a_lost_lock() {
    let cluster = Cluster::new("python-frozen", 1, Discovery::Alone).formed().await;
    ready_client(&cluster).await;
    python_with_nodes(&cluster)
        .with("NODE_PID", &cluster.nodes[0].pid().to_string())
        .run_ok(&[TESTS, "FrozenNode"]);
}

#[test]
#[ignore = "end-to-end"]
fn stubs_match_the_module() {
    let home = e2e::Scratch::new("python-stubs");
    python(home.path()).run_ok(&["-m", "mypy.stubtest", "rusty_kv._native"]);
}
