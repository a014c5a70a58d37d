//! A stopping node finishes the uploads in flight, and only then gives up the shared address.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use node::Node;
use server::failover::report::{self, NodeState};
use store::{AccessKey, AccessRole, fixture::access_key};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpStream, UnixStream},
    time::sleep,
};

use crate::cluster::{Cluster, retry, wait_for};

/// The shared address. It only names the node's socket: nothing assigns the address, or connects to it.
const SHARED: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 50);

/// Starts a cluster with the bucket `cams` and an access key, and also returns node 0. HTTP and FTP use the
/// port that is reserved for gRPC, on other loopback addresses.
async fn start() -> (Cluster, Arc<Node>) {
    let cluster = Cluster::start_with(|config| {
        config.network.http = Some(([127, 0, 0, 2], config.port).into());
        config.network.ftp = Some(([127, 0, 0, 3], config.port).into());
        config.network.shared.address = Some(SHARED);
    })
    .await;

    let key = AccessKey { allow_http: true, ..access_key(AccessRole::Write, "") };
    retry(async || cluster.admin(0).create_bucket("cams").await).await.unwrap();
    retry(async || cluster.admin(0).add_access_key(key.clone()).await).await.unwrap();
    let node = cluster.node(0).clone();
    (cluster, node)
}

/// Begins an HTTP upload of `halfdone`, sends only `half`, and waits until the upload is in flight.
async fn begin_put(node: &Node) -> BufReader<TcpStream> {
    let mut http = TcpStream::connect(node.config().network.http.unwrap()).await.unwrap();
    // The credentials are `id:secret`.
    let request = "PUT /cams/file HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic aWQ6c2VjcmV0\r\n\
                   Content-Length: 8\r\n\r\nhalf";
    http.write_all(request.as_bytes()).await.unwrap();
    wait_for("the upload is in flight", async || (node.uploads().in_flight() == 1).then_some(())).await;
    BufReader::new(http)
}

/// Sends `text`, and returns the next line of the response. Asserts that it begins with `expected`.
pub async fn exchange(socket: &mut BufReader<TcpStream>, text: &str, expected: &str) -> String {
    socket.write_all(text.as_bytes()).await.unwrap();
    let mut line = String::new();
    socket.read_line(&mut line).await.unwrap();
    assert!(line.starts_with(expected), "{text:?} got {line:?}");
    line
}

/// Stops node 0 while `finish` completes an upload. Asserts that the node keeps reporting to the address
/// service until then, and that the file is stored.
async fn stop_during(mut cluster: Cluster, node: &Node, finish: impl Future<Output = ()>) {
    let mut reports = UnixStream::connect(report::socket(node.config(), SHARED)).await.unwrap();
    reports.write_u8(report::WATCH).await.unwrap();
    while NodeState::from_byte(reports.read_u8().await.unwrap()) != NodeState::Ready {}

    let client = async {
        // A node that did not wait would have begun to stop by now.
        sleep(Duration::from_millis(100)).await;
        assert!(!node.is_stopping());
        let state = reports.read_u8().await.expect("the address stays during the upload");
        assert_ne!(NodeState::from_byte(state), NodeState::Down);
        finish.await;
        reports.read_to_end(&mut Vec::new()).await.unwrap();
    };
    tokio::join!(cluster.stop(0), client);

    assert_eq!(cluster.read(1, "cams/file").await.unwrap(), b"halfdone");
}

#[tokio::test]
async fn http_upload_finishes() {
    let (cluster, node) = start().await;
    let mut http = begin_put(&node).await;
    stop_during(cluster, &node, async { drop(exchange(&mut http, "done", "HTTP/1.1 20").await) }).await;
}

#[tokio::test]
async fn ftp_upload_finishes() {
    let (cluster, node) = start().await;
    let address = node.config().network.ftp.unwrap();
    let mut ftp = BufReader::new(TcpStream::connect(address).await.unwrap());
    for (command, code) in [("", "220"), ("USER id\r\n", "331"), ("PASS secret\r\n", "230")] {
        exchange(&mut ftp, command, code).await;
    }

    let passive = exchange(&mut ftp, "EPSV\r\n", "229").await;
    let port: u16 = passive.split('|').nth(3).unwrap().parse().unwrap();
    let mut data = TcpStream::connect((address.ip(), port)).await.unwrap();
    exchange(&mut ftp, "STOR /cams/file\r\n", "150").await;
    data.write_all(b"half").await.unwrap();

    let finish = async {
        data.write_all(b"done").await.unwrap();
        data.shutdown().await.unwrap();
        exchange(&mut ftp, "", "226").await;
    };
    stop_during(cluster, &node, finish).await;
}

#[tokio::test]
async fn stalled_upload_does_not_prevent_the_stop() {
    let (mut cluster, node) = start().await;
    let _http = begin_put(&node).await;
    let leaving = async {
        node.leaving().await;
        assert_eq!(node.uploads().in_flight(), 1, "the node did not wait for the upload's own timeout");
    };
    tokio::join!(leaving, cluster.stop(0));
    assert!(cluster.read(1, "cams/file").await.is_err());
}
