//! A revoked access key stores and reads nothing at a board that has not applied the revocation.
//!
//! The leader does not check access keys, so each protocol must catch up before it accepts one.

use e2e::web::{AccessKey, Request};
use e2e::{Cluster, Discovery, HungSync, client_ok};
use tokio::task::JoinSet;

use super::make_leader;
use crate::ftp::protocol::Ftp;

/// The node to which [`Ftp`] connects.
const LAGGING: usize = 0;
const LEADER: usize = 1;
const FTP_COMMANDS: [&str; 4] = ["STOR docs/ftp", "RETR docs/kept", "LIST docs", "DELE docs/kept"];

/// Builds read and write requests for plain HTTP, for S3, and for a session of the page, which it logs in to.
async fn http_requests(address: &str, key: &AccessKey) -> Vec<Request> {
    let from_page = |request: Request| request.header("sec-fetch-site", "same-origin");
    let login = from_page(Request::new(address, "POST", "-/login")).with_password(key);
    let session = login.send().await.unwrap().expect("200");
    let cookie = session.header("set-cookie").unwrap().split(';').next().unwrap();

    let read = Request::new(address, "GET", "docs/kept");
    let small = Request::new(address, "PUT", "docs/small").body("1");
    let large = Request::new(address, "PUT", "docs/large").body(vec![7; 70_000]);
    let upload = Request::new(address, "POST", "-/upload").query("key", "docs/page").body("1");
    let details = Request::new(address, "GET", "-/file").query("key", "docs/kept");

    let mut requests = Vec::new();
    for request in [read.clone(), small, large] {
        requests.push(request.clone().with_password(key));
        requests.push(request.signed(key));
    }
    requests.extend([read, upload, details].map(|request| from_page(request).header("cookie", cookie)));
    requests
}

async fn assert_statuses(requests: &[Request], expected: &[u16]) {
    let send = async |request: Request| (request.head(), request.send().await.unwrap());
    for (request, response) in JoinSet::from_iter(requests.iter().cloned().map(send)).join_all().await {
        assert!(expected.contains(&response.status), "{request}{response}");
    }
}

/// Sends one of [`FTP_COMMANDS`] in each session, side by side.
async fn assert_replies(sessions: Vec<Ftp>, code: u16) -> Vec<Ftp> {
    let mut commands = JoinSet::new();
    for (mut session, command) in sessions.into_iter().zip(FTP_COMMANDS) {
        commands.spawn_blocking(move || {
            session.transfer(command, code);
            session
        });
    }
    commands.join_all().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn lagging_follower_serves_no_protocol() {
    let mut cluster =
        Cluster::new("lagging-key", 3, Discovery::Peers).with_slow_timing().serving_http().serving_ftp();
    let log = HungSync::new(cluster.path(), "raft/");
    cluster.nodes[LAGGING].env.extend(log.env());
    let cluster = cluster.formed().await;
    make_leader(&[0, 1, 2].map(|index| cluster.kv(index)), LEADER).await;

    let leader = cluster.nodes[LEADER].address();
    let at_leader = |args: &[&str]| client_ok(cluster.path(), &[&["--addr", &leader], args].concat());
    cluster.bucket("docs").await;
    let key = cluster.access_key("phone", &[]).await;

    let mut sessions = Vec::from(FTP_COMMANDS.map(|_| Ftp::login(&cluster, &key)));
    sessions[0].upload("STOR docs/kept", b"1");
    let requests = http_requests(&cluster.nodes[LAGGING].http_address(), &key).await;
    assert_statuses(&requests, &[200, 201]).await;
    let before = at_leader(&["-o", "json", "list"]);

    log.begin();
    at_leader(&["key", "revoke", "phone"]);
    let (sessions, ()) = tokio::join!(assert_replies(sessions, 451), assert_statuses(&requests, &[503]));

    log.end();
    tokio::join!(assert_replies(sessions, 550), assert_statuses(&requests, &[401, 403]));
    assert_eq!(at_leader(&["-o", "json", "list"]), before);
    cluster.assert_no_panics();
}
