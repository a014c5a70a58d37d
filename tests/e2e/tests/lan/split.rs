//! Old boards that serve as a second cluster after a recovery.

use std::process::Output;

use e2e::{Cluster, Node, eventually, expect_exit, on_lan, output_text, token_in};
use rustix::process::Signal;

const LIMIT_S: u64 = 90;

#[test]
#[ignore = "end-to-end"]
fn alert_of_a_closed_cluster_ends_when_the_old_boards_have_joined() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-split", &lan.boards);
        cluster.close(3).await;
        split(&mut cluster).await;

        // Both find the recovered cluster by mDNS, although an old board answers too: one is blank, and one has data.
        let token = token_in(&output_text(&cluster.nodes[0].local_cli(&["token", "new"])));
        cluster.nodes[1].kill();
        std::fs::remove_dir_all(cluster.nodes[1].data_dir()).unwrap();
        cluster.nodes[1].start();
        let is_up = async || std::os::unix::net::UnixStream::connect(cluster.nodes[1].socket()).is_ok();
        eventually(LIMIT_S, "the blank board is up", is_up, |is_up| *is_up).await;
        for node in &cluster.nodes[1..] {
            expect_exit(&node.local_cli(&["cluster", "join", &token, "--yes", cluster.name()]), 0);
        }

        let alerts = async || alerts(&cluster.nodes[0]);
        eventually(LIMIT_S, "the alert ends", alerts, |text| text.contains("no alerts")).await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn alert_of_an_open_cluster_ends_when_the_old_boards_are_gone() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::open_on_lan("lan-split-open", &lan.boards).formed().await;
        split(&mut cluster).await;

        cluster.nodes[1..].iter_mut().for_each(Node::kill);
        let alerts = async || alerts(&cluster.nodes[0]);
        let has_ended = |text: &String| text.contains("no alerts");
        eventually(LIMIT_S, "the alert ends", alerts, has_ended).await;
    });
}

/// Recovers the first board while the others go on, and checks the alert on every board.
async fn split(cluster: &mut Cluster) {
    cluster.converged().await;
    let name = cluster.name().to_owned();
    let [recovered, second, third] = &mut cluster.nodes[..] else { unreachable!() };
    recovered.stop(Signal::TERM);
    let data = recovered.data_dir().display().to_string();
    recovered.start_with(
        &["--data-dir", &data, "--cluster", &name, "--recover-accept-loss", &name].map(String::from),
    );
    assert!(recovered.wait_for_end(LIMIT_S).success());
    recovered.start();

    let names_the_sides = |text: &String| {
        let Some((_, message)) = text.split_once("the old boards (") else { return false };
        let (old, rest) = message.split_once(") must join the recovered cluster (").unwrap();
        old.contains(&second.name) && old.contains(&third.name) && rest.starts_with(&recovered.name)
    };
    for node in [&*recovered, &*second, &*third] {
        eventually(LIMIT_S, "the split is found", async || alerts(node), names_the_sides).await;
        let write = async || run_at(node, &["set", "it", "still serves"]);
        eventually(LIMIT_S, "a write succeeds", write, |output| output.status.success()).await;
    }
}

fn alerts(node: &Node) -> String {
    output_text(&run_at(node, &["alerts"]))
}

/// Runs a command on a board, for that board's own cluster.
fn run_at(node: &Node, args: &[&str]) -> Output {
    // The command line does not choose between two open clusters.
    if node.args.iter().any(|arg| arg == "--insecure") {
        node.local_cli(&[&["--addr", &node.address()], args].concat())
    } else {
        node.local_cli(args)
    }
}
