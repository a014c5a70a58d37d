//! A closed cluster is restored on new boards with its certificate authorities, so that logins stay valid.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use e2e::{Cluster, Discovery, client, eventually, expect_exit, token_in};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn logins_survive_restore() {
    let mut old = Cluster::closed_of_three("authority").await;
    old.cli(&["set", "greeting", "hello"], 0);
    let https = old.cli(&["ca", "export"], 0);
    let dir = old.path().join("disk");
    let dir = dir.to_str().unwrap();

    // Without the option, no private key is in the backup, and a login alone never gets one.
    expect_exit(&old.nodes[0].local_cli(&["backup", dir]), 0);
    assert!(!old.path().join("disk/authorities").exists());
    assert_ne!(
        client(old.path(), &["--addr", &old.addresses(), "backup", "--authority", dir]).status.code(),
        Some(0)
    );
    expect_exit(&old.nodes[0].local_cli(&["backup", "--authority", dir]), 0);
    let file = fs::read_dir(old.path().join("disk/authorities")).unwrap().next().unwrap().unwrap().path();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    let file = file.to_str().unwrap();

    // A rotation outdates the file, and backups warn until it is saved again.
    let backup = |more: &[&str]| expect_exit(&old.nodes[0].local_cli(&[&["backup", dir], more].concat()), 0);
    assert!(!backup(&[]).contains("ca rotate --https"));
    old.cli(&["ca", "rotate", "--https", "--yes"], 0);
    assert!(backup(&[]).contains("ca rotate --https"));
    backup(&["--authority"]);
    assert!(!backup(&[]).contains("ca rotate --https"));
    let (replaced, https) = (https, old.cli(&["ca", "export"], 0));
    assert_ne!(replaced, https);

    // All boards are destroyed.
    old.nodes.iter_mut().for_each(e2e::Node::kill);
    let mut boards = ["new1", "new2"].map(|name| old.outsider(name));
    for board in &mut boards {
        board.args = ["--cluster", old.name(), "--interface", "lo"].map(String::from).into();
        board.start();
        let board = &*board;
        let is_up = async || std::os::unix::net::UnixStream::connect(board.socket()).is_ok();
        eventually(60, "a new board is up", is_up, |up| *up).await;
    }

    let create = ["cluster", "create", "--authority", file];
    let made = expect_exit(&boards[0].local_cli(&create), 0);
    assert!(expect_exit(&boards[0].local_cli(&create), 0).contains("already"));
    // Repeating the command on the next board creates no second cluster with the same logins.
    assert!(expect_exit(&boards[1].local_cli(&create), 5).contains("cluster join"));
    let join = ["--addr", &boards[0].address(), "cluster", "join", &token_in(&made)];
    expect_exit(&boards[1].local_cli(&join), 0);

    // An old board that comes back has a valid certificate, and stays outside.
    old.nodes[0].start();
    let is_up = async || std::os::unix::net::UnixStream::connect(old.nodes[0].socket()).is_ok();
    eventually(60, "the old board is up", is_up, |up| *up).await;
    assert!(expect_exit(&old.nodes[0].local_cli(&join), 5).contains("goes on without this board"));

    // The administrator has the login of the old cluster, and no other.
    let address = boards[1].address();
    let ask =
        |args: &[&str], code| expect_exit(&client(old.path(), &[&["--addr", &address], args].concat()), code);
    ask(&["restore", dir], 0);
    assert!(ask(&["get", "greeting"], 0).contains("hello"));
    assert_eq!(ask(&["ca", "export"], 0), https);
    let status: serde_json::Value = serde_json::from_str(&ask(&["-o", "json", "status"], 0)).unwrap();
    assert_eq!(status["members"].as_array().unwrap().len(), 2, "{status}");

    // The new cluster is still a different one: its backups do not replace those of the old one.
    assert!(ask(&["backup", "--keep", "1", dir], 0).contains("of another cluster"));

    ask(&["backup", "--verify", dir], 0);
    let text = fs::read_to_string(file).unwrap().replace("\"time_s\": 1", "\"time_s\": 2");
    fs::write(file, text).unwrap();
    assert!(ask(&["backup", "--verify", dir], 6).contains(file));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn revocations_survive_restore() {
    let mut old = Cluster::new("revocations", 1, Discovery::Mdns).closed().await;
    let list = async || old.command(&["login", "list"]);
    eventually(30, "logins are recorded", list, |output| output.status.success()).await;
    let users = ["early", "late", "unsaved"].map(|name| {
        let home = old.path().join(name);
        fs::create_dir(&home).unwrap();
        let token = token_in(&old.cli(&["token", "new", "--client", "--name", name], 0));
        expect_exit(&client(&home, &["--addr", &old.addresses(), "login", &token]), 0);
        home
    });

    let dir = old.path().join("disk");
    let dir = dir.to_str().unwrap();
    old.cli(&["set", "greeting", "hello"], 0);
    old.cli(&["login", "revoke", "early"], 0);
    expect_exit(&old.nodes[0].local_cli(&["backup", "--authority", dir]), 0);
    old.cli(&["login", "revoke", "late"], 0);
    old.cli(&["backup", dir], 0);
    old.cli(&["login", "revoke", "unsaved"], 0);
    old.nodes[0].kill();

    let mut board = old.outsider("new");
    board.args = ["--cluster", old.name(), "--interface", "lo"].map(String::from).into();
    board.start();
    let is_up = async || std::os::unix::net::UnixStream::connect(board.socket()).is_ok();
    eventually(60, "the new board is up", is_up, |up| *up).await;

    let file = fs::read_dir(old.path().join("disk/authorities")).unwrap().next().unwrap().unwrap().path();
    let root = |args: &[&str]| expect_exit(&board.local_cli(args), 0);
    let made = root(&["cluster", "create", "--authority", file.to_str().unwrap()]);
    assert!(made.contains("Later revocations are unknown"), "{made}");
    let codes =
        || users.each_ref().map(|home| client(home, &["--addr", &board.address(), "list"]).status.code());
    assert_eq!(codes(), [5, 0, 0].map(Some));

    // Restoring the older backup also applies the revocations that the newer one has recorded.
    let restored = root(&["restore", dir, "--number", "1"]);
    assert!(restored.contains("2 revocations restored") && restored.contains("are unknown"), "{restored}");
    assert_eq!(codes(), [5, 5, 0].map(Some));

    root(&["login", "revoke", "unsaved"]);
    assert_eq!(codes(), [5, 5, 5].map(Some));
}
