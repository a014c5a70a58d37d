//! A node shuts down cleanly on SIGTERM, whatever the state of its disk.

use std::time::Duration;

use e2e::{Cluster, Discovery, SmallDisk, within};
use rustix::process::Signal;

const MIB: u64 = 1 << 20;
const DISK_BYTES: u64 = 300 * MIB;
/// The number of stops. It is high because the threads that end with the process race with each other, and
/// such a race may abort only one stop in ten.
const STOPS: u64 = 25;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn clean_shutdown_on_full_disk() {
    let mut cluster = Cluster::new("full-stop", 3, Discovery::Peers);
    let disk = SmallDisk::mount(cluster.path(), "disk", DISK_BYTES);
    cluster.nodes[0].set_data_dir(&disk.path().join("data"));
    cluster.start();
    let client = cluster.client(Duration::from_secs(20)).await;

    for stop in 0..STOPS {
        cluster.settled().await;
        within(20, "a write", client.set(b"key", stop.to_string(), None)).await.expect("all have free space");

        disk.fill();
        // This node now has data that is not on its disk yet. The others are a quorum. If this node is the
        // leader, it refuses the write.
        let _ = within(30, "a write", client.set(b"key", "more", None)).await;

        // A node that has noticed its full disk ends by itself and gives the reason.
        let ended = cluster.nodes[0].ended().unwrap_or_else(|| cluster.nodes[0].stop(Signal::TERM).status);
        assert!(
            matches!(ended.code(), Some(0 | 1)),
            "stop {stop}: {ended}; see {}",
            cluster.nodes[0].log_path().display()
        );

        disk.free_up();
        cluster.nodes[0].start();
    }

    cluster.settled().await;
    cluster.assert_no_panics();
}
