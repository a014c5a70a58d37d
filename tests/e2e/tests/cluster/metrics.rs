//! Monitoring: metrics that follow events, checks whether a node is alive and ready, and alerts that are
//! raised when they should be.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use client::Source;
use e2e::{Cluster, Discovery, Node, Scratch, eventually, free_ports, output_text, promtool, within};
use proto::v1::MirrorSettings;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const MIB: usize = 1 << 20;
/// The number of connections that are served at a time, and the maximum duration of each.
const CONNECTIONS: usize = 8;
const CONNECTION_S: u64 = 5;
const HEAD_BYTES: usize = 8 << 10;
/// A metric that is absent until the node has seen its disk fill for a while.
const FORECAST: &str = "rusty_kv_disk_full_seconds";

/// A node and its port for metrics.
struct Monitored {
    name: String,
    port: u16,
}

#[derive(Debug)]
struct Response {
    status: u16,
    body: String,
}

impl Response {
    /// The value of one series, which is named as Prometheus writes it.
    fn value(&self, series: &str) -> Option<f64> {
        let value = self.body.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' '))?;
        Some(value.parse().expect("a number"))
    }

    /// Like `value`, but panics if the series is missing.
    #[track_caller]
    fn has(&self, series: &str) -> f64 {
        self.value(series).unwrap_or_else(|| panic!("{series} is missing in\n{}", self.body))
    }

    fn families(&self) -> BTreeSet<String> {
        self.body
            .lines()
            .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
            .map(String::from)
            .collect()
    }
}

impl Monitored {
    /// Configures the node to serve metrics on `port`, from its next start on.
    fn new(node: &mut Node, port: u16) -> Monitored {
        node.env.push(("RUSTY_KV_NETWORK_METRICS".into(), format!("127.0.0.1:{port}")));
        Monitored { name: node.name.clone(), port }
    }

    async fn request(&self, request: &str) -> Response {
        self.send(&format!("{request} HTTP/1.1\r\nHost: {}\r\n\r\n", self.name)).await
    }

    async fn send(&self, bytes: &str) -> Response {
        let asking = async {
            let mut socket = TcpStream::connect(("127.0.0.1", self.port)).await?;
            socket.write_all(bytes.as_bytes()).await?;
            let mut text = String::new();
            socket.read_to_string(&mut text).await?;
            Ok::<_, std::io::Error>(text)
        };
        let text =
            within(30, "an answer", asking).await.unwrap_or_else(|error| panic!("{}: {error}", self.name));

        let (head, body) = text.split_once("\r\n\r\n").expect("a head and a body");
        Response { status: head[9..12].parse().expect("a status"), body: body.into() }
    }

