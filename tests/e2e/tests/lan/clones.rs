//! Boards that have the same authority, but are no longer one cluster.

use std::process::Command;

use e2e::{Cluster, Node, eventually, on_lan, output_text, token_in};
use rustix::process::Signal;

const LIMIT_S: u64 = 90;

#[test]
#[ignore = "end-to-end"]
fn copied_card_is_reported_and_a_moved_one_is_not() {
    on_lan(2, async |lan| {
        let mut cluster = Cluster::on_lan("lan-clones", &lan.boards);
        let [original, copy] = &mut cluster.nodes[..] else { unreachable!() };
        original.start();
        let token = token_in(&succeed(original, &["cluster", "create"]).await);
        original.stop(Signal::TERM);
        copy_card(original, copy);

        lan.boards[1].network.ip("addr add 10.77.0.22/24 dev eth0\n").unwrap();
        copy.start();
        succeed(copy, &["cluster", "join", &token]).await;
        assert_eq!(copy.count_logged("a copy of this"), 0);

        original.start();
        for node in [&*original, &*copy] {
            let alerts = async || output_text(&node.local_cli(&["alerts"]));
            let text =
                eventually(LIMIT_S, "the copy is found", alerts, |text| text.contains("card-cloned")).await;
            assert!(text.contains(&original.host) && text.contains(&copy.host), "{text}");
            assert_join_fails(node, &token, "copies of one card");
            succeed(node, &["set", "it", "still serves"]).await;
        }

        copy.kill();
        let alerts = async || output_text(&original.local_cli(&["alerts"]));
        eventually(LIMIT_S, "the alert ends", alerts, |text| !text.contains("card-cloned")).await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn copy_of_a_voter_is_refused_or_else_named() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-idle-clone", &lan.boards);
        cluster.close(3).await;
        cluster.converged().await;

        let [witness, original, copy] = &mut cluster.nodes[..] else { unreachable!() };
        original.stop(Signal::TERM);
        copy.kill();
        std::fs::remove_dir_all(copy.data_dir()).unwrap();
        copy_card(original, copy);
        original.start();
        succeed(witness, &["set", "the copy", "lacks this"]).await;

        // The copy lacks the original's last start. Only one voter can say so, which is too few to retire it.
        copy.start();
        copy.logged("a peer refuses this node", LIMIT_S).await;
        succeed(witness, &["set", "the original", "still serves"]).await;
        copy.kill();

        // This stands for a copy of the running board, which lacks no start.
        std::fs::copy(original.data_dir().join("starts"), copy.data_dir().join("starts")).unwrap();
        copy.start();
        for node in [&*witness, &*original, &*copy] {
            let alerts = async || output_text(&node.local_cli(&["alerts"]));
            let text =
                eventually(LIMIT_S, "a copy is named", alerts, |text| text.contains("is idle, so")).await;
            assert!(text.contains(&format!("the one at {}:", copy.host)), "{text}");
        }

        copy.kill();
        succeed(witness, &["set", "it", "still serves"]).await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn token_from_the_other_side_of_a_recovery_is_refused() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-recovered", &lan.boards);
        cluster.close(3).await;
        cluster.converged().await;

        let name = cluster.name().to_owned();
        let recovered = &mut cluster.nodes[2];
        recovered.stop(Signal::TERM);
        let data = recovered.data_dir().display().to_string();
        recovered.start_with(
            &["--data-dir", &data, "--cluster", &name, "--recover-accept-loss", &name].map(String::from),
        );
        assert!(recovered.wait_for_end(LIMIT_S).success());
        recovered.start();

        for (issuer, joiner) in [(2, 0), (0, 2)] {
            let token = token_in(&succeed(&cluster.nodes[issuer], &["token", "new"]).await);
            assert_join_fails(&cluster.nodes[joiner], &token, "does not know that token");
            succeed(&cluster.nodes[issuer], &["cluster", "join", &token]).await;
        }
    });
}

fn copy_card(original: &Node, copy: &Node) {
    let copied = Command::new("cp").arg("-aT").args([original.data_dir(), copy.data_dir()]).status();
    assert!(copied.unwrap().success());
}

async fn succeed(node: &Node, args: &[&str]) -> String {
    let run = async || node.local_cli(args);
    output_text(&eventually(LIMIT_S, args[0], run, |output| output.status.success()).await)
}

#[track_caller]
fn assert_join_fails(node: &Node, token: &str, words: &str) {
    let output = node.local_cli(&["cluster", "join", token]);
    assert!(!output.status.success() && output_text(&output).contains(words), "{}", output_text(&output));
}
