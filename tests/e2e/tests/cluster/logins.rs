//! Logins are listed and revoked, and the recipes of `docs/security.md` work.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Output, Stdio};

use e2e::web::Request;
use e2e::{Cluster, Discovery, client, client_command, eventually, expect_exit, token_in};
use serde_json::Value;

/// A user with a home directory of their own.
struct User {
    home: PathBuf,
    addresses: String,
}

impl User {
    fn new(cluster: &Cluster, name: &str) -> User {
        let home = cluster.path().join(name);
        fs::create_dir_all(&home).unwrap();
        User { home, addresses: cluster.addresses() }
    }

    /// Creates a user, and logs them in with a new token. Returns the user and the token.
    fn logged_in(cluster: &Cluster, name: &str, role: &str) -> (User, String) {
        let token = token_in(&cluster.cli(&["token", "new", "--client", "--name", name, "--role", role], 0));
        let user = User::new(cluster, name);
        expect_exit(&user.run(&["login", &token]), 0);
        (user, token)
    }

    /// Lets the user find this node's socket at a default path, as root does on a board.
    fn link_socket(&self, node: &e2e::Node) {
        let dir = self.home.join(".local/state/rusty-kv/50051");
        fs::create_dir_all(&dir).unwrap();
        std::os::unix::fs::symlink(node.socket(), dir.join("control.sock")).unwrap();
    }

    fn run(&self, args: &[&str]) -> Output {
        self.run_at(&self.addresses, args)
    }

    fn run_at(&self, address: &str, args: &[&str]) -> Output {
        client(&self.home, &[&["--addr", address], args].concat())
    }

    /// Runs a command as the units of backups and mirrors do.
    fn run_in_unit(&self, args: &[&str]) -> Output {
        client_command(&self.home, args).env("RUSTY_KV_PREFER_SOCKET", "1").output().unwrap()
    }

    /// Starts a command in the background. Its stdout goes to a file named `args[0]` in the user's home.
    fn start(&self, args: &[&str]) -> Background {
        let mut command = client_command(&self.home, &[&["--addr", &self.addresses], args].concat());
        let output = fs::File::create(self.home.join(args[0])).unwrap();
        Background(command.stdout(output).stderr(Stdio::null()).spawn().unwrap())
    }

    #[track_caller]
    fn assert_revoked_at(&self, address: &str) {
        let refusal = expect_exit(&self.run_at(address, &["status"]), 5);
        assert!(refusal.contains("this login was revoked"), "{refusal}");
    }
}

/// A background process that is killed when dropped.
pub struct Background(pub Child);

impl Background {
    pub async fn exit_code(&mut self) -> Option<i32> {
        let ended = || std::future::ready(self.0.try_wait().unwrap());
        eventually(30, "the command ends", ended, Option::is_some).await?.code()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ended_before = self.0.kill();
        let _status = self.0.wait();
    }
}

/// Parses a command's stdout as a sequence of JSON values.
pub fn objects(output: &Output) -> Vec<Value> {
    serde_json::Deserializer::from_slice(&output.stdout).into_iter().map(Result::unwrap).collect()
}

fn listed(cluster: &Cluster, name: &str) -> Option<Value> {
    objects(&cluster.command(&["-o", "json", "login", "list"]))
        .into_iter()
        .find(|login| login["name"] == name)
}

