//! The manual's configuration for nginx, with only its addresses and paths replaced: in front of the shared
//! address, and in front of three boards.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::sync::{Arc, Mutex};

use e2e::web::{Program, Running};
use e2e::{Cluster, Discovery, eventually, free_ports, required};
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;

use super::aws::BOTO3_CLIENT;
use super::files::{assert_same, export_authority, write};

const MANUAL: &str = include_str!("../../../../docs/reverse-proxy.md");
const VIDEO_BYTES: u64 = 50_000_000;
const START_LIMIT_S: u64 = 30;
const SHARED_SERVER: &str = "server 192.168.1.50:50080;";
/// The line that the manual says to write for each board instead.
const BOARD_SERVER: &str = "server 192.168.1.11:50080;";

#[derive(Clone, Copy)]
enum Upstream {
    SharedAddress,
    ThreeBoards,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn nginx_before_the_shared_address() {
    serves_while_a_board_fails(Upstream::SharedAddress).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn nginx_before_three_boards() {
    serves_while_a_board_fails(Upstream::ThreeBoards).await;
}

async fn serves_while_a_board_fails(upstream: Upstream) {
    let cluster = Cluster::new("http-nginx", 3, Discovery::Peers).serving_http().with_slow_timing();
    let home = cluster.path().join("user");
    fs::create_dir(&home).unwrap();
    let [nginx, curl, python] = ["nginx", "curl", "python"].map(|name| Program::find(name, &home));
    let mut cluster = cluster.formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("photos").await;

    let leader = cluster.settled().await;
    let holder = Arc::new(Mutex::new(cluster.nodes[leader].http_address()));
    let servers = match upstream {
        Upstream::SharedAddress => format!("server {};", imitate_shared_address(holder.clone()).await),
        Upstream::ThreeBoards => {
            assert!(MANUAL.contains(BOARD_SERVER), "the manual no longer has {BOARD_SERVER}");
            cluster.nodes.iter().map(|node| format!("server {};", node.http_address())).collect()
        }
    };

    let [port] = free_ports();
    let _nginx = start(&nginx, &cluster, &home, port, servers).await;
    let origin = format!("https://localhost:{port}");
    let login = format!("{}:{}", key.id, key.secret);
    let request = |path: &str, args: &[&str]| {
        let url = format!("{origin}{path}");
        let always = ["-sS", "--cacert", "proxy.pem", "--write-out", "%{stderr}%{http_code}", &url];
        curl.run(&[&always, args].concat()).assert_success()
    };

    let log_in = |origin: &str| {
        let origin = format!("Origin: {origin}");
        request("/-/login", &["-i", "-X", "POST", "-u", &login, "-H", &origin, "--cookie-jar", "cookies"])
    };
    assert_eq!(log_in("https://other.example").err, "403");
    let response = log_in(&origin).out;
    assert!(response.contains("; Secure"), "{response}");
    for _board in &cluster.nodes {
        assert_eq!(request("/-/state", &["--cookie", "cookies"]).err, "200");
    }

    print!("{}", python.with_key(&key).run_ok(&[BOTO3_CLIENT, "signed", &origin, "photos", "proxy.pem"]));
    let signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "-u", &login, "-X", "PUT", "-d", ""];
    let headers = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-H", "x-amz-meta-taken_by: me"];
    let stored = request("/photos/signed", &[&signed[..], &headers].concat());
    assert_eq!(stored.err, "200", "{}", stored.out);

    // Without this directory, an upload fails unless nginx streams it.
    fs::remove_dir(home.join("client_body")).unwrap();
    write(&home.join("video.mp4"), 1, VIDEO_BYTES);
    cluster.nodes[leader].kill();
    let new_leader = cluster.settled().await;
    *holder.lock().unwrap() = cluster.nodes[new_leader].http_address();

    for _board in &cluster.nodes {
        let chunked = ["-u", &login, "-T", "video.mp4", "-H", "Transfer-Encoding: chunked"];
        assert_eq!(request("/photos/video.mp4", &chunked).err, "200");
    }
    assert_eq!(request("/photos/video.mp4", &["--cookie", "cookies", "-o", "back.mp4"]).err, "200");
    assert_same(&home.join("back.mp4"), &home.join("video.mp4"));
    cluster.assert_no_panics();
}

/// Returns an address whose connections lead to the board that is in `holder` at the time. The tests in `lan`
/// cover how the real address moves.
async fn imitate_shared_address(holder: Arc<Mutex<String>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut proxy, _)) = listener.accept().await {
            let board = holder.lock().unwrap().clone();
            tokio::spawn(async move {
                copy_bidirectional(&mut proxy, &mut tokio::net::TcpStream::connect(board).await?).await
            });
        }
    });
    address
}

/// Runs nginx as a single process, with all its files in `home`. `servers` are the lines of its upstream.
async fn start(nginx: &Program, cluster: &Cluster, home: &Path, port: u16, servers: String) -> Running {
    export_authority(cluster, &home.join("ca.pem"));
    let certificate = "req -x509 -newkey rsa:2048 -nodes -keyout proxy.key -out proxy.pem -subj /CN=localhost \
                       -addext subjectAltName=DNS:localhost";
    Program::at(required("openssl"), home).run_ok(&certificate.split(' ').collect::<Vec<_>>());

    let mut site = MANUAL.split("```").find_map(|block| block.strip_prefix("nginx")).unwrap().to_owned();
    for (example, actual) in [
        (SHARED_SERVER, servers),
        ("listen 443", format!("listen 127.0.0.1:{port}")),
        ("/etc/ssl/files.example.com.pem", "proxy.pem".into()),
        ("/etc/ssl/private/files.example.com.key", "proxy.key".into()),
        ("/etc/ssl/rusty-kv-ca.pem", "ca.pem".into()),
    ] {
        assert!(site.contains(example), "the manual no longer has {example}");
        site = site.replace(example, &actual);
    }

    assert!(!site.contains("192.168."), "the shared address must be the only upstream: {site}");

    let directories =
        ["client_body", "proxy", "fastcgi", "scgi", "uwsgi"].map(|kind| format!("{kind}_temp_path {kind};"));
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}} http {{ access_log off; {} {site} }}",
        directories.join(" ")
    );
    fs::write(home.join("nginx.conf"), config).unwrap();

    let running = nginx.start(&["-p", &home.to_string_lossy(), "-c", "nginx.conf"]);
    let state = async || (TcpStream::connect(("127.0.0.1", port)).is_ok(), running.printed());
    eventually(START_LIMIT_S, "nginx listens", state, |(listens, _)| *listens).await;
    running
}
