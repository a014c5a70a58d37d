//! What a new user runs first: the manual's examples for one machine, and three nodes with nothing but a list of peers,
//! with a key, a picture, and a restart.

use e2e::{
    Node, Scratch, binary, client, client_ok, eventually, expect_exit, free_ports, network_reserving,
    with_fixed_ports,
};
use rustix::process::Signal;
use std::fs;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::net::TcpSocket;

const PORTS: [u16; 3] = [50051, 50052, 50053];
const STOP_LIMIT: Duration = Duration::from_secs(15);
/// Longer than a node waits for its port, for machines on which the ports cannot be reserved.
const FORM_LIMIT: Duration = Duration::from_secs(120);
const PAGES: [&str; 2] =
    [include_str!("../../../../README.md"), include_str!("../../../../docs/installing.md")];
const LAST_HTTP_PORT: u16 = 50083;

#[test]
#[ignore = "end-to-end"]
fn examples_can_be_pasted_again() {
    let network = network_reserving(PORTS[0]..=LAST_HTTP_PORT);
    let scratch = Scratch::new("pasted");
    let home = scratch.path();
    let programs = home.join("target/debug");
    fs::create_dir_all(&programs).unwrap();
    for name in ["server", "client"] {
        symlink(binary(name), programs.join(name)).unwrap();
    }
    symlink(concat!(env!("CARGO_MANIFEST_DIR"), "/.."), home.join("tests")).unwrap();

    let blocks = PAGES.iter().flat_map(|page| page.split("```")).filter_map(|text| text.strip_prefix("sh\n"));
    let examples: Vec<&str> = blocks.filter(|block| block.contains("target/debug/server ")).collect();
    assert_eq!(examples.len(), 3);
    let there_and_back: String = examples.iter().chain(examples.iter().rev()).copied().collect();

    // /tmp may be in memory, where a node raises a critical alert. Here it is missing, so that using it fails.
    let there_and_back = there_and_back.replace("/var/tmp", "$HOME");
    let tmp = home.join("missing");
    let script = format!("trap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n{there_and_back}");

    let mut shell = Command::new("bash");
    shell.args(["-ec", &script]).current_dir(home).env_clear().env("HOME", home).env("TMPDIR", tmp);
    expect_exit(&network.run(|| shell.output()).unwrap(), 0);
    assert!(
        !home.join(".local/state/rusty-kv/50051").exists(),
        "an example has used the default data directory"
    );
}

#[test]
#[ignore = "end-to-end"]
fn data_survives_ctrl_c() {
    let ctrl_c = |node: &mut Node| {
        let stop = node.stop(Signal::INT);
        assert!(stop.status.success(), "{}: {}", node.name, stop.status);
        assert!(stop.took < STOP_LIMIT, "{} took {:?} to stop", node.name, stop.took);
    };
    with_documented_ports(|| scenario("ctrl-c", ctrl_c));
}

#[test]
#[ignore = "end-to-end"]
fn data_survives_sigkill() {
    with_documented_ports(|| scenario("sigkill", Node::kill));
}

#[test]
#[ignore = "end-to-end"]
fn sigterm_stops_cleanly() {
    with_documented_ports(|| {
        let scratch = Scratch::new("verbatim-sigterm");
        let mut nodes = start(&scratch);
        wait_until_it_serves(&scratch);
        for node in &mut nodes {
            let stop = node.stop(Signal::TERM);
            assert!(stop.status.success() && stop.took < STOP_LIMIT, "{}: {stop:?}", node.name);
            node.assert_no_panic();
        }
    });
}

