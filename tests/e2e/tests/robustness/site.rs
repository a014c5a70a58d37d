//! Sets up what an owner has: a closed cluster with a shared address, buckets, cameras, and receivers of
//! notifications. The storage settings are scaled down with the cards; the timing is the packaged one.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Mutex;

use e2e::cameras::FTP_PORT;
use e2e::web::AccessKey;
use e2e::{Cluster, Lan, Node, client, eventually, output_text, token_in};
use serde_json::Value;

use super::board::Board;
use super::history::{Notification, Recorder};
use super::plan::BOARDS;
use super::workload::CAMERAS;
use crate::alerts::receivers::{Webhook, is_unrecorded};

pub const SHARED: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 50);
pub const LOW_MARK_BYTES: u64 = 16 << 20;
/// For `notify add --after`.
pub const NOTIFY_AFTER_S: u64 = 10;
/// The environment variables that stand for the owner's configuration file on each card.
pub const CARD_SETTINGS: [&str; 2] = [ADDRESS_VARIABLE, FTP_VARIABLE];
const ADDRESS_VARIABLE: &str = "RUSTY_KV_NETWORK_SHARED_ADDRESS";
const FTP_VARIABLE: &str = "RUSTY_KV_NETWORK_FTP";
const LIMIT_S: u64 = 40;

pub struct Site {
    pub home: PathBuf,
    /// For each board a node that never runs, through which root uses the command line there.
    pub consoles: Vec<Node>,
    pub user_key: AccessKey,
    /// In the order of [`CAMERAS`].
    pub camera_keys: Vec<AccessKey>,
    /// The boards' current addresses, as `--addr` takes them.
    addresses: Mutex<String>,
    webhook: Webhook,
    heartbeat: Webhook,
}

/// Forms and configures the cluster, and then moves its nodes into the returned boards.
pub async fn set_up(cluster: &mut Cluster, lan: &Lan) -> (Site, Vec<Board>) {
    lan.use_large_frames();
    scale_storage_down(cluster);
    let home = cluster.path().to_owned();
    let addresses = Mutex::new(cluster.addresses());
    let cards: Vec<_> = cluster.nodes.iter_mut().map(|node| Board::prepare(node, &home)).collect();
    cluster.close(BOARDS).await;

    let user_key = cluster.access_key("user", &["--allow-http"]).await;
    let mut camera_keys = Vec::new();
    for camera in CAMERAS {
        let add = async || cluster.command(&["camera", "add", camera.protocol, "-o", "json"]);
        let added = eventually(LIMIT_S, "a camera is added", add, |output| output.status.success()).await;
        let key: Value = serde_json::from_slice(&added.stdout).unwrap();
        let [id, secret] = ["id", "secret"].map(|field| key[field].as_str().unwrap().to_owned());
        camera_keys.push(AccessKey { id, secret });
    }

    share_an_address(cluster);
    cluster.bucket("album").await;
    cluster.cli(&["bucket", "set", "album", "--trash", "7d"], 0);
    cluster.bucket("values").await;
    std::fs::write(home.join("ca.pem"), cluster.command(&["ca", "export"]).stdout).unwrap();

    let [webhook, heartbeat] = [(); 2].map(|()| Webhook::start_at(lan.client.address, Some(200)));
    cluster.cli(&["notify", "add", &webhook.url, "--after", &format!("{NOTIFY_AFTER_S}s")], 0);
    cluster.cli(&["notify", "heartbeat", &heartbeat.url], 0);

    // From their next start, the nodes report to the stand-in for systemd.
    cluster
        .nodes
        .iter_mut()
        .for_each(|node| assert!(node.stop(rustix::process::Signal::TERM).status.success()));

    let consoles = cluster.nodes.iter().map(|node| console(node, &home)).collect();
    let board = |(node, card): (Node, _)| {
        let service = node.address_service();
        Board::new(node, service, card, &home)
    };
    let boards = cluster.nodes.drain(..).zip(cards).map(board).collect();
    (Site { home, consoles, user_key, camera_keys, addresses, webhook, heartbeat }, boards)
}

pub fn leased_address(lease: u8) -> Ipv4Addr {
    let [a, b, c, _] = SHARED.octets();
    Ipv4Addr::new(a, b, c, lease)
}

/// Sets up the shared address and FTP as the guide of the version under test does. Version 0.4.0 has no
/// `cluster set`.
fn share_an_address(cluster: &mut Cluster) {
    let address = SHARED.to_string();
    if cluster.command(&["cluster", "set", "--help"]).status.success() {
        cluster.cli(&["cluster", "set", "--shared-address", &address, "--ftp", &FTP_PORT.to_string()], 0);
    } else {
        cluster.set(ADDRESS_VARIABLE, &address);
        cluster.set(FTP_VARIABLE, &format!("0.0.0.0:{FTP_PORT}"));
    }
}

pub fn scale_storage_down(cluster: &mut Cluster) {
    cluster.set("RUSTY_KV_STORAGE_LOW_MARK_MIB", &(LOW_MARK_BYTES >> 20).to_string());
    cluster.set("RUSTY_KV_STORAGE_WRITE_BUFFER_MIB", "1");
    cluster.set("RUSTY_KV_STORAGE_LOG_KEEP_MIB", "2");
}

fn console(node: &Node, home: &Path) -> Node {
    let mut console = Node::new(home, &node.name, node.port);
    (console.host, console.network, console.env) =
        (node.host.clone(), node.network.clone(), node.env.clone());
    console
}

impl Site {
    /// Runs the command line on the owner's computer, as administrator.
    pub fn command(&self, args: &[&str]) -> Output {
        let addresses = self.addresses.lock().unwrap().clone();
        client(&self.home, &[&["--addr", &addresses], args].concat())
    }

    pub fn note_addresses(&self, boards: &[Board]) {
        let addresses: Vec<String> = boards.iter().map(|board| board.node.process.address()).collect();
        *self.addresses.lock().unwrap() = addresses.join(",");
    }

    pub fn new_token(&self) -> Option<String> {
        let output = self.command(&["token", "new"]);
        output.status.success().then(|| token_in(&output_text(&output)))
    }

    /// Adds what the receivers got since the last call to the history.
    pub fn record_notifications(&self, recorder: &Recorder) {
        let (at, mut history) = (recorder.now(), recorder.history());
        history.heartbeats.resize(self.heartbeat.attempts(), at);

        if self.webhook.attempts() == history.notifications.len() {
            return;
        }
        for body in self.webhook.accepted().split_off(history.notifications.len()) {
            let [alert, subject] = ["alert", "subject"].map(|field| body[field].as_str().unwrap().to_owned());
            let (is_firing, is_critical) = (body["state"] == "firing", body["severity"] == "critical");
            let is_unrecorded = is_unrecorded(&body);
            history.notifications.push(Notification {
                at,
                alert,
                subject,
                is_firing,
                is_critical,
                is_unrecorded,
            });
        }
    }
}
