//! More connections from one computer than a board serves at a time.

use std::fs;

use e2e::web::{Program, Request};
use e2e::{Cluster, Lan, on_lan};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use super::files::export_authority;
use super::javascript::HTTP_PORT;

/// How many requests from one address may be active or waiting.
const ADMITTED: usize = 32 + 128;
/// How many connections from one address may stay open between requests.
const KEPT_ALIVE: usize = 64;

async fn connect(address: &str, head: &str) -> BufReader<TcpStream> {
    let mut socket = BufReader::new(TcpStream::connect(address).await.unwrap());
    socket.write_all(head.replace("connection: close\r\n", "").as_bytes()).await.unwrap();
    socket
}

async fn response_head(socket: &mut BufReader<TcpStream>) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(socket.read_line(&mut head).await.unwrap(), 0, "closed without a response");
    }
    head
}

#[test]
#[ignore = "end-to-end"]
fn requests_wait_and_then_get_slow_down() {
    on_lan(1, async |lan: Lan| {
        let mut cluster = Cluster::open_on_lan("http-connections", &lan.boards);
        let home = cluster.path().join("user");
        fs::create_dir(&home).unwrap();
        let curl = Program::find("curl", &home);
        cluster.start();
        cluster.settled().await;
        cluster.bucket("cams").await;
        let key = cluster.access_key("app", &[]).await;
        export_authority(&cluster, &home.join("ca.pem"));
        let address = format!("{}:{HTTP_PORT}", lan.boards[0].address);
        let request = |method, path: &str| Request::new(&address, method, path);

        // These idle connections stay open until the end, and must not count against the uploads.
        let mut idle = Vec::new();
        for number in 0..=KEPT_ALIVE {
            let mut socket = connect(&address, &request("HEAD", "cams").signed(&key).head()).await;
            let head = response_head(&mut socket).await;
            assert_eq!(head.contains("connection: close"), number == KEPT_ALIVE, "{number}: {head}");
            idle.push(socket);
        }

        // Each upload holds back its body until `finish`, so the one beyond the limit is refused.
        let (finish, may_finish) = tokio::sync::watch::channel(false);
        let mut uploads = JoinSet::new();
        for number in 0..=ADMITTED {
            let head = request("PUT", &format!("cams/{number}")).body("x").signed(&key).head();
            let (mut socket, mut may_finish) = (connect(&address, &head).await, may_finish.clone());
            uploads.spawn(async move {
                tokio::select! {
                    head = response_head(&mut socket) => return head,
                    _ = may_finish.changed() => {}
                }
                socket.write_all(b"x").await.unwrap();
                response_head(&mut socket).await
            });
        }

        let refused = uploads.join_next().await.unwrap().unwrap();
        assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
        request("PUT", "cams/late").body("x").signed(&key).send().await.unwrap().expect("503 SlowDown");
        let url = format!("https://{address}/cams/0");
        assert_eq!(
            curl.run_ok(&["-s", "--cacert", "ca.pem", "-o", "/dev/null", "-w", "%{http_code}", &url]),
            "503"
        );

        finish.send(true).unwrap();
        for head in uploads.join_all().await {
            assert!(head.starts_with("HTTP/1.1 200"), "{head}");
        }
        cluster.assert_no_panics();
    });
}
