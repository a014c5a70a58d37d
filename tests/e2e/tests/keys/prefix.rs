//! `get --prefix` beside a writer, and what `stat` and `watch` show of a value.

use std::io::Read as _;
use std::process::Stdio;

use client::Transaction;
use e2e::web::Program;
use e2e::{Cluster, Discovery, Noise, client_command, eventually};

use super::{LIMIT_S, ready_client};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_prefix_never_shows_half_a_transaction() {
    let cluster = Cluster::new("prefix", 1, Discovery::Alone).formed().await;
    let client = ready_client(&cluster).await;
    // These fill many pages between the keys that change.
    for number in 0..20 {
        client.set(format!("db/m{number}").as_bytes(), "x".repeat(40_000), None).await.unwrap();
    }

    let writer = client.clone();
    let writing = tokio::spawn(async move {
        for turn in 0..u64::MAX {
            let (old, new) = if turn % 2 == 0 { (b"db/b", b"db/y") } else { (b"db/y", b"db/b") };
            let both = Transaction::new().set(b"db/a", turn.to_string()).set(b"db/z", turn.to_string());
            writer.transact(&both.delete(old).set(new, "moved")).await.unwrap();
        }
    });
    eventually(LIMIT_S, "the writer has begun", async || client.get(b"db/z").await.unwrap(), Option::is_some)
        .await;

    for _ in 0..30 {
        let printed = cluster.cli(&["get", "db/", "--prefix"], 0);
        let lines = Vec::from_iter(printed.lines());
        assert_eq!((lines.len(), lines.last()), (46, Some(&lines[1])));
    }
    writing.abort();

    // The full pipe holds the command back until the large value is replaced.
    Noise::new(1, 100_000).store(&client, "db/zz").await;
    let mut command =
        client_command(cluster.path(), &["--addr", &cluster.addresses(), "get", "db/", "--prefix"]);
    let mut reader = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    reader.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    client.set(b"db/zz", "new", None).await.unwrap();
    let output = reader.wait_with_output().unwrap();
    assert!(output.status.success() && output.stdout.ends_with(b"db/zz\nnew\n"));
    assert!(String::from_utf8_lossy(&output.stderr).contains("db/zz has changed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stat_shows_the_expiry_and_watch_the_value() {
    let cluster = Cluster::new("shown", 1, Discovery::Alone).formed().await;
    ready_client(&cluster).await;

    cluster.cli(&["set", "code", "4711", "--ttl", "10h"], 0);
    assert!(cluster.cli(&["stat", "code"], 0).lines().last().unwrap().starts_with("expires:  in "));
    assert!(!cluster.cli(&["stat", "first"], 0).contains("expires"));

    let watch = Program::cli(&cluster, cluster.path()).start(&["watch", "code", "--from", "0", "--values"]);
    let printed = async || watch.printed().concat();
    eventually(LIMIT_S, "the value is printed", printed, |text| text.contains("put code\n4711\ncurrent"))
        .await;

    // The command must refuse this sparse file by its size, because reading it would take hours.
    let huge = cluster.path().join("huge");
    std::fs::File::create(&huge).unwrap().set_len(1 << 40).unwrap();
    cluster.cli(&["set", "code", "--file", huge.to_str().unwrap(), "--ttl", "1h"], 5);
}
