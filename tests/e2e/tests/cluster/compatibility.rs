//! Data of a released version can be opened completely, whether the cluster was stopped, killed or closed.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::{Node, Scratch, client, client_ok, skip, with_fixed_ports};
use serde_json::Value;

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

fn closed_cluster() {
    let Some(scratch) = unpacked("released-closed") else { return };
    let logins = scratch.path().join(".config/rusty-kv/logins");
    fs::create_dir_all(logins.parent().unwrap()).unwrap();
    fs::rename(scratch.path().join("logins"), &logins).unwrap();
    let nodes = start(&scratch, "closed", &["c1", "c2"], 42_061, &["--cluster", "attic"]);
    for node in &nodes {
        // The login may only read keys that begin with "cam/".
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
