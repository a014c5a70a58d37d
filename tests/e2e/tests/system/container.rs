//! The container image and `compose.yaml`, used as in `docs/containers.md`. A bridge with multicast stands in for the
//! boards' network.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use e2e::containers::ProductContainers;
use e2e::web::{Request, Response};
use e2e::{eventually, expect_exit, free_ports, output_text, release_dir, token_in};

const TOP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const PHOTO: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../photo/astronaut.png");
const KEY: &str = "photos/first/astronaut.png";
const LIMIT_S: u64 = 30;
const COMPOSE_PORTS: [u16; 3] = [50081, 50082, 50083];
/// Accepts every POST on port 8000.
const RECEIVER: &str = r#"exec python3 -u -c '
from http.server import *
class Receiver(BaseHTTPRequestHandler):
    def do_POST(self):
        print("received", self.path, self.rfile.read(int(self.headers["content-length"])))
        self.send_response(204)
        self.end_headers()
HTTPServer(("", 8000), Receiver).serve_forever()'"#;

#[tokio::test]
#[ignore = "end-to-end"]
async fn data_outlives_the_container() {
    let containers = ProductContainers::set_up("container");
    start_cluster_of_one(&containers).await;

    let process = run(&mut containers.exec("pi1", &["cat", "/proc/1/status"]));
    assert!(process.contains("rusty-kvd") && process.contains("Uid:\t50051\t50051"), "{process}");
    let roots = run(&mut containers.exec("pi1", &["cat", "/etc/ssl/certs/ca-certificates.crt"]));
    assert!(roots.contains("BEGIN CERTIFICATE"));
    let doctor = output_text(&containers.exec("pi1", &["rusty-kv", "doctor"]).output().unwrap());
    assert!(doctor.lines().any(|line| line.contains("page size") && line.contains("KiB")), "{doctor}");

    containers.docker(&["kill", "--signal=STOP"], "pi1");
    health_becomes(&containers, "pi1", "unhealthy").await;
    containers.docker(&["kill", "--signal=CONT"], "pi1");
    health_becomes(&containers, "pi1", "healthy").await;

    stop(&containers, "pi1");
    containers.docker(&["rm", "--volumes"], "pi1");
    containers.start("pi1");
    succeeds_soon(&containers, "pi1", &["rusty-kv", "wait", "--ready"]).await;
    assert_has_photo(&containers, "pi1");
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn one_node_grows_to_three() {
    let containers = ProductContainers::set_up("container-grow");
    start_cluster_of_one(&containers).await;

    let token = token_in(&run(&mut containers.exec("pi1", &["rusty-kv", "token", "new"])));
    for node in ["pi2", "pi3"] {
        containers.start(node);
        health_becomes(&containers, node, "healthy").await;
        run(&mut containers.exec(node, &["rusty-kv", "cluster", "join", &token]));
    }
    succeeds_soon(&containers, "pi1", &["rusty-kv", "can-stop", "pi1"]).await;

    stop(&containers, "pi1");
    for node in ["pi2", "pi3"] {
        succeeds_soon(&containers, node, &["rusty-kv", "wait", "--ready"]).await;
        assert_has_photo(&containers, node);
    }
    run(&mut containers.exec("pi3", &["rusty-kv", "set", "written", "without pi1"]));

    // Restarting the last node would not bring the quorum back.
    stop(&containers, "pi2");
    run(&mut containers.exec("pi3", &["/usr/lib/rusty-kv/health-check"]));
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn notifications_reach_a_local_name() {
    let containers = ProductContainers::set_up("container-mdns");
    let avahi = containers.start_avahi_host("receiver", RECEIVER);
    // No DNS query leaves the container, so none is answered. libnss-mdns first asks whether DNS has `.local`.
    containers
        .start_with("pi1", &[&avahi, "--dns=127.0.0.1", "--dns-option=timeout:1", "--dns-option=attempts:1"]);
    health_becomes(&containers, "pi1", "healthy").await;
    run(&mut containers.exec("pi1", &["rusty-kv", "cluster", "create"]));

    succeeds_soon(&containers, "pi1", &["rusty-kv", "notify", "add", "http://receiver.local:8000/hook"])
        .await;
    succeeds_soon(&containers, "pi1", &["rusty-kv", "notify", "test"]).await;
    let log = containers.docker(&["logs"], "receiver");
    assert!(log.contains("received /hook"), "{log}");
}

#[tokio::test]
#[ignore = "end-to-end"]
async fn compose_shows_a_picture_across_down_and_up() {
    let containers = ProductContainers::set_up("container-compose");
    let has_compose = containers.compose(&["version"]).output().is_ok_and(|output| output.status.success());
    assert!(has_compose, "Docker Compose is missing; run `cargo xtask test container`");

    let dir = release_dir().unwrap_or_else(|| PathBuf::from(TOP));
    let mut file = fs::read_to_string(dir.join("compose.yaml")).unwrap();
    let addresses = free_ports::<3>().map(|port| format!("127.0.0.1:{port}"));
    for (port, address) in COMPOSE_PORTS.iter().zip(&addresses) {
        file = file.replace(&format!("127.0.0.1:{port}"), address);
    }
    containers.write_compose_file(&file);
    let compose = |args: &[&str]| run(&mut containers.compose(args));

    compose(&["up", "--detach"]);
    let cookie = log_in(&containers, &addresses[0]).await;
    let mut upload = containers.compose(&["exec", "-T", "node1", "rusty-kv", "upload", KEY, "-"]);
    run(upload.stdin(File::open(PHOTO).unwrap()));
    for address in &addresses {
        assert_serves_photo(address, &cookie).await;
    }

    let stat = compose(&["exec", "-T", "node2", "rusty-kv", "--json", "stat", KEY]);
    let stat: serde_json::Value = serde_json::from_str(&stat).unwrap();
    let thumbnail = Request::new(&addresses[0], "GET", "-/thumbnail").query("key", KEY);
    let thumbnail = thumbnail.query("revision", &stat["modify_revision"].to_string());
    assert_eq!(get(thumbnail, &cookie).await.header("content-type"), Some("image/jpeg"));

    // Restart in another order, so that the nodes get each other's addresses.
    compose(&["down"]);
    for node in ["node3", "node1", "node2"] {
        compose(&["up", "--detach", node]);
    }
    log_in(&containers, &addresses[0]).await;
    for address in &addresses {
        assert_serves_photo(address, &cookie).await;
    }
    compose(&["exec", "-T", "node3", "rusty-kv", "wait", "--healthy"]);
    let keys = compose(&["exec", "-T", "node3", "rusty-kv", "key", "list"]);
    assert_eq!(keys.matches("first-look").count(), 1, "{keys}");
}

/// Starts `pi1`, and stores the photo there.
async fn start_cluster_of_one(containers: &ProductContainers) {
    containers.start("pi1");
    // A node is healthy before it belongs to a cluster.
    health_becomes(containers, "pi1", "healthy").await;
    run(&mut containers.exec("pi1", &["rusty-kv", "cluster", "create"]));
    run(containers.exec("pi1", &["rusty-kv", "upload", KEY, "-"]).stdin(File::open(PHOTO).unwrap()));
}

/// Stops a node, which must exit with 0. One that ignores SIGTERM is killed after the stop timeout, and has
/// another exit code.
#[track_caller]
fn stop(containers: &ProductContainers, node: &str) {
    containers.docker(&["stop"], node);
    assert_eq!(containers.docker(&["inspect", "--format={{.State.ExitCode}}"], node), "0");
}

async fn health_becomes(containers: &ProductContainers, node: &str, wanted: &str) {
    let health = async || containers.docker(&["inspect", "--format={{.State.Health.Status}}"], node);
    eventually(LIMIT_S, &format!("{node} is {wanted}"), health, |health| health == wanted).await;
}

async fn succeeds_soon(containers: &ProductContainers, node: &str, words: &[&str]) {
    let output = async || containers.exec(node, words).output().unwrap();
    eventually(LIMIT_S, &format!("{node}: {words:?}"), output, |output| output.status.success()).await;
}

#[track_caller]
fn assert_has_photo(containers: &ProductContainers, node: &str) {
    let output = containers.exec(node, &["rusty-kv", "get", KEY]).output().unwrap();
    assert!(output.stdout == fs::read(PHOTO).unwrap(), "{node}: {}", String::from_utf8_lossy(&output.stderr));
}

/// Follows the link of the service `page` as a browser does, and returns the cookie.
async fn log_in(containers: &ProductContainers, address: &str) -> String {
    let output = containers.compose(&["run", "--rm", "-T", "page"]).stdin(Stdio::null()).output().unwrap();
    let link = String::from_utf8_lossy(&output.stdout);
    let pass = link.trim().strip_prefix(&format!("http://{address}/#pass="));
    let pass = pass.unwrap_or_else(|| panic!("no link: {}", output_text(&output)));

    let login = Request::new(address, "POST", "-/login").header("sec-fetch-site", "same-origin");
    let session =
        login.header("authorization", &format!("Bearer {pass}")).send().await.unwrap().expect("200");
    session.header("set-cookie").unwrap().split(';').next().unwrap().to_owned()
}

async fn assert_serves_photo(address: &str, cookie: &str) {
    let response = get(Request::new(address, "GET", KEY), cookie).await;
    assert!(response.body == fs::read(PHOTO).unwrap(), "{address} returned something else");
}

/// Sends a request with the session's cookie, and retries while the node is starting or busy.
async fn get(request: Request, cookie: &str) -> Response {
    let request = request.header("sec-fetch-site", "same-origin").header("cookie", cookie);
    let answered = |response: &std::io::Result<Response>| response.as_ref().is_ok_and(|it| it.status != 503);
    eventually(LIMIT_S, "the node responds", || request.send(), answered).await.unwrap().expect("200")
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    expect_exit(&output, 0);
    String::from_utf8_lossy(&output.stdout).into_owned()
}