async fn closed_cluster(test: &str) -> Cluster {
    let cluster = Cluster::new(test, 3, Discovery::Mdns).serving_http().closed().await;
    let list = async || cluster.command(&["login", "list"]);
    eventually(30, "logins are recorded", list, |output| output.status.success()).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_laptop_is_locked_out() {
    let mut cluster = closed_cluster("lost-laptop").await;
    let (laptop, token) = User::logged_in(&cluster, "laptop", "admin");
    let (desk, _) = User::logged_in(&cluster, "desk", "write");

    assert!(expect_exit(&laptop.run(&["whoami"]), 0).starts_with("laptop (login "));
    assert!(expect_exit(&cluster.nodes[0].local_cli(&["whoami"]), 0).starts_with("root on this board"));
    expect_exit(&desk.run(&["login", "list"]), 5);
    expect_exit(&desk.run(&["login", "revoke", "laptop"]), 5);
    expect_exit(&laptop.run(&["set", "seen/1", "before"]), 0);
    cluster.cli(&["backup", "disk"], 0);

    // The laptop is in constant use, and has renewed its certificate for the next authority.
    cluster.cli(&["ca", "rotate"], 0);
    let renewed =
        async || laptop.run(&["ca", "show"]).status.success() && desk.run(&["list"]).status.success();
    eventually(30, "both still work", renewed, |works| *works).await;

    let mut watch = laptop.start(&["watch", "--from", "0", "seen/"]);
    let mut lock = laptop.start(&["lock", "job", "--", "/bin/sh", "-c", "echo held; exec /bin/sleep 600"]);
    let printed = |command: &str| fs::read_to_string(laptop.home.join(command)).unwrap();
    let has_begun = async || printed("watch").contains("seen/1") && printed("lock").contains("held");
    eventually(30, "the watch and the lock have begun", has_begun, |begun| *begun).await;
    let used = async || listed(&cluster, "laptop");
    eventually(30, "its use is listed", used, |login| login.as_ref().unwrap()["last_use_ms"].is_u64()).await;

    // The old leader is down while its successor revokes the login.
    let leader = cluster.settled().await;
    cluster.nodes[leader].kill();
    let said = cluster.cli(&["--timeout", "60s", "login", "revoke", "laptop"], 0);
    assert!(said.contains("so is the token") && said.contains("notify list"), "{said}");
    cluster.cli(&["set", "seen/2", "after"], 0);
    assert_eq!(watch.exit_code().await, Some(5));
    assert_eq!(lock.exit_code().await, Some(124));
    assert!(!printed("watch").contains("seen/2"));
    expect_exit(&desk.run(&["--timeout", "60s", "lock", "job", "--", "/bin/true"]), 0);
    assert!(expect_exit(&User::new(&cluster, "thief").run(&["login", &token]), 5).contains("revoked"));

    cluster.nodes[leader].start();
    cluster.converged().await;
    cluster.nodes.iter().for_each(|node| laptop.assert_revoked_at(&node.address()));

    // Neither a restore nor a power cut brings the login back, even at a board that starts alone.
    cluster.cli(&["restore", "disk"], 0);
    cluster.nodes.iter_mut().for_each(e2e::Node::kill);
    cluster.nodes[leader].start();
    let address = cluster.nodes[leader].address();
    let answers = async || laptop.run_at(&address, &["status"]).status.code();
    eventually(30, "the board answers", answers, |code| *code != Some(3)).await;
    laptop.assert_revoked_at(&address);

    cluster.followers(leader).into_iter().for_each(|index| cluster.nodes[index].start());
    cluster.settled().await;
    assert_eq!(listed(&cluster, "laptop"), None);
    assert!(cluster.cli(&["login", "revoke", "laptop"], 0).contains("was revoked before"));
    expect_exit(&desk.run(&["get", "seen/2"]), 0);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn logout_revokes_and_token_revoke_does_not() {
    let mut cluster = closed_cluster("logout").await;
    let (first, token) = User::logged_in(&cluster, "shared", "read");
    let second = User::new(&cluster, "second");
    expect_exit(&second.run(&["login", &token]), 0);

    assert!(cluster.cli(&["login", "revoke", "shared"], 2).contains("--all"));
    cluster.cli(&["login", "revoke", "nobody"], 1);
    let token_id = listed(&cluster, "shared").unwrap()["token_id"].as_str().unwrap().to_owned();
    assert_eq!(cluster.cli(&["token", "revoke", &token_id], 0).matches("shared (").count(), 2);

    // Root's commands add no logins.
    expect_exit(&cluster.nodes[0].local_cli(&["list"]), 0);
    let list = async || {
        [&first, &second].iter().for_each(|user| drop(expect_exit(&user.run(&["list"]), 0)));
        objects(&cluster.command(&["-o", "json", "login", "list"]))
    };
    let logins =
        eventually(30, "all are used", list, |all| all.iter().all(|one| one["last_use_ms"].is_u64())).await;
    assert_eq!(logins.len(), 3, "{logins:?}");

    let copy = User::new(&cluster, "copy");
    let (from, to) = (first.home.join(".config/rusty-kv/logins"), copy.home.join(".config/rusty-kv/logins"));
    fs::create_dir_all(&to).unwrap();
    let file = fs::read_dir(&from).unwrap().next().unwrap().unwrap();
    fs::copy(file.path(), to.join(file.file_name())).unwrap();

    assert!(expect_exit(&first.run(&["logout"]), 0).contains("the login is revoked"));
    assert!(!file.path().exists());
    expect_exit(&first.run(&["logout"]), 1);
    cluster.converged().await;
    copy.assert_revoked_at(&copy.addresses);
    expect_exit(&second.run(&["list"]), 0);

    let token = token_in(&cluster.cli(&["token", "new", "--client"], 0));
    assert!(expect_exit(&second.run(&["login", &token]), 0).contains("it replaces the login"));

    cluster.nodes.iter_mut().for_each(e2e::Node::kill);
    let said = expect_exit(&second.run(&["--timeout", "1s", "logout"]), 0);
    assert!(said.contains("is deleted") && said.contains(" login revoke "), "{said}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn revocation_arrives_with_a_snapshot() {
    let mut cluster = closed_cluster("revoked-snapshot").await;
    let (laptop, _) = User::logged_in(&cluster, "laptop", "write");

    let absent = cluster.followers(cluster.settled().await)[0];
    cluster.nodes[absent].kill();
    cluster.cli(&["login", "revoke", "laptop"], 0);
    let revoked = cluster.leader_status().await.applied_index;

    for present in cluster.followers(absent) {
        let compact = async || {
            cluster.command(&["compact", "--node", &cluster.nodes[present].name]);
            cluster.kv(present).status().await.map_or(0, |status| status.mark_index)
        };
        eventually(30, "the revocation has left the log", compact, |mark| *mark >= revoked).await;
    }

    let before = cluster.nodes[absent].count_logged("a snapshot is installed");
    cluster.nodes[absent].start();
    cluster.converged().await;
    assert!(cluster.nodes[absent].count_logged("a snapshot is installed") > before);
    laptop.assert_revoked_at(&cluster.nodes[absent].address());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lost_phone_is_locked_out() {
    let mut cluster = closed_cluster("lost-phone").await;
    cluster.bucket("photos").await;
    let app = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(1);
    app.put("photos/1", "picture").await.unwrap().expect("200");

    let new_link = || {
        let made = objects(&cluster.command(&["-o", "json", "page"])).remove(0);
        format!("Bearer {}", made["links"][0].as_str().unwrap().split_once("#pass=").unwrap().1)
    };
    let send = async |method: &'static str, path: &str, header: &str, value: &str| {
        let request = Request::new(&app.address, method, path).header("sec-fetch-site", "same-origin");
        request.header(header, value).send().await.unwrap()
    };

    let link = new_link();
    let session = send("POST", "-/login", "authorization", &link).await.expect("200");
    let cookie = session.header("set-cookie").unwrap().split(';').next().unwrap();
    send("GET", "photos/1", "cookie", cookie).await.expect("200");

    cluster.cli(&["key", "rotate", "page"], 0);
    cluster.cli(&["key", "revoke", "phone"], 0);
    send("GET", "photos/1", "cookie", cookie).await.expect_one_of(&["401", "403"]);
    send("POST", "-/login", "authorization", &link).await.expect_one_of(&["401", "403"]);
    app.get("photos/1").await.unwrap().expect("403 InvalidAccessKeyId");
    let renewed = send("POST", "-/login", "authorization", &new_link()).await.expect("200");
    let renewed = renewed.header("set-cookie").unwrap().split(';').next().unwrap();

    // A board that starts without a quorum cannot apply its log.
    cluster.nodes.iter_mut().for_each(e2e::Node::kill);
    cluster.nodes[1].start();
    let status = async |cookie: &str| {
        let request = Request::new(&app.address, "GET", "-/state").header("sec-fetch-site", "same-origin");
        request.header("cookie", cookie).send().await.ok().map(|response| response.status)
    };
    eventually(30, "the page shows the boards", async || status(renewed).await, |got| *got == Some(200))
        .await;
    assert!(status(cookie).await.is_some_and(|status| status != 200));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn stolen_card_is_locked_out() {
    let mut cluster = closed_cluster("stolen-card").await;
    // This login stands for any certificate that the key on the stolen card can sign.
    let (forged, _) = User::logged_in(&cluster, "forged", "admin");
    let stolen = cluster.nodes[2].name.clone();
    cluster.nodes[2].kill();

    let root =
        |args: &[&str]| expect_exit(&cluster.nodes[0].local_cli(&[&["--timeout", "60s"], args].concat()), 0);
    root(&["member", "remove", &stolen, "--yes"]);
    root(&["ca", "rotate"]);
    root(&["ca", "rotate", "--finish"]);
    root(&["ca", "rotate", "--https", "--yes"]);

    expect_exit(&forged.run(&["list"]), 5);
    assert!(!root(&["login", "list"]).contains("forged"));

    let token = token_in(&root(&["token", "new", "--client", "--name", "desk"]));
    let desk = User::new(&cluster, "desk");
    expect_exit(&desk.run(&["login", &token]), 0);
    expect_exit(&desk.run(&["set", "key", "value"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn refusals_on_a_board_name_their_cause() {
    let cluster = closed_cluster("board-refusals").await;
    let root = User::new(&cluster, "root");
    root.link_socket(&cluster.nodes[0]);
    let as_admin = ["login", "list"];

    let token = token_in(&cluster.cli(&["token", "new", "--client", "--role", "read"], 0));
    assert!(expect_exit(&root.run(&["login", &token]), 0).contains(" logout`"));
    assert!(expect_exit(&client(&root.home, &as_admin), 5).contains("rusty-kv logout"));
    expect_exit(&root.run_in_unit(&as_admin), 0);
    expect_exit(&client(&root.home, &["logout"]), 0);
    expect_exit(&client(&root.home, &as_admin), 0);

    // A board that is no member has only its login.
    let mut blank = Cluster::new("board-blank", 1, Discovery::Mdns);
    blank.nodes[0].args = ["--interface", "lo"].map(String::from).into();
    blank.start();
    let outsider = User::new(&cluster, "outsider");
    outsider.link_socket(&blank.nodes[0]);
    let refusal = async || expect_exit(&outsider.run(&["list"]), 5);
    eventually(30, "the advice is to join", refusal, |refusal| refusal.contains("cluster join")).await;
    assert!(!expect_exit(&outsider.run(&["login", &token]), 0).contains("logout"));
    expect_exit(&outsider.run_in_unit(&["list"]), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unit_on_a_member_keeps_its_login_to_another_cluster() {
    let own = closed_cluster("unit-own").await;
    let mut other = closed_cluster("unit-other").await;
    other.cli(&["set", "place", "elsewhere"], 0);
    let (root, _) = User::logged_in(&other, "root", "admin");
    root.link_socket(&own.nodes[0]);

    assert!(expect_exit(&root.run_in_unit(&["get", "place"]), 0).contains("elsewhere"));

    // With several logins and none of their clusters in reach, the board's own is no substitute.
    let mut former = closed_cluster("unit-former").await;
    let token = token_in(&former.cli(&["token", "new", "--client"], 0));
    expect_exit(&root.run_at(&former.addresses(), &["login", &token]), 0);
    other.nodes.iter_mut().chain(&mut former.nodes).for_each(e2e::Node::kill);
    expect_exit(&root.run_in_unit(&["--timeout", "2s", "list"]), 3);
}
