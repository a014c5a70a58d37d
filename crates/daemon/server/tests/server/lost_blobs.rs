//! Blob files that vanish from a disk are fetched again, at the latest before another member gives up its
//! copies.

use std::{fs, path::PathBuf};

use node::engine::Request;
use raft::Change;

use crate::cluster::{Cluster, NODES, wait_for};

const VALUES: u8 = 5;

/// Stores large values, and waits until all nodes have their blobs. Returns the blob files of node `index`.
async fn fill(cluster: &Cluster, index: usize) -> Vec<PathBuf> {
    for byte in 0..VALUES {
        cluster.write(index, &format!("cams/{byte}"), &vec![byte; 100_000]).await.unwrap();
    }

    let applied = cluster.node(index).member().unwrap().engine.status().applied;
    let is_complete = |other| cluster.node(other).blobs().complete_through() >= applied;
    let files = || {
        let blobs = &cluster.node(index).blobs().files;
        let paths = |folder| {
            blobs
                .files_in(folder)
                .unwrap()
                .into_iter()
                .map(move |hash| blobs.folder_path(folder).join(hash.to_string()))
        };
        let files: Vec<PathBuf> = (0..=u8::MAX).flat_map(paths).collect();
        (files.len() == usize::from(VALUES)).then_some(files)
    };

    wait_for("all nodes have the blobs", async || files().filter(|_| (0..NODES).all(is_complete))).await
}

#[tokio::test]
async fn a_running_node_fetches_what_vanishes() {
    let cluster = Cluster::start().await;
    let files = fill(&cluster, 0).await;

    let elsewhere = cluster.node(0).config().data_dir.join("elsewhere");
    fs::remove_file(&files[0]).unwrap();
    fs::rename(files[1].parent().unwrap(), elsewhere).unwrap();
    let are_back = async || files.iter().all(|file| file.exists()).then_some(());
    wait_for("the files are back", are_back).await;

    // One of the files is in a new folder now. The node watches that folder once it is complete again, which
    // `fill` waits for.
    fill(&cluster, 0).await;
    files.iter().for_each(|file| fs::remove_file(file).unwrap());
    wait_for("the files are back again", are_back).await;
}

#[tokio::test]
async fn removal_does_not_trust_the_record_of_a_clean_stop() {
    let mut cluster = Cluster::start().await;
    let (_, followers) = cluster.roles().await;
    let (stays, leaves) = (followers[0], followers[1]);
    let files = fill(&cluster, stays).await;

    // Emptying the files changes no folder, so neither the running node nor its next start notices it.
    files.iter().for_each(|file| fs::write(file, "").unwrap());
    let stopped = cluster.stop(stays).await;
    cluster.start_again(stays, stopped);

    let id = cluster.node(leaves).id();
    wait_for("the member is removed", async || {
        let membership = cluster.node(stays).member()?.engine.status().membership.clone();
        for index in (0..NODES).filter(|_| membership.contains(id)) {
            let engine = &cluster.node(index).member()?.engine;
            let _ =
                engine.request(|reply| Request::Change { change: Change::Remove(id), login: None, reply });
        }
        (!membership.contains(id)).then_some(())
    })
    .await;
    assert!(files.iter().all(|file| fs::metadata(file).unwrap().len() > 0));
}
