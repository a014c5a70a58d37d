//! `network.shared_name`, as Debian's avahi-daemon resolves it on another computer, and what a node does
//! with `network.shared_address`. Here the test moves that address itself.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::web::{AccessKey, Request};
use e2e::{Avahi, Board, Cluster, Lan, client, client_ok, eventually, files_below, on_lan, output_text};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::task::block_in_place;
use tokio::time::{MissedTickBehavior, interval, sleep};

const NAME: &str = "cams.local";
const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 50);
const HTTP_PORT: u16 = 50080;
const UPLOAD_PERIOD: Duration = Duration::from_secs(1);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(2);
/// The name must move with the new leader's announcements, not with the next minute's check or by expiry.
const GAP_LIMIT: Duration = Duration::from_secs(40);

#[test]
#[ignore = "end-to-end"]
fn name_follows_the_leader() {
    on_lan(3, async |lan| {
        let mut cluster = named_cluster("lan-name", &lan);
        let avahi = start_avahi(&lan.client, "laptop", cluster.path()).await;
        cluster.close(3).await;
        cluster.bucket("cams").await;
        let key = cluster.access_key("camera", &["--allow-http"]).await;
        let mut camera = Camera { avahi: &avahi, key, stored: Vec::new() };

        let printed = cluster.cli(&["camera", "add", "front"], 0);
        assert!(printed.contains("@cams.local:50080/cams/front/"), "{printed}");
        assert!(cluster.cli(&["page"], 0).contains("https://cams.local:50080/#pass="));
        let printed = cluster.cli(&["key", "new", "backup"], 0);
        assert!(
            printed.contains("https://cams.local:50080/") && printed.contains("https://10.77.0."),
            "{printed}"
        );

        for board in 0..3 {
            lead(&cluster, board).await;
            resolves_to(&avahi, lan.boards[board].address).await;
            announcers_are(&cluster, json!([cluster.nodes[board].name])).await;
            camera.next_success().await;

            let before = Instant::now();
            lan.boards[board].conditions().unplugged = true;
            cluster.nodes[board].kill();
            camera.next_success().await;
            println!(
                "board {board} lost power as the leader: no upload by name for {:.1?}",
                before.elapsed()
            );

            lan.boards[board].conditions().unplugged = false;
            cluster.nodes[board].start();
            cluster.settled().await;
        }

        for path in &camera.stored {
            assert_eq!(cluster.command(&["get", path]).stdout, path.as_bytes());
        }

        // Without a quorum the name leads to the last board, whose page says what is wrong.
        let leader = cluster.settled().await;
        resolves_to(&avahi, lan.boards[leader].address).await;
        let followers = cluster.followers(leader);
        cluster.nodes[leader].kill();
        cluster.nodes[followers[0]].kill();
        resolves_to(&avahi, lan.boards[followers[1]].address).await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn other_host_keeps_its_name() {
    on_lan(3, async |lan| {
        let mut cluster = named_cluster("lan-name-taken", &lan);
        let owner = start_avahi(&lan.client, "cams", cluster.path()).await;
        let leader = cluster.close(3).await;
        let witness = start_avahi(&lan.boards[0], "pi1", cluster.path()).await;
        let host = lan.client.address.to_string();

        for node in &cluster.nodes {
            node.logged("another host has the shared name", 30).await;
        }
        lead(&cluster, cluster.followers(leader)[0]).await;
        // Long enough for a wrong announcement and its repetition.
        sleep(Duration::from_secs(2)).await;

        assert_eq!(witness.resolve(NAME), Ok(lan.client.address));
        assert!(!owner.log_text().contains("conflict"), "{}", owner.log_text());
        assert!(cluster.nodes.iter().all(|node| node.count_logged("announcing the shared name") == 0));
        assert_eq!(
            shared(&cluster),
            json!({"name": NAME, "holders": [], "announcers": [], "name_conflict": host})
        );
        let printed = output_text(&cluster.command(&["doctor"]));
        assert!(
            printed.contains(&format!("another host has the shared name {NAME}, at {host}")),
            "{printed}"
        );
        assert!(!cluster.cli(&["page"], 0).contains(NAME), "the link would lead to the other host");
    });
}

#[test]
#[ignore = "end-to-end"]
fn shared_address_is_served_but_no_boards_own() {
    on_lan(3, async |lan| {
        let mut cluster = named_cluster("lan-name-fixed", &lan);
        cluster.set("RUSTY_KV_NETWORK_SHARED_ADDRESS", &ADDRESS.to_string());
        cluster.set("RUSTY_KV_NETWORK_FTP", "0.0.0.0:50021");
        let take = format!("addr add {ADDRESS}/32 dev eth0\n");
        lan.boards[0].network.ip(&take).unwrap();
        let avahi = start_avahi(&lan.client, "laptop", cluster.path()).await;
        cluster.close(3).await;

        resolves_to(&avahi, ADDRESS).await;
        assert_eq!(shared(&cluster)["holders"], json!([cluster.nodes[0].name]));
        let printed = cluster.cli(&["camera", "add", "front"], 0);
        assert!(printed.contains(&format!("FTP server  {ADDRESS}\n")), "{printed}");

        // The address moves to a board that has already made its certificate.
        let key = cluster.access_key("camera", &["--allow-http"]).await;
        std::fs::write(cluster.path().join("ca.pem"), cluster.command(&["ca", "export"]).stdout).unwrap();
        let upload = |url: String| curl_upload(cluster.path(), &key, &url);
        upload(format!("https://{}:{HTTP_PORT}/cams/own", lan.boards[1].address));

        lan.boards[0].network.ip(&format!("addr del {ADDRESS}/32 dev eth0\n")).unwrap();
        lan.boards[1].network.ip(&take).unwrap();
        for host in [&ADDRESS.to_string(), NAME, "cams.lan", "cams.home.arpa"] {
            upload(format!("https://{host}:{HTTP_PORT}/cams/{host}"));
        }
        upload(format!("ftp://{ADDRESS}:50021/cams/ftp"));
        assert_eq!(shared(&cluster)["holders"], json!([cluster.nodes[1].name]));

        let status =
            output_text(&client(cluster.path(), &["--addr", &ADDRESS.to_string(), "member", "list"]));
        let seen = String::from_utf8(client_ok(cluster.path(), &["discover"])).unwrap();
        let is_hint =
            |path: &Path| path.ends_with("peers.toml") || path.to_string_lossy().contains("/client/");
        let hints: Vec<_> = files_below(cluster.path())
            .into_iter()
            .map(|(path, _)| path)
            .filter(|path| is_hint(path))
            .collect();
        assert!(hints.len() > 3, "each node's and the client's: {hints:?}");
        let hints: String = hints.iter().filter_map(|path| std::fs::read_to_string(path).ok()).collect();
        for text in [status, seen, hints] {
            assert!(text.contains("10.77.0.2") && !text.contains(&ADDRESS.to_string()), "{text}");
        }

        // A stopping node says goodbye to the name, after which a cache may drop it within a second. The others still answer.
        for node in &mut cluster.nodes[..2] {
            node.stop(Signal::TERM);
            sleep(Duration::from_secs(2)).await;
            assert_eq!(avahi.resolve(NAME), Ok(ADDRESS));
        }
    });
}

/// Resolves the name for each picture, and uploads it there.
struct Camera<'a> {
    avahi: &'a Avahi,
    key: AccessKey,
    stored: Vec<String>,
}

impl Camera<'_> {
    /// Tries once a second, beginning in a second, until a picture is stored.
    async fn next_success(&mut self) {
        let begun = Instant::now();
        let mut ticks = interval(UPLOAD_PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks.tick().await;

        let path = format!("cams/{}.jpg", self.stored.len());
        let mut failures = String::new();
        loop {
            ticks.tick().await;
            let at = begun.elapsed();
            assert!(at < GAP_LIMIT, "{NAME} does not lead to a working board:{failures}");
            match self.upload(&path).await {
                Ok(()) => return self.stored.push(path),
                Err(why) => failures += &format!("\nafter {at:.1?}: {why}"),
            }
        }
    }

    async fn upload(&self, path: &str) -> Result<(), String> {
        let address = block_in_place(|| self.avahi.resolve(NAME))
            .map_err(|answer| format!("not resolved: {}", answer.trim()))?;
        let mut request = Request::new(&format!("{NAME}:{HTTP_PORT}"), "PUT", path).body(path.to_owned());
        (request.address, request.timeout) = (format!("{address}:{HTTP_PORT}"), UPLOAD_TIMEOUT);
        match request.signed(&self.key).send().await {
            Ok(response) if response.status == 200 => Ok(()),
            Ok(response) => Err(format!("resolved to {address}, which responded: {response}")),
            Err(error) => Err(format!("resolved to {address}: {error}")),
        }
    }
}

fn named_cluster(test: &str, lan: &Lan) -> Cluster {
    let mut cluster = Cluster::on_lan(test, &lan.boards);
    cluster.set("RUSTY_KV_NETWORK_SHARED_NAME", "cams");
    cluster
}

async fn start_avahi(board: &Board, name: &str, dir: &Path) -> Avahi {
    let avahi = Avahi::start(board, name, dir);
    eventually(20, "avahi starts", || async { avahi.log_text() }, |_| avahi.is_up()).await;
    avahi
}

async fn lead(cluster: &Cluster, board: usize) {
    let transfer = || async {
        cluster.command(&["leader", "transfer", &cluster.nodes[board].name]);
        cluster.settled().await
    };
    eventually(30, "the board leads", transfer, |leader| *leader == board).await;
}

async fn resolves_to(avahi: &Avahi, address: Ipv4Addr) {
    eventually(20, "the name resolves", || async { avahi.resolve(NAME) }, |found| *found == Ok(address))
        .await
        .unwrap();
}

async fn announcers_are(cluster: &Cluster, boards: Value) {
    eventually(20, "status shows it", || async { shared(cluster) }, |shared| shared["announcers"] == boards)
        .await;
}

fn shared(cluster: &Cluster) -> Value {
    let status: Value = serde_json::from_slice(&cluster.command(&["status", "-o", "json"]).stdout).unwrap();
    status["shared"].clone()
}

/// Uploads a file to `url` with curl. All names resolve to the shared address, and FTP connects to the
/// address in the passive reply.
fn curl_upload(dir: &Path, key: &AccessKey, url: &str) {
    let mut curl = Command::new("curl");
    curl.current_dir(dir).args(["-sS", "--fail", "--noproxy", "*", "--max-time", "60", "--cacert", "ca.pem"]);
    for name in [NAME, "cams.lan", "cams.home.arpa"] {
        curl.args(["--resolve", &format!("{name}:{HTTP_PORT}:{ADDRESS}")]);
    }
    curl.args(["--disable-epsv", "--no-ftp-skip-pasv-ip", "-T", "ca.pem"]);
    let output =
        curl.args(["-u", &format!("{}:{}", key.id, key.secret), url]).output().expect("curl is installed");
    assert!(output.status.success(), "{url}: {}", output_text(&output));
}
