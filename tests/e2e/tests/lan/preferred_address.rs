//! A board has several addresses, at once or one after the other. The others use the fastest one that works.

use std::net::Ipv4Addr;
use std::time::Duration;

use e2e::{Board, Cluster, Lan, Noise, eventually, on_lan};

const LIMIT_S: u64 = 60;
/// The board whose addresses change, and the one that sends to it.
const RECEIVER: usize = 2;
const SENDER: usize = 0;
/// The delay of the slower address, which is long enough to stand out on a busy machine.
const DELAY: Duration = Duration::from_millis(200);
/// How long an address must work after the first stream has broken there.
const PROBATION: Duration = Duration::from_mins(1);
const FILE_BYTES: u64 = 500_000;
/// The size of a value that travels in the log.
const VALUE_BYTES: u64 = 60_000;

#[test]
#[ignore = "end-to-end"]
fn cable_is_preferred_to_wifi_unless_it_is_pulled() {
    on_lan(4, async |lan| {
        let mut cluster = closed_cluster("lan-cable", &lan).await;
        let [board, wifi] = [&lan.boards[RECEIVER], &lan.boards[3]];
        wifi.conditions().delay = DELAY;
        board.add_wifi(wifi).unwrap();
        has_order(&cluster, [board.address, wifi.address]).await;

        restart_receiver(&mut cluster).await;
        has_order(&cluster, [board.address, wifi.address]).await;
        log_avoids(&cluster, wifi).await;
        wifi.conditions().arrived_bytes = 0;
        replicate(&cluster, 1).await;
        assert!(wifi.conditions().arrived_bytes < FILE_BYTES, "the file has crossed the Wi-Fi");

        board.network.ip("link set eth0 down\n").unwrap();
        cluster.nodes[RECEIVER].host = wifi.address.to_string();
        has_order(&cluster, [wifi.address, board.address]).await;
        replicate(&cluster, 2).await;
        assert!(wifi_bytes_of_a_write(&cluster, wifi).await >= VALUE_BYTES, "the log has not used the Wi-Fi");

        board.network.ip("link set eth0 up\n").unwrap();
        tokio::time::sleep(PROBATION / 2).await;
        assert!(wifi_bytes_of_a_write(&cluster, wifi).await >= VALUE_BYTES, "the cable is trusted at once");
        tokio::time::sleep(PROBATION / 2).await;
        has_order(&cluster, [board.address, wifi.address]).await;
        log_avoids(&cluster, wifi).await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn new_lease_is_preferred_to_a_faster_silent_one() {
    on_lan(3, async |mut lan| {
        let mut cluster = closed_cluster("lan-lease", &lan).await;
        let board = &mut lan.boards[RECEIVER];
        let [old, new] = [board.address, Ipv4Addr::new(10, 77, 0, 33)];
        has_order(&cluster, [old]).await;

        board.conditions().delay = DELAY;
        board.move_to(new);
        cluster.nodes[RECEIVER].host = new.to_string();
        has_order(&cluster, [new, old]).await;
        replicate(&cluster, 1).await;
        cluster.assert_no_panics();
    });
}

async fn closed_cluster(test: &str, lan: &Lan) -> Cluster {
    lan.boards.iter().for_each(|board| board.disable_ipv6());
    let mut cluster = Cluster::on_lan(test, &lan.boards[..3]);
    cluster.close(3).await;
    cluster
}

/// Restarts the receiver, and waits until the sender has connected to it again. Both addresses fail meanwhile, and
/// either may answer first, so an earlier order says nothing.
async fn restart_receiver(cluster: &mut Cluster) {
    let streams = |cluster: &Cluster| cluster.nodes[SENDER].count_logged("stream to a peer is up");
    cluster.nodes[RECEIVER].kill();
    let before = streams(cluster);
    cluster.nodes[RECEIVER].start();
    eventually(LIMIT_S, "the sender is connected again", async || streams(cluster), |now| *now > before)
        .await;
}

/// Waits until the sender lists these IPv4 addresses of the receiver, in this order.
async fn has_order<const N: usize>(cluster: &Cluster, expected: [Ipv4Addr; N]) {
    let receiver = &cluster.nodes[RECEIVER];
    let listed = async || -> Vec<Ipv4Addr> {
        let members = cluster.statuses().await.swap_remove(SENDER).unwrap_or_default().members;
        let addresses =
            members.iter().filter(|member| member.name == receiver.name).flat_map(|member| &member.addresses);
        addresses.filter_map(|address| address.split_once(':')?.0.parse().ok()).collect()
    };
    eventually(LIMIT_S, &format!("the order is {expected:?}"), listed, |listed| *listed == expected).await;
}

/// Waits until a small value gets from the sender to the receiver without crossing `wifi`.
async fn log_avoids(cluster: &Cluster, wifi: &Board) {
    let bytes = async || wifi_bytes_of_a_write(cluster, wifi).await;
    eventually(LIMIT_S, "the log has left the Wi-Fi", bytes, |bytes| *bytes < VALUE_BYTES).await;
}

/// Writes a small value on the sender, and reads it on the receiver. Returns the bytes that have arrived over
/// `wifi` meanwhile.
async fn wifi_bytes_of_a_write(cluster: &Cluster, wifi: &Board) -> u64 {
    let value = "v".repeat(VALUE_BYTES as usize);
    let before = wifi.conditions().arrived_bytes;

    let write = async || cluster.kv(SENDER).set(b"value", value.clone()).await;
    eventually(LIMIT_S, "the value is stored", write, Result::is_ok).await.unwrap();
    let read = async || cluster.kv(RECEIVER).get(b"value").await;
    eventually(LIMIT_S, "the receiver has the value", read, Result::is_ok).await.unwrap();
    wifi.conditions().arrived_bytes - before
}

/// Uploads the `number`th file on the sender, and waits until the receiver has it.
async fn replicate(cluster: &Cluster, number: usize) {
    let file = cluster.path().join("file");
    std::fs::write(&file, Noise::new(number as u64, FILE_BYTES).into_bytes()).unwrap();
    let upload = async || {
        cluster.nodes[SENDER].local_cli(&["upload", &format!("file{number}"), file.to_str().unwrap()])
    };
    eventually(LIMIT_S, "the file is stored", upload, |output| output.status.success()).await;

    let count = async || cluster.nodes[RECEIVER].blobs().len();
    eventually(LIMIT_S, "the receiver has the file", count, |count| *count == number).await;
}
