//! Other files fill one card below its floor: the free space that a board needs to accept log entries.

use std::time::Duration;

use e2e::{Cluster, Discovery, Failure, Kv, Noise, SmallDisk, eventually, output_text};
use proto::v1::keys_client::KeysClient;
use proto::v1::{Reason, WatchRequest, WatchResponse};
use tokio::time::timeout;
use tonic::Streaming;

const MIB: u64 = 1 << 20;
const PICTURES: u64 = 40;

struct Site {
    cluster: Cluster,
    cards: Vec<SmallDisk>,
}

/// Unmounts the cards before the cluster removes its directory.
impl Drop for Site {
    fn drop(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| node.end());
        self.cards.clear();
    }
}

impl Site {
    async fn start(cluster: Cluster) -> Site {
        let mut cluster = cluster.with_slow_timing().serving_http();
        for (name, mib) in [("LOW_MARK", "6"), ("WRITE_BUFFER", "1"), ("LOG_KEEP", "2")] {
            cluster.set(&format!("RUSTY_KV_STORAGE_{name}_MIB"), mib);
        }

        let mut cards = Vec::new();
        for index in 0..cluster.nodes.len() {
            cards.push(SmallDisk::mount(cluster.path(), &format!("card{index}"), 96 * MIB));
            cluster.nodes[index].set_data_dir(&cards[index].path().join("data"));
        }
        Site { cluster: cluster.formed().await, cards }
    }

    /// Fills a card below its floor. A link keeps the blocks of the reserve file, which the node then deletes.
    fn fill(&self, index: usize) {
        let card = &self.cards[index];
        std::fs::hard_link(card.path().join("data/reserve"), card.path().join("held")).unwrap();
        card.fill_but(MIB);
    }

    async fn wait_for_alerts(&self, what: &str, holds: impl Fn(&str) -> bool) -> String {
        let alerts = async || {
            let text = output_text(&self.cluster.command(&["alerts"]));
            Vec::from_iter(text.split_whitespace()).join(" ")
        };
        eventually(60, what, alerts, |text| holds(text)).await
    }
}

async fn watch(kv: &Kv) -> Result<Streaming<WatchResponse>, Failure> {
    Ok(KeysClient::new(kv.channel()).watch(WatchRequest::default()).await?.into_inner())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn it_ends_its_watches_and_the_owner_is_told_to_free_its_disk() {
    let site = Site::start(Cluster::new("stalled-voter", 3, Discovery::Peers)).await;
    let cluster = &site.cluster;
    cluster.bucket("cams").await;
    let camera = cluster.endpoints(&cluster.access_key("camera", &[]).await).remove(0);

    for number in 0..PICTURES {
        let picture = Noise::new(number, if number % 2 == 0 { 500_000 } else { 30_000 }).into_bytes();
        camera.put(&format!("cams/{number}.jpg"), picture).await.unwrap().expect("200");
    }
    cluster.blobs_replicated(30).await;
    cluster.cli(&["bucket", "set", "cams", "--when-full", "delete-oldest", "--yes"], 0);

    let full = cluster.followers(cluster.settled().await)[0];
    let mut changes = watch(&cluster.kv(full)).await.unwrap();

    site.fill(full);
    let end = async {
        loop {
            if let Err(status) = changes.message().await.transpose().expect("the stream ends with an error") {
                return Failure::from(status);
            }
        }
    };
    assert_eq!(timeout(Duration::from_secs(60), end).await.unwrap().reason, Reason::NotCaughtUp);
    assert_eq!(watch(&cluster.kv(full)).await.unwrap_err().reason, Reason::NotCaughtUp);

    let alerts = site.wait_for_alerts("the cause is named", |text| text.contains("Other files take")).await;
    assert!(!alerts.contains("bucket set") && !alerts.contains("blank card"), "{alerts}");

    site.cards[full].free_up();
    site.wait_for_alerts("the alerts end", |text| !text.contains("disk-")).await;
    watch(&cluster.kv(full)).await.unwrap();
    assert_eq!(camera.list("cams", "").await.unwrap().len() as u64, PICTURES);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_sole_full_board_still_serves_watches() {
    let site = Site::start(Cluster::new("stalled-sole", 1, Discovery::Alone)).await;
    site.cluster.bucket("docs").await;
    let kv = site.cluster.kv(0);
    kv.set(b"door", "open").await.unwrap();
    site.fill(0);
    site.wait_for_alerts("the disk is full", |text| text.contains("disk-full")).await;

    let mut changes = watch(&kv).await.unwrap();
    kv.delete(b"door").await.unwrap();
    let deletion = async { while changes.message().await.unwrap().unwrap().changes.is_empty() {} };
    timeout(Duration::from_secs(60), deletion).await.expect("the deletion is reported");
}
