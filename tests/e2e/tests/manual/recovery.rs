//! docs/recovery.md: three boards lose a file, then their majority, and then the survivor loses synced data,
//! and at last its log and its credentials.

use std::fs;
use std::path::Path;

use e2e::{Cluster, eventually, in_sandbox};
use rustix::process::Signal;

use super::page::Page;
use super::pictures::{self, Pictures};
use super::terminal::Terminal;
use crate::keys::LIMIT_S;

#[test]
#[ignore = "end-to-end"]
fn one_board_gives_the_pictures_back() {
    in_sandbox(async || {
        let mut cluster = super::cluster("manual-recovery", 3).await;
        let page = Page::read("recovery.md");
        let board = Terminal::on_board(&page, &cluster.nodes[0]);

        board.run("rusty-kv camera add front");
        let pictures = board.store("cams/", 0);
        cluster.converged().await;
        cluster.blobs_replicated(LIMIT_S).await;

        let (hash, _) = pictures.values().last().unwrap();
        fs::write(cluster.nodes[0].blob_file(hash.as_bytes()), "damaged").unwrap();
        board.follow("rusty-kv scrub");
        board.follow_with("powertest run", "--for 2s --here-anyway");
        assert!(board.follow_with("powertest verify", "--delete").contains("none lost"));
        cluster.converged().await;

        cluster.nodes[1].kill();
        cluster.nodes[2].kill();
        board.follow("download --stale");
        assert_eq!(pictures::read(Path::new("/run/usb/pictures")), pictures);
        board.follow("backup --stale");
        stop(&mut cluster, &page);
        recover(&mut cluster, &board, &pictures).await;

        lose_end_of_log(&mut cluster, &board).await;
        stop(&mut cluster, &page);
        let unconfirmed = board.attempt("cluster recover").err;
        for part in ["REACH", "aside.1 are taken back", &cluster.nodes[0].name] {
            assert!(unconfirmed.contains(part), "{part}: {unconfirmed}");
        }
        assert!(cluster.nodes[0].data_dir().join("aside.1/raft").is_dir());
        recover(&mut cluster, &board, &pictures).await;

        stop(&mut cluster, &page);
        board.run("cd /var/lib/rusty-kv; truncate -s 0 papers.toml raft/*");
        recover(&mut cluster, &board, &pictures).await;
        assert!(board.follow("rusty-kv token new").contains("rkv1"), "the cluster is still closed");
        page.assert_all_used_but(&["systemctl status"]);
    });
}

fn stop(cluster: &mut Cluster, page: &Page) {
    page.command("systemctl stop rusty-kv");
    assert!(cluster.nodes[0].stop(Signal::TERM).status.success());
}

async fn start(cluster: &mut Cluster, board: &Terminal<'_>) {
    board.page.command("systemctl start rusty-kv");
    cluster.nodes[0].start();
    let list = async || board.start("rusty-kv list cams/").end();
    eventually(LIMIT_S, "the board serves", list, |list| list.status.success()).await;
}

async fn recover(cluster: &mut Cluster, board: &Terminal<'_>, pictures: &Pictures) {
    board.follow_with("cluster recover", &format!("--yes {}", cluster.name()));
    start(cluster, board).await;
    assert_eq!(board.stored("cams/"), *pictures);
}

/// Rolls the node's log back, as a card does that has confirmed syncs too early. Returns when the node has
/// restarted as a new one.
async fn lose_end_of_log(cluster: &mut Cluster, board: &Terminal<'_>) {
    stop(cluster, board.page);
    board.run("cp -a /var/lib/rusty-kv/raft older");
    start(cluster, board).await;
    board.run("rusty-kv set later 1");
    stop(cluster, board.page);
    board.run("rm -r /var/lib/rusty-kv/raft; mv older /var/lib/rusty-kv/raft");

    cluster.nodes[0].start();
    cluster.nodes[0].logged("the disk has lost data", LIMIT_S).await;
    let is_up = async || std::os::unix::net::UnixStream::connect(cluster.nodes[0].socket()).is_ok();
    eventually(LIMIT_S, "the new node is up", is_up, |is_up| *is_up).await;
}
