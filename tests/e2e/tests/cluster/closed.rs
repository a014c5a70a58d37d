//! A closed cluster: it is created on one board, joined with a token, and inaccessible without one.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use e2e::{
    Node, Scratch, SmallDisk, admit_request, client, client_command, connect_with, eventually, expect_exit,
    fake_identity, free_ports, token_in, within,
};
use proto::v1::admit_request::Who;
use proto::v1::{ClientApplicant, NodeApplicant};
use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The delay before a silent board is replaced. It is so long that a slow machine causes no replacement.
const REPLACE_AFTER_S: u64 = 10;
/// Enough time for many requests to a node that cannot be reached.
const GO_ON_TIME: Duration = Duration::from_secs(8);

/// The id of a board that does not exist.
const NOBODY: u64 = 0x0bad_0bad_0bad_0bad;

/// Boards on loopback that belong to no cluster, and the home directories of users.
struct Boards {
    scratch: Scratch,
    nodes: Vec<Node>,
}

impl Boards {
    fn up<const COUNT: usize>(test: &str) -> Boards {
        let scratch = Scratch::new(test);
        let ports: [u16; COUNT] = free_ports();
        let board = |(number, port): (usize, &u16)| {
            let mut node = Node::new(scratch.path(), &format!("board{}", number + 1), *port);
            node.args = ["--interface", "lo"].map(Into::into).to_vec();
            node.env.push(("RUSTY_KV_NODE_BOARD".into(), format!("board {number}")));
            node.env.push(("RUSTY_KV_CLUSTER_REPLACE_AFTER_S".into(), REPLACE_AFTER_S.to_string()));
            node.start();
            node
        };
        let nodes = ports.iter().enumerate().map(board).collect();
        Boards { scratch, nodes }
    }

    /// Runs the command line as root on a board.
    fn on_board(&self, number: usize, args: &[&str]) -> Output {
        let socket = self.nodes[number].data_dir().join("control.sock");
        client(&self.home("root"), &[args, &["--socket", socket.to_str().unwrap()]].concat())
    }

    /// Runs the command line as a user with a separate home directory, with the address of one node.
    fn ask(&self, who: &str, number: usize, args: &[&str]) -> Output {
        client(&self.home(who), &[&["--addr", &self.nodes[number].address()], args].concat())
    }

    fn home(&self, who: &str) -> PathBuf {
        let home = self.scratch.path().join(who);
        fs::create_dir_all(&home).unwrap();
        home
    }

    /// Returns the home of a user who has no login, and finds the first board's socket at a default path.
    fn owner_of_first_board(&self) -> PathBuf {
        let owner = self.home("owner");
        let state = owner.join(".local/state/rusty-kv");
        fs::create_dir_all(&state).unwrap();
        symlink(self.nodes[0].data_dir(), state.join("50051")).unwrap();
        owner
    }

    /// The first board creates a cluster in which all boards can be voters, two others join it, and the
    /// administrator logs in.
    async fn close(&self) {
        self.all_are_up().await;
        let token = token_in(&expect_exit(
            &self.on_board(0, &["cluster", "create", "--voters", &self.nodes.len().to_string()]),
            0,
        ));
        for number in [1, 2] {
            expect_exit(
                &self.on_board(number, &["--addr", &self.nodes[0].address(), "cluster", "join", &token]),
                0,
            );
        }

        let admin =
            token_in(&expect_exit(&self.by_root(&["token", "new", "--client", "--role", "admin"]), 0));
        expect_exit(&self.ask("admin", 1, &["login", &admin]), 0);

        let members = async || expect_exit(&self.ask("admin", 0, &["member", "list"]), 0);
        let settled =
            |list: &String| list.matches("  voter").count() == 3 && !list.contains("change in progress");
        eventually(30, "three voters are up", members, settled).await;
    }

    async fn all_are_up(&self) {
        let are_up = async || self.nodes.iter().all(|node| node.socket().exists());
        eventually(10, "the boards are up", are_up, |up| *up).await;
    }