/// An outgoing connection occupies the node's port. Any program on the board may have opened it while the
/// node was down.
#[tokio::test]
#[ignore = "end-to-end"]
async fn waits_for_busy_port() {
    let scratch = Scratch::new("verbatim-port");
    let [port] = free_ports();
    let elsewhere = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).unwrap();
    let outgoing = socket.connect(elsewhere.local_addr().unwrap()).await.unwrap();
    let (incoming, _) = elsewhere.accept().unwrap();

    let mut node = Node::new(scratch.path(), "node", port);
    node.start();
    node.logged("waiting for it to close", 30).await;

    // The side that closes a connection first keeps its port for a minute.
    drop(incoming);
    drop(outgoing);
    eventually(10, "the node listens", async || node.kv().status().await.is_ok(), |up| *up).await;
    assert!(node.stop(Signal::TERM).status.success());
}

fn with_documented_ports(scenario: impl FnOnce() + Send) {
    with_fixed_ports(PORTS[0]..=PORTS[2], scenario);
}

/// Stores a key and a picture, stops all nodes with `end`, restarts them, and reads both at each follower.
fn scenario(test: &str, end: impl Fn(&mut Node)) {
    let scratch = Scratch::new(&format!("verbatim-{test}"));
    let home = scratch.path();
    let picture: Vec<u8> =
        (0..700_001_u32).map(|byte| (byte.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
    fs::write(home.join("avatar.png"), &picture).unwrap();

    let mut nodes = start(&scratch);
    wait_until_it_serves(&scratch);
    let addr = ["--addr", "http://127.0.0.1:50051"];
    let at_first_node = |args: &[&str]| client_ok(home, &[&addr[..], args].concat());
    at_first_node(&["set", "my_key", "Hello World"]);
    assert_eq!(at_first_node(&["get", "my_key"]), b"Hello World");
    at_first_node(&["upload", "profile_pic", "./avatar.png"]);
    at_first_node(&["download", "profile_pic", "./restored_avatar.png"]);
    assert_eq!(fs::read(home.join("restored_avatar.png")).unwrap(), picture);

    nodes.iter_mut().for_each(&end);
    nodes = Vec::from_iter(nodes.into_iter().map(started));
    wait_until_it_serves(&scratch);
    for address in follower_addresses(&scratch) {
        let restored = format!("./restored_from_{}", address.replace([':', '.'], "_"));
        client_ok(home, &["--addr", &address, "download", "profile_pic", &restored]);
        assert_eq!(fs::read(home.join(restored)).unwrap(), picture);
        assert_eq!(client_ok(home, &["--addr", &address, "get", "my_key"]), b"Hello World");
    }
    nodes.iter().for_each(Node::assert_no_panic);
}

/// Starts three nodes with only `--port` and `--peers`. The default data directory depends on the port.
fn start(scratch: &Scratch) -> Vec<Node> {
    PORTS.map(|port| started(Node::new(scratch.path(), &format!("port{port}"), port))).into()
}

fn started(mut node: Node) -> Node {
    let others =
        PORTS.iter().filter(|port| **port != node.port).map(|port| format!("http://127.0.0.1:{port}"));
    let others: Vec<String> = others.collect();
    node.start_with(&["--peers".into(), others.join(",")]);
    node
}

fn wait_until_it_serves(scratch: &Scratch) {
    let end = Instant::now() + FORM_LIMIT;
    loop {
        let output = client(
            scratch.path(),
            &["--addr", "http://127.0.0.1:50051", "--timeout", "30s", "wait", "--healthy"],
        );
        if output.status.success() {
            return;
        }
        assert!(
            Instant::now() < end,
            "the cluster does not serve: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}

/// The addresses of both followers, as `status` shows them.
fn follower_addresses(scratch: &Scratch) -> Vec<String> {
    let stdout = client_ok(scratch.path(), &["--addr", "http://127.0.0.1:50051", "-o", "json", "status"]);
    let status: serde_json::Value = serde_json::from_slice(&stdout).expect("status prints JSON");
    let members = status["members"].as_array().expect("members").iter();
    let followers = members.filter(|member| member["role"] == "follower");
    let addresses: Vec<String> =
        followers.map(|member| member["addresses"][0].as_str().expect("an address").to_owned()).collect();
    assert_eq!(addresses.len(), 2, "{status:#}");
    addresses
}
