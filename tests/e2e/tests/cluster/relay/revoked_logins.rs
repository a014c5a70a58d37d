//! A revoked login stores and reads nothing at a board that has not applied the revocation. Other logins wait for that
//! board.

use std::pin::pin;
use std::time::Duration;

use client::{Login, Logins};
use e2e::calls::{self, Calls};
use e2e::{
    Cluster, Discovery, Failure, HungSync, Kv, Noise, TlsClient, call_raw, client_ok, eventually, token_in,
};
use prost::Message;
use proto::v1::trash_client::TrashClient;
use proto::v1::{self, Outcome};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use trust::KeyPair;

use super::deposed_uploads::RunningUpload;
use super::{make_leader, transact, upload};

const LAGGING: usize = 2;
const SMALL_BYTES: u64 = 900;
const LARGE_BYTES: u64 = 200_000;
/// The time that requests get to arrive before the board catches up. Later ones must have the same result.
const HEAD_START: Duration = Duration::from_millis(500);
/// Longer than a read barrier waits, and than a client retries at a busy node.
const LONG_WAIT: Duration = Duration::from_secs(7);
/// How many uploads may wait for their board to catch up, and the `max_uploads` of these tests.
const UPLOADS_MAX: usize = 8;

/// Requests that run side by side, each with its name.
struct Requests {
    kv: Kv,
    running: JoinSet<(&'static str, Result<(), Failure>)>,
}

impl Requests {
    fn at(kv: &Kv) -> Requests {
        Requests { kv: kv.clone(), running: JoinSet::new() }
    }

    fn start<T, F>(&mut self, name: &'static str, request: impl FnOnce(Kv) -> F)
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let response = request(self.kv.clone());
        self.running.spawn(async move { (name, response.await.map(drop)) });
    }

    fn call(&mut self, path: &'static str, request: impl Message) {
        let message = request.encode_to_vec().into();
        self.start(path, |kv| async move { Ok(call_raw(kv.channel(), path, message).await?) });
    }