    /// Runs the command line as root on the first board. Passes the socket in the environment, for commands
    /// that have no `--socket` flag.
    fn by_root(&self, args: &[&str]) -> Output {
        let socket = self.nodes[0].data_dir().join("control.sock");
        let mut command = std::process::Command::new(e2e::binary("client"));
        let home = self.home("root");
        command.args(args).current_dir(&home).env_clear().env("HOME", &home).env("RUSTY_KV_SOCKET", socket);
        command.output().expect("the binary starts")
    }
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn create_waits_for_a_slow_first_election() {
    let scratch = Scratch::new("slow-create");
    let [port] = free_ports();
    let mut node = Node::new(scratch.path(), "board", port);
    node.args = ["--interface", "lo", "--election-ms", "12000-15000"].map(Into::into).to_vec();
    node.start();
    let boards = Boards { scratch, nodes: vec![node] };
    boards.all_are_up().await;

    let printed = expect_exit(&boards.on_board(0, &["cluster", "create"]), 0);
    assert!(printed.contains("cluster join rkv1."), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn tokens_and_logins_control_access() {
    let mut boards = Boards::up::<3>("closed");
    within(90, "the boards come together", boards.close()).await;

    // A provisioning tool may repeat both commands on every run.
    assert!(expect_exit(&boards.on_board(0, &["cluster", "create"]), 0).contains("already"));
    let token = token_in(&expect_exit(&boards.ask("admin", 2, &["token", "new", "--uses", "1"]), 0));
    assert!(expect_exit(&boards.on_board(2, &["cluster", "join", &token]), 0).contains("already"));

    expect_exit(&boards.ask("admin", 0, &["set", "cam/1", "picture"]), 0);
    expect_exit(&boards.ask("admin", 1, &["set", "gate", "open"]), 0);

    // A client without a login gets nothing from any node, whatever protocol it uses.
    expect_exit(&boards.ask("anonymous", 0, &["--timeout", "2s", "get", "gate"]), 5);
    let mut plain = TcpStream::connect(boards.nodes[0].address()).await.unwrap();
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await.unwrap();
    let mut received = Vec::new();
    let _reset = within(10, "the node closes the connection", plain.read_to_end(&mut received)).await;
    assert!(
        received.len() < 64 && !received.windows(6).any(|some| some == b"\0\0\0\x04\x01\0"),
        "no HTTP/2 is spoken: {received:?}"
    );

    // A login allows only what its role permits.
    let reader = ["token", "new", "--client", "--role", "read", "--prefix", "cam/"];
    let reader = token_in(&expect_exit(&boards.ask("admin", 0, &reader), 0));
    expect_exit(&boards.ask("camera", 0, &["login", &reader]), 0);
    assert_eq!(expect_exit(&boards.ask("camera", 1, &["get", "cam/1"]), 0), "picture");
    for refused in [
        &["get", "gate"][..],
        &["set", "cam/1", "x"],
        &["delete", "cam/1"],
        &["member", "list"],
        &["token", "new"],
    ] {
        let code = boards.ask("camera", 2, refused).status.code();
        let expected = if refused[0] == "member" { 0 } else { 5 };
        assert_eq!(code, Some(expected), "{refused:?}");
    }
    assert!(expect_exit(&boards.ask("camera", 0, &["set", "cam/1", "x"]), 5).contains("role write"));

    // A login that cannot be saved leaves the token unused.
    std::os::unix::fs::symlink("missing/disk", boards.home("unmounted").join(".config")).unwrap();
    let spare =
        token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client", "--uses", "1"]), 0));
    assert!(expect_exit(&boards.ask("unmounted", 0, &["login", &spare]), 7).contains("cannot keep a login"));
    expect_exit(&boards.ask("mounted", 0, &["login", &spare]), 0);

    // A token for boards admits no user, and a token for users admits no board. A token that is used up or
    // revoked admits nobody.
    assert!(expect_exit(&boards.ask("anonymous", 0, &["login", &token]), 5).contains("for boards"));
    let once =
        token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client", "--uses", "1"]), 0));
    expect_exit(&boards.ask("friend", 0, &["login", &once]), 0);
    assert!(expect_exit(&boards.ask("anonymous", 0, &["login", &once]), 5).contains("used up"));

    // The answer may get lost, so repeating the same request does not count as a second use.
    let once =
        token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client", "--uses", "1"]), 0))
            .parse()
            .unwrap();
    let (mut admission, exporter) = connect_with(&once, &boards.nodes[0].address()).await;
    let somebody =
        || admit_request(&once, &exporter, Who::Client(ClientApplicant { name: "somebody".into() }));
    let request = somebody();
    for _ in 0..2 {
        admission.admit(request.clone()).await.expect("it has paid");
    }
    assert!(
        admission.admit(somebody()).await.expect_err("another one has not").message().contains("used up")
    );

    let gone = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client"]), 0));
    let shown = expect_exit(&boards.ask("admin", 0, &["token", "show"]), 0);
    for id in shown.lines().filter_map(|line| line.split_whitespace().next()) {
        expect_exit(&boards.ask("admin", 0, &["token", "revoke", id]), 0);
    }
    assert!(expect_exit(&boards.ask("anonymous", 0, &["login", &gone]), 5).contains("not known"));

    // If a user has logins for two clusters of the same name, each address selects the right one, even after
    // the other cluster is gone.
    let other = Boards::up::<1>("closed-other");
    other.all_are_up().await;
    expect_exit(&other.on_board(0, &["cluster", "create"]), 0);
    let other_token = token_in(&expect_exit(&other.by_root(&["token", "new", "--client"]), 0));
    let at_other = |args: &[&str]| {
        client(&boards.home("friend"), &[&["--addr", &other.nodes[0].address()], args].concat())
    };
    expect_exit(&at_other(&["login", &other_token]), 0);
    expect_exit(&at_other(&["get", "gate"]), 1);
    assert_eq!(expect_exit(&boards.ask("friend", 1, &["get", "gate"]), 0), "open");
    drop(other);

    // A client with any login does not use an open cluster either, because anybody could run it.
    let [port] = free_ports();
    let mut open = Node::new(boards.scratch.path(), "open", port);
    open.args =
        ["--interface", "lo", "--insecure", "--cluster", "open", "--expect", "1"].map(Into::into).to_vec();
    open.start();
    let at_open = |who: &str| client(&boards.home(who), &["--addr", &open.address(), "set", "gate", "x"]);
    eventually(
        10,
        "it serves any client",
        async || at_open("anonymous").status.code(),
        |code| *code == Some(0),
    )
    .await;
    assert!(expect_exit(&at_open("friend"), 5).contains("open cluster"));
    drop(open);

    // All this still holds after a restart.
    for node in &mut boards.nodes {
        assert!(node.stop(Signal::TERM).status.success());
        node.start();
    }
    let healthy = async || boards.ask("admin", 0, &["status", "--check"]).status.code();
    eventually(30, "they are up again", healthy, |code| *code == Some(0)).await;
    assert_eq!(expect_exit(&boards.ask("friend", 2, &["get", "gate"]), 0), "open");
    expect_exit(&boards.ask("anonymous", 2, &["--timeout", "2s", "get", "gate"]), 5);
    for private in ["papers.toml", "control.sock"] {
        assert_eq!(mode(&boards.nodes[1].data_dir().join(private)), 0o600, "{private}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn ca_rotation() {
    let mut boards = Boards::up::<3>("rotation");
    within(90, "the boards come together", boards.close()).await;
    expect_exit(&boards.ask("admin", 0, &["set", "gate", "open"]), 0);
    let token = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client"]), 0));
    for friend in ["present", "absent"] {
        expect_exit(&boards.ask(friend, 0, &["login", &token]), 0);
    }
    let before = login_text(&boards.home("present"));

    // Restarting the nodes stores their current state on disk. Later changes are only in the log.
    for node in &mut boards.nodes {
        assert!(node.stop(Signal::TERM).status.success());
        node.start();
    }
    let healthy = async || boards.ask("admin", 0, &["status", "--check"]).status.code();
    eventually(30, "they are up again", healthy, |code| *code == Some(0)).await;

    assert!(
        expect_exit(&boards.ask("admin", 1, &["ca", "rotate", "--finish"]), 0).contains("nothing to finish")
    );
    assert!(
        expect_exit(&boards.ask("admin", 1, &["ca", "rotate"]), 0).contains("in addition to the old one")
    );
    assert!(expect_exit(&boards.ask("admin", 2, &["ca", "rotate"]), 0).contains("already"));
    let received =
        async || expect_exit(&boards.ask("admin", 0, &["ca", "show"]), 0).matches("trusts these").count();
    eventually(20, "every board trusts both authorities", received, |boards| *boards == 3).await;

    // Boards issue certificates of the new authority only after a delay, in which all can learn of it.
    tokio::time::sleep(Duration::from_secs(7)).await;
    for number in 0..3 {
        assert_eq!(expect_exit(&boards.ask("present", number, &["get", "gate"]), 0), "open");
    }
    assert_ne!(
        login_text(&boards.home("present")),
        before,
        "the login has a certificate of the new authority"
    );

    // The old token is still valid, because boards still present the authority that it names.
    expect_exit(&boards.ask("late", 2, &["login", &token]), 0);
    assert_eq!(expect_exit(&boards.ask("late", 1, &["get", "gate"]), 0), "open");

    // The rotation cannot be finished while a board is down.
    boards.nodes[2].kill();
    let stopped = expect_exit(&boards.ask("admin", 0, &["ca", "rotate", "--finish", "--timeout", "4s"]), 3);
    assert!(stopped.contains("board3"), "{stopped}");
    boards.nodes[2].start();
    assert!(
        expect_exit(&boards.ask("admin", 0, &["ca", "rotate", "--finish"]), 0).contains("no longer trusted")
    );
    assert!(
        expect_exit(&boards.ask("admin", 0, &["ca", "rotate", "--finish"]), 0).contains("nothing to finish")
    );

    let trusted = async || boards.nodes.iter().map(trusted_by).collect::<Vec<_>>();
    eventually(20, "no board trusts the old authority", trusted, |trusted| {
        trusted.iter().all(|trusted| trusted.len() == 1)
    })
    .await;

    let trusted = trusted_by(&boards.nodes[2]);
    boards.nodes.iter_mut().for_each(Node::kill);
    boards.nodes[2].start();
    tokio::time::sleep(GO_ON_TIME).await;
    assert_eq!(
        trusted_by(&boards.nodes[2]),
        trusted,
        "its state knows the old authority alone, and it waits for better news"
    );

    boards.nodes[..2].iter_mut().for_each(Node::start);
    let healthy = async || boards.ask("admin", 0, &["status", "--check"]).status.code();
    eventually(30, "they believe each other", healthy, |code| *code == Some(0)).await;
    for friend in ["present", "late"] {
        assert_eq!(expect_exit(&boards.ask(friend, 2, &["get", "gate"]), 0), "open", "{friend}");
    }
    let locked_out = expect_exit(&boards.ask("absent", 0, &["--timeout", "2s", "get", "gate"]), 5);
    assert!(locked_out.contains(" login TOKEN"), "{locked_out}");

    // Waiting longer does not help, whichever other nodes are down.
    boards.nodes[2].kill();
    let all = boards.nodes.iter().map(Node::address).collect::<Vec<_>>().join(",");
    for until in ["--ready", "--healthy"] {
        let begun = Instant::now();
        let ended = expect_exit(
            &client(&boards.home("absent"), &["--addr", &all, "--timeout", "90s", "wait", until]),
            5,
        );
        assert!(
            ended.contains(" login TOKEN") && begun.elapsed() < Duration::from_secs(45),
            "after {:?}: {ended}",
            begun.elapsed()
        );
    }

    assert!(
        expect_exit(&boards.ask("anonymous", 0, &["--timeout", "2s", "login", &token]), 5).contains("token"),
        "the old authority is what it names"
    );
    let token = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client"]), 0));
    expect_exit(&boards.ask("absent", 0, &["login", &token]), 0);
    assert_eq!(expect_exit(&boards.ask("absent", 1, &["get", "gate"]), 0), "open");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn wiped_board_rejoins_as_voter() {
    let mut boards = Boards::up::<4>("empty");
    within(90, "the boards come together", boards.close()).await;
    expect_exit(&boards.ask("admin", 0, &["set", "gate", "open"]), 0);
    let token = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new"]), 0));

    // This board is admitted as the planned fourth voter, but is wiped before it receives the answer. The
    // next board that joins finds all voter slots taken.
    let vanished = Who::Node(NodeApplicant { me: Some(fake_identity(NOBODY, "rusty-kv")) });
    let (mut admission, exporter) = connect_with(&token.parse().unwrap(), &boards.nodes[0].address()).await;
    admission
        .admit(admit_request(&token.parse().unwrap(), &exporter, vanished))
        .await
        .expect("it has a token");
    expect_exit(&boards.on_board(3, &["--addr", &boards.nodes[0].address(), "cluster", "join", &token]), 0);

    boards.nodes[2].kill();
    fs::remove_dir_all(boards.nodes[2].data_dir()).unwrap();
    boards.nodes[2].start();
    let socket = boards.nodes[2].data_dir().join("control.sock");
    eventually(10, "the board is up", async || socket.exists(), |up| *up).await;
    expect_exit(&boards.on_board(2, &["--addr", &boards.nodes[0].address(), "cluster", "join", &token]), 0);

    let members = async || {
        let text = expect_exit(&boards.ask("admin", 0, &["member", "list"]), 0);
        (text.matches("board3").count(), text.matches("  voter").count(), text)
    };
    eventually(
        90,
        "the new node has replaced the old one, and the fourth is a voter",
        members,
        |(self_and_old, voters, _)| (*self_and_old, *voters) == (1, 4),
    )
    .await;
    let healthy = async || boards.ask("admin", 0, &["status", "--check"]).status.code();
    eventually(30, "all voters are up", healthy, |code| *code == Some(0)).await;
    assert_eq!(expect_exit(&boards.ask("admin", 2, &["get", "gate"]), 0), "open");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn local_status_without_quorum() {
    let mut boards = Boards::up::<3>("alone");
    within(90, "the boards come together", boards.close()).await;
    let token = token_in(&expect_exit(&boards.by_root(&["token", "new"]), 0));

    // A power failure. The credentials on one card are readable by other users, and those on another card are
    // damaged.
    boards.nodes.iter_mut().for_each(Node::kill);
    let files: Vec<PathBuf> = boards.nodes.iter().map(|node| node.data_dir().join("papers.toml")).collect();
    fs::set_permissions(&files[0], fs::Permissions::from_mode(0o644)).unwrap();
    fs::write(&files[2], "format = 1\n").unwrap();

    boards.nodes[0].start();
    let status = async || boards.by_root(&["status"]);
    let status = expect_exit(
        &eventually(20, "the first board is up", status, |output| output.status.success()).await,
        0,
    );
    for part in
        ["unavailable", "1 of 3 voters is up", "board2 does not answer", "what the node of this board knows"]
    {
        assert!(status.contains(part), "{part}: {status}");
    }

    expect_exit(&boards.by_root(&["status", "--check"]), 11);
    assert!(expect_exit(&boards.by_root(&["--timeout", "2s", "get", "gate"]), 3).contains("quorum"));
    let joined = expect_exit(&boards.on_board(0, &["cluster", "join", &token]), 3);
    assert!(
        joined.contains("already")
            && joined.contains("no other board answers")
            && joined.contains("cluster recover"),
        "{joined}"
    );
    assert_eq!(mode(&files[0]), 0o600);
    assert_eq!(boards.nodes[0].count_logged("its key was readable by other users"), 1);

    boards.nodes[2].start();
    assert!(!boards.nodes[2].wait_for_end(20).success());
    let damaged = format!("{} is damaged", files[2].display());
    assert!(
        boards.nodes[2].log_text().contains(&damaged)
            && boards.nodes[2].log_text().contains("join as a new node; otherwise run")
    );
    boards.nodes[1].start();
    expect_exit(&boards.by_root(&["wait", "--ready"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn wait_outlasts_the_start_of_its_own_node() {
    let mut boards = Boards::up::<3>("starting");
    within(90, "the boards come together", boards.close()).await;
    let owner = boards.owner_of_first_board();

    boards.nodes[0].kill();
    let waits = ["--ready", "--healthy"].map(|until| {
        let mut wait = client_command(&owner, &["--timeout", "60s", "wait", until]);
        wait.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });

    // The other boards are in sight, and lock out whoever has no login.
    let refusal = expect_exit(&client(&boards.home("stranger"), &["--timeout", "60s", "wait", "--ready"]), 5);
    assert!(refusal.contains("no login"), "{refusal}");
    let refusal = expect_exit(&client(&owner, &["--timeout", "8s", "wait", "--ready"]), 5);
    assert!(refusal.contains("no login"), "{refusal}");

    boards.nodes[0].start();
    for wait in waits {
        expect_exit(&wait.wait_with_output().unwrap(), 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn errors_name_the_nodes_that_hang() {
    let boards = Boards::up::<3>("frozen");
    within(90, "the boards come together", boards.close()).await;
    let owner = boards.owner_of_first_board();

    boards.nodes[0].signal(Signal::STOP);
    let refusal = expect_exit(&client(&owner, &["--timeout", "8s", "wait", "--ready"]), 5);
    assert!(refusal.contains("the node of this board does not answer"), "{refusal}");
    assert!(!refusal.contains("sudo"), "{refusal}");

    // With more than the default timeout, the client searches again and again. No single search takes 5 s.
    boards.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    let error = expect_exit(&client(&boards.home("admin"), &["--timeout", "12s", "get", "k"]), 3);
    for node in &boards.nodes {
        assert!(error.contains(&node.address()), "{error}");
    }
    let (_, waited) = error.split_once(" within ").expect(&error);
    assert!(waited.split(' ').next().unwrap().parse::<f32>().unwrap() > 5.0, "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn removed_board_returns_as_a_new_node() {
    let mut boards = Boards::up::<3>("out");
    within(90, "the boards come together", boards.close()).await;

    let noted =
        async || fs::read_to_string(boards.nodes[2].data_dir().join("peers.toml")).unwrap_or_default();
    let others = [0, 1].map(|number| boards.nodes[number].port.to_string());
    eventually(60, "it has noted where the others are", noted, |text| {
        others.iter().all(|port| text.contains(port))
    })
    .await;

    // Anybody who has the board's card can use its credentials to ask the other nodes, without a login.
    boards.nodes[2].stop(Signal::TERM);
    let data_dir = boards.nodes[2].data_dir().to_str().unwrap().to_owned();
    let papers = boards.nodes[2].data_dir().join("papers.toml");
    let mut damaged = fs::read(&papers).unwrap();
    damaged[0] = 0xff;
    let recover = [
        "--timeout",
        "5s",
        "cluster",
        "recover",
        "--accept-loss",
        "--yes",
        "rusty-kv",
        "--data-dir",
        &data_dir,
    ];
    fs::write(&papers, "").unwrap();
    let refused = expect_exit(&client(&boards.home("root"), &recover), 5);
    assert!(refused.contains("recover there, or switch it off"), "{refused}");

    fs::write(&papers, &damaged).unwrap();
    let refused = expect_exit(&client(&boards.home("root"), &recover), 5);
    assert!(fs::read(&papers).unwrap() == damaged, "the copy in the file is used, and nothing is written");
    assert!(
        refused.contains("the cluster has a leader") && refused.contains("2 of 3 voters answer"),
        "{refused}"
    );

    boards.nodes[2].start();
    expect_exit(&boards.ask("admin", 0, &["wait", "--healthy"]), 0);
    let removed = expect_exit(&boards.ask("admin", 0, &["member", "remove", "board3", "--yes"]), 0);
    assert!(removed.contains("erase that one") && removed.contains(" ca rotate --finish"), "{removed}");

    // The removed node continues to run but has no authority. A client that contacts it first goes on to the
    // other nodes.
    let friend = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client"]), 0));
    let both = [2, 0].map(|number| boards.nodes[number].address()).join(",");
    expect_exit(&client(&boards.home("friend"), &["--addr", &both, "login", &friend]), 0);

    // The old id is never accepted again, and the message says how to join again.
    let token = token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new"]), 0));
    let out = expect_exit(
        &boards.on_board(2, &["--addr", &boards.nodes[0].address(), "cluster", "join", &token]),
        5,
    );
    assert!(out.contains("was removed") && out.contains("add --yes rusty-kv"), "{out}");

    boards.nodes[2].stop(Signal::TERM);
    let refused = expect_exit(&client(&boards.home("root"), &recover), 5);
    assert!(refused.contains("removed"), "{refused}");
    fs::remove_dir_all(&data_dir).unwrap();
    boards.nodes[2].start();
    let socket = boards.nodes[2].socket();
    eventually(10, "the board is up", async || socket.exists(), |up| *up).await;

    // Without a token, the cluster would wait for the node in vain.
    let id = expect_exit(&boards.nodes[2].local_cli(&["-o", "json", "status"]), 0);
    let id = id.split("\"node_id\":\"").nth(1).expect("it says who it is")[..16].to_owned();
    let refused = expect_exit(&boards.ask("admin", 0, &["member", "add", &id]), 1);
    assert!(refused.contains("no node is called"), "{refused}");
    expect_exit(&boards.on_board(2, &["--addr", &boards.nodes[0].address(), "cluster", "join", &token]), 0);
    expect_exit(&boards.ask("admin", 0, &["wait", "--healthy"]), 0);

    // With a confirmation, nothing has to be wiped.
    expect_exit(&boards.ask("admin", 0, &["member", "remove", "board3", "--yes"]), 0);
    let join = ["--addr", &boards.nodes[0].address(), "cluster", "join", &token, "--yes", "rusty-kv"];
    assert!(expect_exit(&boards.on_board(2, &join), 0).contains("has left its cluster"));
    expect_exit(&boards.ask("admin", 0, &["wait", "--healthy"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn login_on_a_full_disk_spends_no_token() {
    let boards = Boards::up::<3>("full-home");
    within(90, "the boards come together", boards.close()).await;
    let token =
        token_in(&expect_exit(&boards.ask("admin", 0, &["token", "new", "--client", "--uses", "1"]), 0));

    let home = SmallDisk::mount(boards.scratch.path(), "home", 16 << 20);
    fs::create_dir_all(home.path().join(".config/rusty-kv/logins")).unwrap();
    let login = || client(home.path(), &["--addr", &boards.nodes[0].address(), "login", &token]);
    home.fill();
    // Large writes leave a few blocks.
    let crumbs = (0..u32::MAX).map(|number| home.path().join(number.to_string()));
    crumbs.map_while(|crumb| fs::write(crumb, "x").ok()).for_each(drop);
    assert!(expect_exit(&login(), 7).contains("No space left"));
    home.free_up();
    expect_exit(&login(), 0);
}

/// A user mistook unreachable boards for lost ones and made a new cluster from the data on one card. In that
/// cluster, all other boards are removed members. They go on as long as they have a leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn quorum_ignores_recovered_board() {
    let mut boards = Boards::up::<3>("recovered");
    within(90, "the boards come together", boards.close()).await;

    boards.nodes.iter_mut().for_each(Node::kill);
    let data_dir = boards.nodes[0].data_dir().to_str().unwrap().to_owned();
    let recover = [
        "--timeout",
        "5s",
        "cluster",
        "recover",
        "--accept-loss",
        "--yes",
        "rusty-kv",
        "--data-dir",
        &data_dir,
    ];
    expect_exit(&client(&boards.home("root"), &recover), 0);

    // A caller whose TLS handshake fails comes first, from the same address as the other boards.
    let earlier = boards.nodes[0].count_logged("refused a caller");
    boards.nodes[0].start();
    let stray = async || {
        const EMPTY_CLIENT_HELLO: [u8; 9] = [0x16, 3, 1, 0, 4, 1, 0, 0, 0];
        if let Ok(mut socket) = std::net::TcpStream::connect(boards.nodes[0].address()) {
            std::io::Write::write_all(&mut socket, &EMPTY_CLIENT_HELLO).unwrap();
        }
        boards.nodes[0].count_logged("refused a caller")
    };
    eventually(60, "it refuses the stranger", stray, |count| *count > earlier).await;

    // The others elect a leader while it is silent. A busy machine must not cost them that leader.
    boards.nodes[0].signal(Signal::STOP);
    for node in &mut boards.nodes[1..] {
        node.args.extend(["--heartbeat-ms", "200", "--election-ms", "3000-6000"].map(String::from));
        node.start();
    }
    let write = || boards.ask("admin", 1, &["--timeout", "5s", "set", "gate", "open"]).status.code();
    eventually(30, "the others serve", async || write(), |code| *code == Some(0)).await;

    boards.nodes[0].signal(Signal::CONT);
    let refused = async || boards.nodes[0].log_text();
    eventually(60, "it rejects the others as removed", refused, |log| log.contains("a removed node")).await;
    let end = Instant::now() + GO_ON_TIME;
    while Instant::now() < end {
        assert_eq!(write(), Some(0));
        assert_eq!(expect_exit(&boards.ask("admin", 2, &["--timeout", "5s", "get", "gate"]), 0), "open");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cluster_name_must_match() {
    let mut boards = Boards::up::<3>("name");
    let socket = boards.nodes[0].socket();
    let up = async || UnixStream::connect(&socket).is_ok();
    eventually(10, "the first board is up", up, |up| *up).await;

    let create = ["cluster", "create", "--cluster", "attic"];
    let refused = expect_exit(&boards.on_board(0, &create), 2);
    assert!(refused.contains("\"rusty-kv\", not to \"attic\"") && refused.contains("[cluster]"), "{refused}");

    // The service runs under the default name until it is configured.
    boards.nodes[0].stop(Signal::TERM);
    boards.nodes[0].args.extend(["--cluster", "attic"].map(String::from));
    boards.nodes[0].start();
    eventually(10, "it is up again", up, |up| *up).await;
    let token = token_in(&expect_exit(&boards.on_board(0, &create), 0));
    assert!(expect_exit(&boards.on_board(0, &create), 0).contains("already"));
    assert!(
        expect_exit(&boards.on_board(0, &["cluster", "create", "--cluster", "barn"]), 2)
            .contains("keeps its name")
    );

    let other = expect_exit(
        &boards.on_board(1, &["--addr", &boards.nodes[0].address(), "cluster", "join", &token]),
        5,
    );
    assert!(
        other.contains("\"rusty-kv\"") && other.contains("\"attic\"") && other.contains("cluster.name"),
        "{other}"
    );
}

/// The authorities in a node's credentials.
fn trusted_by(node: &Node) -> Vec<toml::Value> {
    let text = fs::read_to_string(node.data_dir().join("papers.toml")).unwrap();
    text.parse::<toml::Table>().unwrap()["authorities"].as_array().unwrap().clone()
}

/// The contents of a user's only login file.
fn login_text(home: &Path) -> String {
    let logins = home.join(".config/rusty-kv/logins");
    let [login] = &Vec::from_iter(fs::read_dir(logins).unwrap().flatten())[..] else { panic!("one login") };
    fs::read_to_string(login.path()).unwrap()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}
