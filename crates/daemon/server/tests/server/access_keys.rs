//! Access keys on a running cluster: rotation and the last use.

use std::time::{Duration, Instant};

use node::{Node, access::web::session_token::SessionToken};
use store::{AccessKey, AccessRole, Error, fixture::access_key, now};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};

use crate::{
    cluster::{Cluster, retry, wait_for},
    shutdown::exchange,
};

/// Starts a cluster with the file `cams/file`, and an access key for each of `ids`. HTTP and FTP use the port
/// that is reserved for gRPC, on other loopback addresses.
async fn start(ids: &[&str]) -> Cluster {
    let cluster = Cluster::start_with(|config| {
        config.network.http = Some(([127, 0, 0, 2], config.port).into());
        config.network.ftp = Some(([127, 0, 0, 3], config.port).into());
    })
    .await;

    for id in ids {
        retry(async || cluster.admin(0).add_access_key(key(id)).await).await.unwrap();
    }
    retry(async || cluster.admin(0).create_bucket("cams").await).await.unwrap();
    cluster.write(0, "cams/file", b"picture").await.unwrap();
    cluster
}

fn key(id: &str) -> AccessKey {
    AccessKey { id: id.into(), ..access_key(AccessRole::Write, "") }
}

/// Returns the header of a browser that has just logged in with the access key `id`.
fn cookie(id: &str) -> String {
    format!("Cookie: rusty-kv={}", SessionToken::session(&key(id), None, now().ms / 1_000).text())
}

/// The header for Basic authentication as `id:secret`.
const PASSWORD: &str = "Authorization: Basic aWQ6c2VjcmV0";

/// Sends a GET request with `header`, and asserts that the response has `status`.
async fn get(node: &Node, path: &str, header: &str, status: u16) {
    let mut http = BufReader::new(TcpStream::connect(node.config().network.http.unwrap()).await.unwrap());
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n\r\n");
    exchange(&mut http, &request, &format!("HTTP/1.1 {status}")).await;
}

async fn ftp_login(node: &Node, id: &str, secret: &str) -> BufReader<TcpStream> {
    ftp_attempt(node, id, secret, "230").await
}

/// Tries to log in by FTP, and asserts that the reply to the password has `code`.
async fn ftp_attempt(node: &Node, id: &str, secret: &str, code: &str) -> BufReader<TcpStream> {
    let mut ftp = BufReader::new(TcpStream::connect(node.config().network.ftp.unwrap()).await.unwrap());
    exchange(&mut ftp, "", "220").await;
    exchange(&mut ftp, &format!("USER {id}\r\n"), "331").await;
    exchange(&mut ftp, &format!("PASS {secret}\r\n"), code).await;
    ftp
}

#[tokio::test]
async fn wrong_secrets_count_across_connections_and_protocols() {
    let cluster = start(&["id"]).await;
    let node = cluster.node(0);

    for _ in 0..2 {
        // The credentials are `id:wrong`.
        get(node, "/cams/file", "Authorization: Basic aWQ6d3Jvbmc=", 401).await;
        ftp_attempt(node, "id", "wrong", "530").await;
        // Another camera behind the same address still gets in, and does not reset the delay.
        ftp_login(node, "id", "secret").await;
    }

    let begun = Instant::now();
    ftp_attempt(node, "id", "wrong", "530").await;
    assert!(begun.elapsed() >= Duration::from_millis(800), "50 ms, doubled four times");
}

#[tokio::test]
async fn rotation_ends_all_that_the_old_secret_opened() {
    let cluster = start(&["id"]).await;
    let rotate = async |at, secret: &str, rotations, request| {
        let rotate = async || {
            cluster.admin(at).rotate_access_key("id".into(), secret.into(), rotations, request).await
        };
        retry(rotate).await.unwrap().map(|rotated| rotated.key)
    };

    let node = cluster.node(2);
    let mut ftp = ftp_login(node, "id", "secret").await;
    exchange(&mut ftp, "SIZE /cams/file\r\n", "213").await;
    for header in [PASSWORD, &cookie("id")] {
        get(node, "/cams/file", header, 200).await;
    }

    let new = Some(AccessKey { secret: "new".into(), ..key("id") });
    assert_eq!(rotate(0, "new", 0, 7).await, new);
    assert_eq!(rotate(1, "retried", 0, 7).await, new);
    assert_eq!(rotate(2, "another request", 0, 8).await, None);
    let own = cluster.store(0).local_keyring().handle(key("id"));
    assert!(matches!(own.rotate_access_key("id".into(), "own".into(), 1, 9).await, Err(Error::Denied(_))));
    // Adding the old key again, as a restore does, does not bring its secret back.
    assert!(!retry(async || cluster.admin(0).add_access_key(key("id")).await).await.unwrap());

    exchange(&mut ftp, "SIZE /cams/file\r\n", "550").await;
    for header in [PASSWORD, &cookie("id")] {
        get(node, "/cams/file", header, 401).await;
    }
    exchange(&mut ftp_login(node, "id", "new").await, "SIZE /cams/file\r\n", "213").await;
}

#[tokio::test]
async fn each_protocol_records_the_last_use() {
    let cluster = start(&["forged", "ftp", "id", "page"]).await;
    let forged = cookie("page").replace("=page.", "=forged.");
    get(cluster.node(0), "/cams/file", &forged, 401).await;
    get(cluster.node(0), "/cams/file", PASSWORD, 200).await;
    get(cluster.node(1), "/-/state", &cookie("page"), 200).await;
    ftp_login(cluster.node(2), "ftp", "secret").await;

    let used = wait_for("three uses are recorded", async || {
        let (_, activity) = cluster.admin(0).access_keys_with_activity().await.ok()?;
        let used: Vec<bool> = activity.iter().map(|activity| activity.last_use.is_some()).collect();
        used.ends_with(&[true; 3]).then_some(used)
    });
    assert!(!used.await[0], "a rejected request is no use");
}

/// Polls as the web page does, with a session token that is `age_s` old. Returns the renewed token, or `None`
/// if the response sets none.
async fn renewal(node: &Node, age_s: u64) -> Option<SessionToken> {
    let token = SessionToken::session(&key("id"), None, now().ms / 1_000 - age_s).text();
    let request = format!(
        "GET /-/state HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nCookie: rusty-kv={token}\r\n\r\n"
    );

    let mut http = TcpStream::connect(node.config().network.http.unwrap()).await.unwrap();
    http.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    http.read_to_string(&mut response).await.unwrap();

    let (_, cookie) = response.split_once("set-cookie: rusty-kv=")?;
    SessionToken::read(cookie.split_once(';')?.0)
}

#[tokio::test]
async fn browser_in_use_stays_logged_in_until_its_key_is_rotated() {
    const DAY_S: u64 = 86_400;
    let cluster = start(&["id"]).await;
    let node = cluster.node(0);
    assert_eq!(renewal(node, 3_000).await, None, "it is still new");
    assert!(renewal(node, 3_600).await.is_some());
    assert_eq!(renewal(node, 90 * DAY_S).await, None, "it has expired");

    let renewed = renewal(node, 89 * DAY_S).await.unwrap();
    assert!(renewed.is_good(&key("id"), now().ms / 1_000 + 89 * DAY_S));
    let header = format!("Cookie: rusty-kv={}", renewed.text());
    get(cluster.node(1), "/cams/file", &header, 200).await;

    retry(async || cluster.admin(0).rotate_access_key("id".into(), "new".into(), 0, 7).await).await.unwrap();
    get(node, "/cams/file", &header, 401).await;
    assert_eq!(renewal(node, 89 * DAY_S).await, None);
}