    async fn assert_all(self, is_expected: impl Fn(&Result<(), Failure>) -> bool) {
        let mut results = self.running.join_all().await;
        results.retain(|(_, result)| !is_expected(result));
        assert!(results.is_empty(), "{results:?}");
    }
}

/// The existing items that `other_requests` copies, restores or revokes.
struct Targets {
    source_revision: u64,
    trash_entry: u64,
    login: u64,
    access_key: String,
}

impl Targets {
    async fn create(cluster: &Cluster) -> Targets {
        cluster.bucket("docs").await;
        let kv = cluster.kv(LAGGING);
        kv.set(b"kept", "1").await.unwrap();
        kv.set(b"docs/trashed", "1").await.unwrap();
        kv.delete(b"docs/trashed").await.unwrap();
        let list = v1::ListTrashEntriesRequest { prefix: "docs/".into(), ..Default::default() };
        let trash = TrashClient::new(kv.channel()).list_trash_entries(list).await.unwrap().into_inner();
        Targets {
            source_revision: transact(&kv, "source", 0).await.unwrap(),
            trash_entry: trash.entries[0].id,
            login: log_in(cluster, "desk").id().unwrap(),
            access_key: cluster.access_key("camera", &[]).await.id,
        }
    }
}

/// Starts the writes that a board relays however far it lags.
fn blind_writes(kv: &Kv) -> Requests {
    let mut requests = Requests::at(kv);
    requests.start("Set", |kv| async move { kv.set(b"set", "1").await });
    requests.start("Delete", |kv| async move { kv.delete(b"kept").await });
    requests.start("Transact", |kv| async move { transact(&kv, "transacted", 0).await });
    requests.start("Transact with a TTL", |kv| async move { transact(&kv, "expiring", 600).await });
    requests.start("small Upload", |kv| upload_of(kv, SMALL_BYTES));
    requests
}

/// Starts requests of the other kinds. Most of them wait until the board has caught up, and none depends on
/// another.
fn other_requests(kv: &Kv, targets: &Targets) -> Requests {
    let mut requests = Requests::at(kv);
    requests.start("Get", |kv| async move { kv.get(b"source").await });
    requests.start("Download", |kv| async move { kv.digest(b"source").await });
    requests.call("/rustykv.v1.Kv/List", v1::ListRequest::default());
    requests.start("Get in Calls", |kv| async move { Calls::open(&kv).await?.get(b"source").await });
    requests.start("Set in Calls", set_in_calls);
    requests.start("large Upload", |kv| upload_of(kv, LARGE_BYTES));
    let revision = targets.source_revision;
    let copy = v1::CopyRequest { from: "source".into(), revision, to: "copy".into(), ..Default::default() };
    requests.call("/rustykv.v1.Kv/Copy", copy);

    let records = vec![v1::BackupRecord { key: "restored".into(), ..Default::default() }];
    requests.call("/rustykv.v1.Backup/RestoreKeys", v1::RestoreKeysRequest { records, ..Default::default() });
    let ids = vec![targets.trash_entry];
    let restore = v1::RestoreTrashEntriesRequest { bucket: "docs".into(), ids, overwrite: false };
    requests.call("/rustykv.v1.Trash/RestoreTrashEntries", restore);
    let bucket = v1::CreateBucketRequest { name: "created".into(), with_trash: false };
    requests.call("/rustykv.v1.Objects/CreateBucket", bucket);
    let settings = Some(v1::SharedSettings { router_id: Some(77), ..Default::default() });
    requests.call("/rustykv.v1.Settings/SetSettings", v1::SetSettingsRequest { settings, force: true });

    let new_key = v1::NewAccessKeyRequest { name: "another".into(), ..Default::default() };
    requests.call("/rustykv.v1.Objects/NewAccessKey", new_key);
    let id = targets.access_key.clone();
    requests.call("/rustykv.v1.Objects/RevokeAccessKey", v1::RevokeAccessKeyRequest { id });
    requests.call("/rustykv.v1.Logins/RevokeLogin", v1::RevokeLoginRequest { id: targets.login });
    requests.call("/rustykv.v1.Trust/NewToken", v1::NewTokenRequest::default());
    let csr = KeyPair::make().and_then(|key| key.csr()).unwrap().into();
    requests.call("/rustykv.v1.Trust/Renew", v1::RenewRequest { csr });
    requests
}

async fn upload_of(kv: Kv, bytes: u64) -> Result<v1::UploadResponse, Failure> {
    upload(&kv, bytes, Noise::new(1, bytes).hash()).await
}

async fn set_in_calls(kv: Kv) -> Result<(), Failure> {
    let mut stream = Calls::open(&kv).await?;
    stream.send(1, Some(calls::set(b"called", "1"))).await?;
    stream.next().await?.1.map(drop)
}

/// Starts a closed cluster that node 0 leads. Syncs in `folder` of the follower [`LAGGING`] can be made to
/// hang.
async fn cluster_with_hung(test: &str, folder: &str) -> (Cluster, HungSync) {
    let mut cluster = Cluster::new(test, 3, Discovery::Mdns).with_slow_timing();
    cluster.set("RUSTY_KV_LIMITS_MAX_UPLOADS", &UPLOADS_MAX.to_string());
    let disk = HungSync::new(cluster.path(), folder);
    cluster.nodes[LAGGING].env.extend(disk.env());
    let cluster = cluster.closed().await;
    make_leader(&[0, 1, 2].map(|index| cluster.kv(index)), 0).await;
    (cluster, disk)
}

/// Logs in a new administrator, and returns the login.
fn log_in(cluster: &Cluster, name: &str) -> Login {
    let token = token_in(&cluster.cli(&["token", "new", "--client", "--name", name, "--role", "admin"], 0));
    let home = cluster.path().join(name);
    std::fs::create_dir(&home).unwrap();
    client_ok(&home, &["--addr", &cluster.addresses(), "login", &token]);
    Logins::at(home.join(".config/rusty-kv/logins")).load().remove(0)
}

fn connect_to_lagging(cluster: &Cluster, login: &Login) -> Kv {
    Kv::with_tls(&cluster.nodes[LAGGING].address(), &TlsClient::of(login))
}

fn cli_at_first_node(cluster: &Cluster, args: &[&str]) -> String {
    let printed = client_ok(cluster.path(), &[&["--addr", &cluster.nodes[0].address()], args].concat());
    String::from_utf8(printed).unwrap()
}

/// Lists the keys, buckets, access keys and settings, which the requests would change.
fn contents(cluster: &Cluster) -> [String; 4] {
    let lists: [&[&str]; 4] = [&["list"], &["bucket", "list"], &["key", "list"], &["cluster", "set"]];
    lists.map(|list| cli_at_first_node(cluster, &[&["-o", "json"], list].concat()))
}

fn is_revoked(result: &Result<(), Failure>) -> bool {
    result.as_ref().is_err_and(|failure| failure.message.contains("this login was revoked"))
}

fn is_refused(result: &Result<(), Failure>) -> bool {
    result.as_ref().is_err_and(|failure| failure.outcome != Outcome::Unknown)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lagging_follower_serves_only_other_logins() {
    let (cluster, log) = cluster_with_hung("lagging-login", "raft/").await;
    let targets = Targets::create(&cluster).await;
    let laptop = connect_to_lagging(&cluster, &log_in(&cluster, "laptop"));
    laptop.get(b"source").await.unwrap();

    log.begin();
    cli_at_first_node(&cluster, &["login", "revoke", "laptop"]);

    blind_writes(&cluster.kv(LAGGING)).assert_all(Result::is_ok).await;
    cluster.kv(LAGGING).set(b"kept", "1").await.unwrap();

    let before = contents(&cluster);
    blind_writes(&laptop).assert_all(is_revoked).await;
    other_requests(&laptop, &targets).assert_all(is_refused).await;
    assert!(cluster.nodes.iter().all(|node| node.blobs().is_empty()), "the upload has taken space");
    laptop.status().await.expect("the board still does not know of the revocation");

    // These requests were accepted before the board caught up, and some continue in tasks of their own.
    let waiting = other_requests(&laptop, &targets);
    sleep(HEAD_START).await;
    log.end();
    waiting.assert_all(Result::is_err).await;
    cluster.converged().await;
    assert_eq!(contents(&cluster), before);
    assert!(cluster.cli(&["login", "list"], 0).contains("desk"));

    // The same requests succeed with a valid login.
    other_requests(&cluster.kv(cluster.settled().await), &targets).assert_all(Result::is_ok).await;
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn new_leader_applies_its_log_before_it_accepts_a_login() {
    let (cluster, state) = cluster_with_hung("lagging-leader", "state.").await;
    let nodes = [0, 1, 2].map(|index| cluster.kv(index));
    let [earlier, laptop] =
        ["earlier", "laptop"].map(|name| connect_to_lagging(&cluster, &log_in(&cluster, name)));
    laptop.set(b"kept", "1").await.unwrap();
    laptop.get(b"kept").await.unwrap();

    // Apply flushes the state after a revocation, so it hangs at the first one. The log still receives the second.
    state.begin();
    cli_at_first_node(&cluster, &["login", "revoke", "earlier"]);
    let status = async || earlier.status().await.map(drop).map_err(Failure::from);
    eventually(20, "apply has reached the first revocation", status, is_revoked).await.unwrap_err();
    cli_at_first_node(&cluster, &["login", "revoke", "laptop"]);
    make_leader(&nodes, LAGGING).await;
    laptop.status().await.expect("the leader does not know of the revocation");

    let mut revoked = blind_writes(&laptop);
    revoked.start("large Upload", |kv| upload_of(kv, LARGE_BYTES));
    revoked.start("Set in Calls", set_in_calls);
    let mut allowed = Requests::at(&nodes[LAGGING]);
    allowed.start("Set", |kv| async move { kv.set(b"owner", "1").await });

    sleep(HEAD_START).await;
    state.end();
    revoked.assert_all(Result::is_err).await;
    allowed.assert_all(Result::is_ok).await;

    cluster.converged().await;
    assert_eq!(cli_at_first_node(&cluster, &["list"]), "kept\nowner\n");
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_client_waits_until_a_new_leader_can_check_its_login() {
    let (cluster, state) = cluster_with_hung("waiting-client", "state.").await;
    let client = cluster.client(Duration::from_secs(60)).await;
    let earlier = connect_to_lagging(&cluster, &log_in(&cluster, "earlier"));
    earlier.get(b"door").await.unwrap();

    state.begin();
    cli_at_first_node(&cluster, &["login", "revoke", "earlier"]);
    make_leader(&[0, 1, 2].map(|index| cluster.kv(index)), LAGGING).await;

    let mut write = pin!(client.set(b"door", "open", None));
    let early = timeout(LONG_WAIT, &mut write).await;
    assert!(early.is_err(), "the client did not wait: {early:?}");
    state.end();
    write.await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn large_uploads_wait_for_a_lagging_follower_without_their_permits() {
    let (cluster, log) = cluster_with_hung("waiting-uploads", "raft/").await;
    let lagging = cluster.kv(LAGGING);
    log.begin();
    cluster.kv(0).set(b"door", "open").await.unwrap();

    let mut waiting = Requests::at(&lagging);
    for _ in 0..UPLOADS_MAX {
        waiting.start("large Upload", |kv| upload_of(kv, LARGE_BYTES));
    }
    sleep(LONG_WAIT).await;
    upload_of(lagging.clone(), SMALL_BYTES).await.expect("a permit is free");
    assert_eq!(upload_of(lagging.clone(), LARGE_BYTES).await.unwrap_err().reason, v1::Reason::Overloaded);

    log.end();
    waiting.assert_all(Result::is_ok).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn deposed_node_checks_the_login_before_it_goes_on_with_an_upload() {
    let (cluster, state) = cluster_with_hung("deposed-login", "state.").await;
    let nodes = [0, 1, 2].map(|index| cluster.kv(index));
    let laptop = connect_to_lagging(&cluster, &log_in(&cluster, "laptop"));
    log_in(&cluster, "earlier");
    make_leader(&nodes, LAGGING).await;
    let upload = RunningUpload::begin(&laptop, 1).await;

    // Apply hangs at the first revocation, so the board misses the second.
    make_leader(&nodes, 0).await;
    state.begin();
    cli_at_first_node(&cluster, &["login", "revoke", "earlier"]);
    cli_at_first_node(&cluster, &["login", "revoke", "laptop"]);

    assert_eq!(upload.finish().await.unwrap_err().outcome, Outcome::NotExecuted);
    assert!(cluster.nodes.iter().all(|node| node.blobs().is_empty()), "the upload has taken space");
}
