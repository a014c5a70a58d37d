//! The data of each released version opens completely, whether the cluster was stopped, killed or closed. It
//! reaches the floor of feature levels, also while a board is off, and after `cluster recover`.
//!
//! `tests/released/README.md` describes the archives. Their keys and logins are test keys that protect nothing,
//! and their photograph is that of `tests/photo`.

use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use e2e::web::Program;
use e2e::{
    Node, Scratch, client, client_command, client_ok, eventually, expect_exit, required, with_fixed_ports,
};
use ring::digest::{SHA256, digest};
use rules::floor;
use serde_json::Value;

use super::logins::{Background, objects};

#[derive(Clone, Copy)]
struct Release {
    /// The major and minor version, which decide what the archive holds.
    version: (u32, u32),
    commit: &'static str,
}

const FIRST_RELEASE: Release = Release { version: (0, 1), commit: "5be94bf" };
/// The fields that `list -o json` printed for each key when the data was made. Later versions may add more.
const KEY_FIELDS: &[&str] = &["key", "create_revision", "modify_revision", "size", "hash"];
const PICTURE: &str = "photos/astronaut.png";
/// The ports that are stored in the data, and those on which the nodes serve HTTP.
const PORTS: RangeInclusive<u16> = 42_051..=42_076;
/// Longer than a node waits for its port, for machines on which the ports cannot be reserved.
const FORM_LIMIT: &str = "120s";

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_1_0() {
    check_release(FIRST_RELEASE);
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_2_0() {
    check_release(Release { version: (0, 2), commit: "0b6cbaa" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_3_0() {
    check_release(Release { version: (0, 3), commit: "7ea5de9" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_4_0() {
    check_release(Release { version: (0, 4), commit: "2d19ac6" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_5_0() {
    check_release(Release { version: (0, 5), commit: "9015f8b" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_6_0() {
    check_release(Release { version: (0, 6), commit: "10284eb" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_7_0() {
    check_release(Release { version: (0, 7), commit: "d6fef7d" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_8_0() {
    check_release(Release { version: (0, 8), commit: "d82cdc7" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_9_0() {
    check_release(Release { version: (0, 9), commit: "800cd4c" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_10_0() {
    check_release(Release { version: (0, 10), commit: "8ca9bcc" });
}

#[test]
#[ignore = "end-to-end"]
fn opens_data_of_0_11_0() {
    check_release(Release { version: (0, 11), commit: "0d907b6" });
}

#[test]
#[ignore = "end-to-end"]
fn released_login_can_be_revoked() {
    with_fixed_ports(PORTS, || block_on(revoke_login()));
}

fn check_release(release: Release) {
    required("curl");
    let scratch = unpacked(release);
    with_fixed_ports(PORTS, || {
        check_recovery(release);
        for (set, first_port) in [("open", 42_051), ("killed", 42_071)] {
            let mut cluster = OpenCluster::stopped(&scratch, set, first_port);
            cluster.start_with_one_board_late();
            cluster.check(release);
        }
        if release.version >= (0, 2) {
            check_backup(&scratch);
        }
        // This comes last, because a client with a login refuses open clusters.
        check_closed_cluster(&scratch, release);
    });
}

/// An open cluster of three nodes, on the data in a release's archive.
struct OpenCluster<'a> {
    home: &'a Path,
    /// The name of its folder in the archive, and of the files that describe it.
    set: &'a str,
    nodes: Vec<Node>,
}

impl<'a> OpenCluster<'a> {
    fn stopped(scratch: &'a Scratch, set: &'a str, first_port: u16) -> OpenCluster<'a> {
        let mut nodes = stopped_nodes(scratch, set, &["n1", "n2", "n3"], first_port, &[]);
        for node in &mut nodes {
            node.http = Some(node.port + 3);
        }
        OpenCluster { home: scratch.path(), set, nodes }
    }

    /// Starts two nodes, which must reach the floor and take a write. Then starts the third, which must catch
    /// up. Leaves the keys as they were.
    fn start_with_one_board_late(&mut self) {
        let [first, second, late] = &mut self.nodes[..] else { unreachable!("there are three nodes") };
        first.start();
        second.start();
        cli(self.home, first, &["set", "while-off", "written"]);
        assert_floor_reached(self.home, first);
        let written_up_to = applied_indexes(self.home, first).into_iter().max().unwrap();

        late.start();
        cli(self.home, late, &["wait", "--healthy"]);
        let applied = async || applied_indexes(self.home, late);
        block_on(eventually(30, "the late board has caught up", applied, |indexes| {
            indexes.iter().all(|index| *index >= written_up_to)
        }));
        assert_eq!(cli(self.home, late, &["get", "while-off"]).trim_ascii(), b"written", "{}", self.set);
        cli(self.home, late, &["delete", "while-off"]);
    }

    fn check(&self, release: Release) {
        self.check_keys();

        if release.version >= (0, 2) {
            self.check_objects();
            self.check_list(
                "buckets",
                &["bucket", "list"],
                &["name", "keep_s", "max_bytes", "when_full", "trash_s"],
            );
            self.check_fence();
            self.post_picture("door", "cams/front/");
        }

        if release.version >= (0, 3) {
            self.check_camera();
            self.check_list("receivers", &["notify", "list"], &["id", "url", "format", "after_s"]);
            assert!(self.curl(&self.nodes[0], "key", "photos?cors", &[]).contains("app.example"));
        }

        if release.version >= (0, 4) {
            self.check_trash();
            self.check_list("mirrors", &["mirror", "list"], &["name", "prefix", "to"]);
        }

        if release.version >= (0, 5) {
            self.check_shared_value();
            self.check_list("settings", &["cluster", "set"], &["shared_name", "router_id"]);
        }
    }

    fn check_keys(&self) {
        let expected = listing(self.recorded("ls").as_bytes(), KEY_FIELDS);
        for node in &self.nodes {
            cli(self.home, node, &["wait", "--healthy"]);
            let listed = cli(self.home, node, &["list", "-o", "json"]);
            assert_eq!(listing(&listed, KEY_FIELDS), expected, "{}, {}", self.set, node.name);
            assert!(cli(self.home, node, &["get", PICTURE]) == picture(), "{}, {}", self.set, node.name);
        }
    }

    /// Compares every node's HTTP responses with the recorded ones. Each recorded line has a key, the start
    /// of its value's SHA-256, and the sorted headers without quotes.
    fn check_objects(&self) {
        const HEADERS: [&str; 6] =
            ["HTTP/", "etag", "content-type", "content-length", "last-modified", "x-amz-meta"];
        for node in &self.nodes {
            for line in self.recorded("objects").lines() {
                let (key, _) = line.split_once(' ').unwrap();
                let head = self.curl(node, "key", key, &["--dump-header", "-", "--output", "body"]);
                let mut headers: Vec<&str> = head.lines().collect();
                headers.retain(|header| HEADERS.iter().any(|name| header.starts_with(name)));
                headers.sort_by_key(|header| header.to_lowercase());
                let headers = headers.join(" ").replace('"', "");
                let hash = short_hash(&fs::read(self.home.join("body")).unwrap());
                assert_eq!(format!("{key} {hash} {headers}"), line, "{}, {}", self.set, node.name);
            }
        }
    }

    fn check_fence(&self) {
        let before: u64 = self.recorded("fence").trim().parse().unwrap();
        let printed = self.cli(&["lock", "l", "--", "/bin/sh", "-c", "echo $RUSTY_KV_FENCE"]);
        let now: u64 = String::from_utf8_lossy(&printed).trim().parse().unwrap();
        assert!(now > before, "{}: the fence went from {before} to {now}", self.set);
    }

    fn check_camera(&self) {
        self.check_list("cameras", &["camera", "list"], &["name", "prefix", "id", "silent_after_s"]);
        let head = self.curl(
            &self.nodes[0],
            "key",
            "cams/drive/latest",
            &["--dump-header", "-", "--output", "body"],
        );
        assert!(head.contains("content-location: /cams/drive/2026/12/21/093812.png"), "{}: {head}", self.set);
        self.post_picture("camera", "cams/drive/");
    }

    fn check_trash(&self) {
        self.check_list("trash", &["trash", "list", "album/"], &["key", "size", "deleted", "by", "hidden"]);
        self.cli(&["trash", "restore", "album/old/large.png"]);
        assert!(self.cli(&["get", "album/old/large.png"]) == picture(), "{}", self.set);
    }

    /// Checks a small value that the release has moved and copied: its entry in the trash must outlive the
    /// last key that shares the value.
    fn check_shared_value(&self) {
        self.cli(&["rm", "album/c.bin"]);
        self.cli(&["trash", "restore", "album/b.bin"]);
        assert!(self.cli(&["get", "album/b.bin"]) == picture()[..30_000], "{}", self.set);
    }

    /// Compares these fields of the command's output with what the release printed.
    fn check_list(&self, extension: &str, command: &[&str], fields: &[&str]) {
        let printed = self.cli(&[&["-o", "json"], command].concat());
        let expected = listing(self.recorded(extension).as_bytes(), fields);
        assert_eq!(listing(&printed, fields), expected, "{}.{extension}", self.set);
    }

    fn post_picture(&self, access_key: &str, folder: &str) {
        let body = format!("@{}", picture_path().display());
        self.curl(&self.nodes[0], access_key, folder, &["--data-binary", &body]);
    }

    /// Sends a request that must succeed, with one of the release's access keys, and trusts its authority.
    fn curl(&self, node: &Node, access_key: &str, path: &str, args: &[&str]) -> String {
        let key: Value = serde_json::from_str(&self.recorded(access_key)).unwrap();
        let user = format!("{}:{}", key["id"].as_str().unwrap(), key["secret"].as_str().unwrap());
        let authority = format!("{}.pem", self.set);
        let url = format!("https://{}/{path}", node.http_address());
        Program::at("curl", self.home)
            .run_ok(&[&["-fsS", "--cacert", &authority, "--user", &user, &url], args].concat())
    }

    fn cli(&self, args: &[&str]) -> Vec<u8> {
        cli(self.home, &self.nodes[0], args)
    }

    /// Reads output that was recorded with the release, from the archive's file `SET.EXTENSION`.
    fn recorded(&self, extension: &str) -> String {
        fs::read_to_string(self.home.join(self.set).with_extension(extension)).unwrap()
    }
}

/// Recovers a cluster from one board of `open`, on a copy of the data that no new node has opened.
fn check_recovery(release: Release) {
    let scratch = unpacked(release);
    let mut cluster = OpenCluster::stopped(&scratch, "open", 42_051);
    cluster.nodes.truncate(1);

    let survivor = &mut cluster.nodes[0];
    let recover = ["cluster", "recover", "--accept-loss", "--yes", "rusty-kv"];
    let mut command = client_command(cluster.home, &["--addr", &survivor.address(), "--timeout", "1s"]);
    expect_exit(&command.args(recover).arg("--data-dir").arg(survivor.data_dir()).output().unwrap(), 0);
    survivor.start();

    cluster.check_keys();
    if release.version >= (0, 2) {
        cluster.check_objects();
    }
    cluster.cli(&["set", "recovered", "written"]);
    assert_floor_reached(cluster.home, &cluster.nodes[0]);
}

/// Waits for the level, because a status may show it a moment after it has become active.
fn assert_floor_reached(home: &Path, node: &Node) {
    let level = async || status(home, node)["feature_level"].as_u64().unwrap();
    block_on(eventually(30, "the floor is reached", level, |level| *level >= u64::from(floor::LEVEL)));
}

/// Returns how far each member has applied the log; 0 for a member that does not answer.
fn applied_indexes(home: &Path, node: &Node) -> Vec<u64> {
    let status = status(home, node);
    let members = status["members"].as_array().unwrap();
    members.iter().map(|member| member["applied_index"].as_u64().unwrap_or(0)).collect()
}

fn status(home: &Path, node: &Node) -> Value {
    serde_json::from_slice(&cli(home, node, &["status", "-o", "json"])).unwrap()
}

/// Restores the backup of the cluster `open` into a new one, where the keys get other revisions.
fn check_backup(scratch: &Scratch) {
    let home = scratch.path();
    let mut node = Node::new(home, "restored", 42_063);
    node.args = ["--interface", "lo", "--expect", "1"].map(String::from).into();
    node.start();
    client_ok(home, &["backup", "--verify", "backup"]);
    cli(home, &node, &["wait", "--ready"]);
    cli(home, &node, &["restore", "backup"]);

    let fields = ["key", "size", "hash"];
    let expected = listing(&fs::read(home.join("open.ls")).unwrap(), &fields);
    assert_eq!(listing(&cli(home, &node, &["list", "-o", "json"]), &fields), expected);
    let hash = short_hash(&cli(home, &node, &["get", "photos/parts.bin"]));
    let recorded = fs::read_to_string(home.join("open.objects")).unwrap();
    assert!(recorded.contains(&format!("photos/parts.bin {hash}")), "{hash}");
}

/// Starts the closed cluster, and gives the user its login.
fn start_closed(scratch: &Scratch) -> Vec<Node> {
    install_logins(&scratch.path().join("logins"), scratch.path());
    let mut nodes = stopped_nodes(scratch, "closed", &["c1", "c2"], 42_061, &["--cluster", "attic"]);
    nodes.iter_mut().for_each(Node::start);
    nodes
}

fn install_logins(folder: &Path, home: &Path) {
    let config = home.join(".config/rusty-kv");
    fs::create_dir_all(&config).unwrap();
    fs::rename(folder, config.join("logins")).unwrap();
}

/// Revokes a login of the first release while it is in use. The leader changes before and after the
/// revocation.
async fn revoke_login() {
    let scratch = unpacked(FIRST_RELEASE);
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

fn check_closed_cluster(scratch: &Scratch, release: Release) {
    let nodes = start_closed(scratch);
    for node in &nodes {
        // The login may only use keys that begin with "cam/".
        assert_eq!(cli(scratch.path(), node, &["get", "cam/1"]).trim_ascii(), b"one", "{}", node.name);
    }

    let root = nodes[0].local_cli(&["list", "-o", "json"]);
    let expected = listing(&fs::read(scratch.path().join("closed.ls")).unwrap(), KEY_FIELDS);
    assert_eq!(listing(&root.stdout, KEY_FIELDS), expected, "{root:?}");

    if release.version >= (0, 3) {
        let home = scratch.path().join("other-user");
        install_logins(&scratch.path().join("revoked"), &home);
        for node in &nodes {
            let refused =
                client(&home, &["--addr", &node.address(), "--timeout", FORM_LIMIT, "get", "cam/1"]);
            assert!(expect_exit(&refused, 5).contains("this login was revoked"));
        }
    }
}

/// Unpacks the data of the released version.
fn unpacked(release: Release) -> Scratch {
    required("xz");
    let scratch = Scratch::new(release.commit);
    let archive = tests().join(format!("released/{}.tar.xz", release.commit));
    assert!(archive.is_file(), "{} is missing", archive.display());

    let tar = Command::new("tar")
        .arg("--extract")
        .arg("--file")
        .arg(archive)
        .arg("--directory")
        .arg(scratch.path())
        .output()
        .expect("tar is missing; run `sudo apt install tar`");
    assert!(tar.status.success(), "{tar:?}");
    scratch
}

/// Nodes with the ports that are stored in their data.
fn stopped_nodes(scratch: &Scratch, set: &str, names: &[&str], first_port: u16, args: &[&str]) -> Vec<Node> {
    let ports = first_port..;
    let node = |(name, port): (&&str, u16)| {
        let mut node = Node::new(scratch.path(), name, port);
        node.set_data_dir(&scratch.path().join(set).join(name));
        node.args = ["--interface", "lo"].iter().chain(args).map(ToString::to_string).collect();
        node
    };
    names.iter().zip(ports).map(node).collect()
}

#[track_caller]
fn cli(home: &Path, node: &Node, args: &[&str]) -> Vec<u8> {
    client_ok(home, &[&["--addr", &node.address(), "--timeout", FORM_LIMIT], args].concat())
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

/// Extracts these fields from each line of JSON.
fn listing(lines: &[u8], fields: &[&str]) -> Vec<Vec<Value>> {
    let line = |line: &[u8]| {
        let entry: Value = serde_json::from_slice(line).expect("each line is an object");
        fields.iter().map(|field| entry[field].clone()).collect()
    };
    lines.split(|byte| *byte == b'\n').filter(|rest| !rest.is_empty()).map(line).collect()
}

fn short_hash(bytes: &[u8]) -> String {
    hex::encode(&digest(&SHA256, bytes).as_ref()[..8])
}

fn picture() -> Vec<u8> {
    fs::read(picture_path()).unwrap()
}

fn picture_path() -> PathBuf {
    tests().join("photo/astronaut.png")
}

fn tests() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(1).expect("the package is in tests/").into()
}
