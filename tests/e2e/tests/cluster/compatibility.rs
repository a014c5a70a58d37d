//! Data of a released version can be opened completely, whether the cluster was stopped, killed or closed.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{
    Node, Scratch, client, client_command, client_ok, eventually, expect_exit, skip, with_fixed_ports,
};
use serde_json::Value;

use super::logins::{Background, objects};

const RELEASE: &str = "5be94bf";
/// The fields that `list -o json` printed for each key when the data was made. Later versions may add more.
const FIELDS: [&str; 5] = ["key", "create_revision", "modify_revision", "size", "hash"];
const PICTURE: &str = "photos/astronaut.png";
/// The ports that are stored in the data.
const PORTS: RangeInclusive<u16> = 42_051..=42_073;
/// Longer than a node waits for its port, for machines on which the ports cannot be reserved.
const FORM_LIMIT: &str = "120s";

#[test]
#[ignore = "runs the cluster"]
fn opens_released_open_cluster() {
    with_fixed_ports(PORTS, open_clusters);
}

#[test]
#[ignore = "runs the cluster"]
fn opens_released_closed_cluster() {
    with_fixed_ports(PORTS, closed_cluster);
}

#[test]
#[ignore = "runs the cluster"]
fn released_login_can_be_revoked() {
    with_fixed_ports(PORTS, || {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(revoke_login())
    });
}

fn open_clusters() {
    let Some(scratch) = unpacked("released-open") else { return };
    let picture = fs::read(tests().join("photo/astronaut.png")).unwrap();
    for (set, first_port) in [("open", 42_051), ("killed", 42_071)] {
        let nodes = start(&scratch, set, &["n1", "n2", "n3"], first_port, &[]);
        let listed = listing(&fs::read(scratch.path().join(format!("{set}.ls"))).unwrap());
        for node in &nodes {
            let cli =
                |args: &[&str]| client_ok(scratch.path(), &[&["--addr", &node.address()], args].concat());
            cli(&["wait", "--healthy", "--timeout", FORM_LIMIT]);
            assert_eq!(listing(&cli(&["list", "-o", "json"])), listed, "{set}, {}", node.name);
            assert!(cli(&["get", PICTURE]) == picture, "{set}, {}: other bytes", node.name);
        }
    }
}

/// Starts the closed cluster, and gives the user its login.
fn start_closed(scratch: &Scratch) -> Vec<Node> {
    let logins = scratch.path().join(".config/rusty-kv/logins");
    fs::create_dir_all(logins.parent().unwrap()).unwrap();
    fs::rename(scratch.path().join("logins"), &logins).unwrap();
    start(scratch, "closed", &["c1", "c2"], 42_061, &["--cluster", "attic"])
}

/// The login is in constant use, and the leader changes before and after its revocation.
async fn revoke_login() {
    let Some(scratch) = unpacked("released-login") else { return };
    let nodes = start_closed(&scratch);
    let get = |node: &Node| {
        client(scratch.path(), &["--addr", &node.address(), "--timeout", FORM_LIMIT, "get", "cam/1"])
    };
    nodes.iter().for_each(|node| drop(expect_exit(&get(node), 0)));
    let root = |args: &[&str]| nodes[0].local_cli(&[&["--timeout", FORM_LIMIT], args].concat());
    let seen = scratch.path().join("seen");
    let mut watch =
        client_command(scratch.path(), &["--addr", &nodes[1].address(), "watch", "--from", "0", "cam/"]);
    let mut watch = Background(watch.stdout(fs::File::create(&seen).unwrap()).spawn().unwrap());
    let list = async || objects(&root(&["-o", "json", "login", "list"]));
    let listed = eventually(30, "the login is listed", list, |logins| !logins.is_empty()).await;
    let [login] = &listed[..] else { panic!("{listed:?}") };
    assert!(
        login["role"] == "write" && login["prefix"] == "cam/" && login["last_use_ms"].is_u64(),
        "{login}"
    );

    let change_leader = || expect_exit(&root(&["leader", "transfer"]), 0);
    change_leader();
    expect_exit(&root(&["set", "cam/before", "1"]), 0);
    let printed = async || fs::read_to_string(&seen).unwrap();
    eventually(30, "the watch works", &printed, |text| text.contains("cam/before")).await;
    expect_exit(&root(&["login", "revoke", login["name"].as_str().unwrap()]), 0);
    change_leader();
    expect_exit(&root(&["set", "cam/after", "1"]), 0);
    assert_eq!(watch.exit_code().await, Some(5));
    assert!(!printed().await.contains("cam/after"));
    for node in &nodes {
        assert!(expect_exit(&get(node), 5).contains("this login was revoked"));
    }
}

fn closed_cluster() {
    let Some(scratch) = unpacked("released-closed") else { return };
    let nodes = start_closed(&scratch);
    for node in &nodes {
        // The login may only use keys that begin with "cam/".
        let cli = |args: &[&str]| {
            client(scratch.path(), &[&["--addr", &node.address(), "--timeout", FORM_LIMIT], args].concat())
        };
        let value = cli(&["get", "cam/1"]);
        assert_eq!(String::from_utf8_lossy(&value.stdout).trim(), "one", "{}: {value:?}", node.name);
    }
    let root = nodes[0].local_cli(&["list", "-o", "json"]);
    assert_eq!(
        listing(&root.stdout),
        listing(&fs::read(scratch.path().join("closed.ls")).unwrap()),
        "{root:?}"
    );
}

/// Unpacks the data of the released version. If this machine cannot do that, reports it and returns `None`.
fn unpacked(test: &str) -> Option<Scratch> {
    let scratch = Scratch::new(test);
    let archive = tests().join(format!("released/{RELEASE}.tar.xz"));
    let tar = Command::new("tar")
        .arg("--extract")
        .arg("--file")
        .arg(archive)
        .arg("--directory")
        .arg(scratch.path())
        .output();
    match tar {
        Ok(output) if output.status.success() => Some(scratch),
        other => {
            skip(&format!("released data needs tar and xz-utils: {other:?}"));
            None
        }
    }
}

/// Starts nodes on the ports that are stored in their data.
fn start(scratch: &Scratch, set: &str, names: &[&str], first_port: u16, args: &[&str]) -> Vec<Node> {
    let ports = first_port..;
    let start = |(name, port): (&&str, u16)| {
        let mut node = Node::new(scratch.path(), name, port);
        node.set_data_dir(&scratch.path().join(set).join(name));
        node.args = ["--interface", "lo"].iter().chain(args).map(ToString::to_string).collect();
        node.start();
        node
    };
    names.iter().zip(ports).map(start).collect()
}

/// The fields that the released version printed, for each line.
fn listing(lines: &[u8]) -> Vec<Vec<Value>> {
    let line = |line: &[u8]| {
        let entry: Value = serde_json::from_slice(line).expect("each line is an object");
        FIELDS.iter().map(|field| entry[field].clone()).collect()
    };
    lines.split(|byte| *byte == b'\n').filter(|rest| !rest.is_empty()).map(line).collect()
}

fn tests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(1).expect("the package is in tests/").into()
}