    async fn metrics(&self) -> Response {
        let response = self.request("GET /metrics").await;
        assert_eq!(response.status, 200, "{response:?}");
        response
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn metrics_track_events() {
    let mut cluster = Cluster::new("metrics", 3, Discovery::Mdns);
    let name = cluster.name().to_owned();
    let ports = free_ports::<3>();
    let mut monitored = Vec::new();
    for (node, port) in cluster.nodes.iter_mut().zip(ports) {
        node.args = ["--cluster", &name, "--interface", "lo"].map(String::from).into();
        monitored.push(Monitored::new(node, port));
    }
    let leader = cluster.close(3).await;

    for node in &monitored {
        assert_eq!(node.request("GET /livez").await.status, 200);
        eventually(20, "it serves", || node.request("GET /readyz"), |response| response.status == 200).await;
    }

    let before = monitored[leader].metrics().await;
    let client = cluster.client(Duration::from_secs(30)).await;
    client.set(b"small", vec![7; 100], None).await.expect("the cluster serves");
    client
        .put(b"large", Source::Bytes(vec![7; MIB].into()), None, &mut |_, _| {})
        .await
        .expect("the cluster serves");
    client.get(b"small").await.expect("the cluster serves");
    cluster.converged().await;

    let after = monitored[leader].metrics().await;
    for (series, least) in [
        ("rusty_kv_request_duration_seconds_count{request=\"write\"}", 2.0),
        ("rusty_kv_request_duration_seconds_count{request=\"upload\"}", 1.0),
        ("rusty_kv_log_sync_duration_seconds_count", 1.0),
        ("rusty_kv_commit_index", 2.0),
        ("rusty_kv_applied_index", 2.0),
        ("rusty_kv_disk_written_bytes_total{purpose=\"blobs\"}", MIB as f64),
    ] {
        let grown = after.has(series) - before.has(series);
        assert!(grown >= least, "{series} has grown by {grown}");
    }

    let mut reads = 0.0;
    for node in &monitored {
        reads += node.metrics().await.has("rusty_kv_request_duration_seconds_count{request=\"read\"}");
    }
    assert!(reads >= 1.0, "whichever node was asked has counted it");
    assert_eq!(
        (after.has("rusty_kv_is_leader"), after.has("rusty_kv_voters"), after.has("rusty_kv_blobs_missing")),
        (1.0, 3.0, 0.0)
    );

    // Some metrics exist only with a bucket that has rules, with a mirror, and after a backup.
    eventually(
        20,
        "buckets are known",
        async || cluster.command(&["bucket", "create", "cams"]),
        |made| made.status.success(),
    )
    .await;
    cluster.cli(&["bucket", "set", "cams", "--keep", "30d"], 0);
    let mirror = MirrorSettings {
        name: "friend".into(),
        prefix: "cams/".into(),
        remote: "friend:".into(),
        fingerprint: 1,
        alert_after_s: 3_600,
    };
    client.start_mirror(mirror).await.expect("the cluster serves");
    cluster.cli(&["backup", &cluster.path().join("backup").to_string_lossy()], 0);

    let unconditional = |mut families: BTreeSet<String>| {
        families.remove(FORECAST);
        // A healthy cluster has no alerts.
        families.remove("rusty_kv_alert");
        families
    };
    let stable = unconditional(stable_names());
    let all = eventually(
        20,
        "the leader of a closed cluster exports exactly the stable metrics",
        || monitored[leader].metrics(),
        |response| unconditional(response.families()) == stable,
    )
    .await;
    lint(&all.body);

    let successor = &monitored[cluster.followers(leader)[0]];
    let changes = successor.metrics().await.has("rusty_kv_leader_changes_total");
    cluster.nodes[leader].kill();
    let next = cluster.settled().await;
    let changed = |response: &Response| response.value("rusty_kv_leader_changes_total") > Some(changes);
    eventually(20, "the leader change is counted", || successor.metrics(), changed).await;

    cluster.nodes[next].kill();
    let last = (0..3).find(|index| ![leader, next].contains(index)).expect("three less two");
    let alone = &monitored[last];
    let refused = eventually(
        20,
        "it does not serve",
        || alone.request("GET /readyz"),
        |response| response.status == 503,
    )
    .await;
    assert!(refused.body.contains("fewer than a quorum") && refused.body.lines().count() == 1, "{refused:?}");
    assert_eq!(alone.request("GET /livez").await.status, 200, "a restart would not help");
    eventually(
        20,
        "no leader is known",
        || alone.metrics(),
        |response| response.value("rusty_kv_has_leader") == Some(0.0),
    )
    .await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn metrics_listener_limits() {
    let mut cluster = Cluster::new("metrics-limits", 1, Discovery::Mdns);
    let node = Monitored::new(&mut cluster.nodes[0], free_ports::<1>()[0]);
    // The node belongs to no cluster, and reports that.
    cluster.nodes[0].args.truncate(2);
    cluster.start();
    cluster.nodes[0].logged("serving metrics", 60).await;

    assert_eq!(node.metrics().await.has("rusty_kv_member"), 0.0);
    assert_eq!(node.request("GET /livez").await.status, 200);
    let outside = node.request("GET /readyz").await;
    assert!(outside.status == 503 && outside.body.contains("belongs to no cluster"), "{outside:?}");

    assert_eq!(node.request("POST /metrics").await.status, 405);
    assert_eq!(node.request("GET /").await.status, 404);
    let head = node.request("HEAD /metrics").await;
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    let endless = format!("GET /{}", "x".repeat(HEAD_BYTES - 5));
    assert_eq!(node.send(&endless).await.status, 431);

    let mut silent = Vec::new();
    for _ in 0..CONNECTIONS {
        silent.push(TcpStream::connect(("127.0.0.1", node.port)).await.expect("the system accepts it"));
    }
    let asked = tokio::time::Instant::now();
    assert_eq!(
        node.request("GET /livez").await.status,
        200,
        "it has its turn when the silent ones are sent away"
    );
    assert!(asked.elapsed() > Duration::from_secs(CONNECTION_S - 1), "all connection slots were taken");
    cluster.assert_no_panics();
}

#[test]
#[ignore = "end-to-end"]
fn alert_rules() {
    let promtool = promtool();
    let scratch = Scratch::new("alerts");
    let run = |args: &[&str], file: &Path| {
        let output = Command::new(&promtool).args(args).arg(file).output().expect("promtool starts");
        let printed = output_text(&output);
        assert!(output.status.success(), "{args:?} {}: {printed}", file.display());
    };

    run(&["check", "rules"], &root().join("packaging/prometheus/rusty-kv.rules.yml"));
    run(&["test", "rules"], &root().join("tests/e2e/rules/rusty-kv.test.yml"));

    // The dashboard's queries are checked as rules, because promtool can read those.
    let dashboard =
        fs::read_to_string(root().join("packaging/grafana/rusty-kv.json")).expect("the dashboard is there");
    let dashboard: Value = serde_json::from_str(&dashboard).expect("it is JSON");
    let panels = dashboard["panels"].as_array().expect("it has panels");
    let targets =
        panels.iter().flat_map(|panel| panel["targets"].as_array().expect("each asks for something"));
    let queries =
        targets.map(|target| target["expr"].as_str().expect("a query").replace("$__rate_interval", "5m"));
    let rules: Vec<Value> = queries
        .enumerate()
        .map(|(number, expr)| json!({ "record": format!("query{number}"), "expr": expr }))
        .collect();
    assert!(rules.len() > 5);

    let file = scratch.path().join("dashboard.yml");
    fs::write(&file, json!({ "groups": [{ "name": "dashboard", "rules": rules }] }).to_string())
        .expect("the scratch directory is writable");
    run(&["check", "rules"], &file);
}

/// Checks names, types and help texts with promtool.
fn lint(metrics: &str) {
    let promtool = promtool();
    let mut process = Command::new(promtool);
    let process = process
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut process = process.spawn().expect("promtool starts");
    process.stdin.take().expect("piped").write_all(metrics.as_bytes()).expect("promtool reads");

    let output = process.wait_with_output().expect("promtool ends");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success() && printed.is_empty(),
        "{printed}{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

/// The names of the metrics that users may rely on. Each is the first word of a line in the server's list.
fn stable_names() -> BTreeSet<String> {
    let path = root().join("crates/daemon/server/tests/server/stable_metrics.txt");
    let list = fs::read_to_string(path).expect("the list is there");
    list.lines().filter_map(|line| line.split(' ').next()).map(String::from).collect()
}

fn root() -> PathBuf {
    let own = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo runs the tests"));
    own.ancestors().nth(2).expect("two levels below the top").to_path_buf()
}
