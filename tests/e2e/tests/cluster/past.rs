//! Boards that return from the past: on a restored image, or after another board was recovered.

use std::fs;
use std::path::{Path, PathBuf};

use e2e::{Cluster, Discovery, Node, copy_dir, eventually, output_text, token_in};
use rustix::process::Signal;

const LIMIT_S: u64 = 60;

/// Repeats a command on a board until it succeeds, and returns its output.
async fn succeed(node: &Node, args: &[&str]) -> String {
    let run = async || node.local_cli(args);
    output_text(&eventually(LIMIT_S, &args.join(" "), run, |output| output.status.success()).await)
}

async fn until_it_says(node: &Node, command: &str, words: &str) {
    let run = async || output_text(&node.local_cli(&[command]));
    eventually(LIMIT_S, words, run, |text| text.contains(words)).await;
}

/// Stops a board, copies its data, and starts it again. Returns the image, once the others have saved that start.
async fn make_image(cluster: &mut Cluster, board: usize) -> PathBuf {
    cluster.nodes[board].stop(Signal::TERM);
    let image = cluster.path().join(format!("image{board}"));
    copy_dir(cluster.nodes[board].data_dir(), &image);

    let saved = |other: &usize| fs::read(cluster.nodes[*other].data_dir().join("peer-starts")).ok();
    let before: Vec<_> = cluster.followers(board).into_iter().map(|other| (other, saved(&other))).collect();
    cluster.nodes[board].start();
    for (other, before) in before {
        let saved = async || fs::read(cluster.nodes[other].data_dir().join("peer-starts")).ok();
        eventually(LIMIT_S, "the start is saved", saved, |saved| *saved != before).await;
    }
    cluster.converged().await;
    image
}

fn restore_image(node: &mut Node, image: &Path) {
    node.kill();
    fs::remove_dir_all(node.data_dir()).unwrap();
    copy_dir(image, node.data_dir());
}

fn recover(node: &mut Node, name: &str) {
    let data = node.data_dir().display().to_string();
    node.start_with(
        &["--data-dir", &data, "--cluster", name, "--recover-accept-loss", name].map(String::from),
    );
    assert!(node.wait_for_end(LIMIT_S).success());
    node.start();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn restored_image_does_not_vote() {
    let mut cluster = Cluster::closed_of_three("past-image").await;
    let image = make_image(&mut cluster, 0).await;
    let [restored, holder, lagging] = &mut cluster.nodes[..] else { unreachable!() };
    lagging.stop(Signal::TERM);
    succeed(holder, &["set", "picture", "acknowledged"]).await;
    holder.kill();

    restore_image(restored, &image);
    restored.start();
    lagging.start();
    until_it_says(lagging, "alerts", "stop the nodes of the other").await;

    holder.start();
    assert!(succeed(lagging, &["get", "picture"]).await.contains("acknowledged"));
    assert_eq!(restored.wait_for_end(LIMIT_S).code(), Some(1));
    until_it_says(lagging, "alerts", "is an old copy, such as a restored image, so").await;
    restored.start();
    restored.logged("it is an old copy", LIMIT_S).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn board_that_returns_after_the_others_were_restored_stops_nobody() {
    let mut cluster = Cluster::closed_of_three("past-return").await;
    succeed(&cluster.nodes[0], &["set", "picture", "old"]).await;
    cluster.converged().await;
    let images = [0, 1].map(|board| cluster.path().join(format!("image{board}")));
    cluster.nodes.iter_mut().for_each(|node| _ = node.stop(Signal::TERM));
    cluster.nodes.iter().zip(&images).for_each(|(node, image)| copy_dir(node.data_dir(), image));

    cluster.start();
    succeed(&cluster.nodes[2], &["wait", "--healthy"]).await;
    succeed(&cluster.nodes[2], &["set", "picture", "only on the third"]).await;
    cluster.nodes[2].stop(Signal::TERM);
    cluster.nodes.iter_mut().zip(&images).for_each(|(node, image)| restore_image(node, image));

    let [first, second, returning] = &mut cluster.nodes[..] else { unreachable!() };
    first.start();
    second.start();
    succeed(first, &["set", "picture", "after the restore"]).await;
    returning.start();

    until_it_says(first, "alerts", "member replace").await;
    until_it_says(first, "alerts", &format!("the cards of {} (newest write: 20", returning.name)).await;
    until_it_says(first, "status", "can lose 0").await;
    assert!(!first.local_cli(&["can-stop"]).status.success());
    assert!(succeed(second, &["get", "picture"]).await.contains("after the restore"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn images_of_all_boards_lead_to_a_recovery_on_the_newest() {
    let mut cluster = Cluster::closed_of_three("past-images").await;
    let name = cluster.name().to_owned();
    succeed(&cluster.nodes[0], &["set", "picture", "acknowledged"]).await;
    let mut images = Vec::new();
    for board in 0..3 {
        images.push(make_image(&mut cluster, board).await);
    }
    cluster.nodes.iter_mut().zip(&images).for_each(|(node, image)| restore_image(node, image));

    cluster.start();
    let (newest, older) = cluster.nodes.split_last_mut().unwrap();
    // Only the oldest image is refused by both others.
    assert_eq!(older[0].wait_for_end(LIMIT_S).code(), Some(1));
    until_it_says(newest, "alerts", "stop the nodes of the other").await;
    older[1].stop(Signal::TERM);
    newest.stop(Signal::TERM);
    recover(newest, &name);

    older.iter_mut().for_each(Node::start);
    let token = token_in(&succeed(newest, &["token", "new"]).await);
    for node in older.iter() {
        succeed(node, &["--addr", &newest.address(), "cluster", "join", &token, "--yes", &name]).await;
        assert!(succeed(node, &["get", "picture"]).await.contains("acknowledged"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn old_boards_wait_while_the_recovered_one_runs_and_fences_grow() {
    let mut cluster = Cluster::new("past-recovery", 3, Discovery::Mdns).with_slow_timing().closed().await;
    let name = cluster.name().to_owned();
    cluster.converged().await;
    let fence = async |node: &Node| -> u64 {
        let printed = succeed(node, &["-q", "lock", "report", "--", "printenv", "RUSTY_KV_FENCE"]).await;
        printed.split_whitespace().find_map(|word| word.parse().ok()).expect("it prints the fence")
    };

    // The survivor misses some locks.
    let [survivor, first, second] = &mut cluster.nodes[..] else { unreachable!() };
    survivor.stop(Signal::TERM);
    let mut last_fence = 0;
    for _ in 0..5 {
        last_fence = fence(first).await;
    }
    first.kill();
    second.kill();
    recover(survivor, &name);
    assert!(fence(survivor).await > last_fence);

    first.start();
    until_it_says(first, "status", &format!("switch {} off", survivor.name)).await;
    second.start();
    until_it_says(second, "status", &format!("switch {} off", survivor.name)).await;
    assert!(!second.local_cli(&["--timeout", "2s", "set", "picture", "lost"]).status.success());

    survivor.kill();
    succeed(second, &["set", "the old side", "goes on"]).await;
}
