//! All three cards are replaced in turn, with only `apt install` and `cluster join`. Each new card must then serve
//! the cameras, and the others must take over when its plug is pulled.

use std::net::Ipv4Addr;
use std::time::Instant;

use e2e::cameras::{Cameras, FTP_PORT};
use e2e::containers::{Board, Debian, Testbed};
use e2e::{Scratch, eventually, token_in};

use super::failover::Site;
use super::{LIMIT_S, form, install};

const NAMES: [&str; 3] = ["pi1", "pi2", "pi3"];
/// How long the cluster waits before it replaces a dead node, instead of ten minutes.
const REPLACE_AFTER_S: u64 = 15;
/// A new card fetches all pictures while the cameras add more.
const CATCH_UP_LIMIT_S: u64 = 300;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cameras_outlive_all_cards() {
    let testbed = Testbed::set_up("board-new-cards", Debian::Trixie);
    testbed.publish();
    let mut boards = Vec::new();
    for name in NAMES {
        boards.push(new_card(&testbed, name).await);
    }
    form(&boards).await;

    // Docker assigns addresses from the start of its range, so this one is free.
    let [a, b, c, _] = boards[0].address().parse::<Ipv4Addr>().unwrap().octets();
    let shared = Ipv4Addr::new(a, b, c, 250);
    boards[0].shell(&format!("sudo rusty-kv cluster set --shared-address {shared} --ftp {FTP_PORT}"));
    boards[0].shell("sudo rusty-kv set gate open && sudo rusty-kv backup /srv/backup");

    let scratch = Scratch::new("board-new-cards-cameras");
    let admin = |args: &[&str]| boards[0].run(&[&["rusty-kv"], args].concat()).stdout;
    let mut cameras = Cameras::start(scratch.path(), shared, admin).await;

    for name in NAMES {
        let since = Instant::now();
        pull_plug(&boards.remove(0));
        let board = new_card(&testbed, name).await;

        let token = token_in(&boards[0].shell("sudo rusty-kv token new"));
        let printed = board.shell(&format!("sudo rusty-kv cluster join {token}"));
        assert!(printed.contains("no nightly backup"), "{printed}");
        assert!(!printed.contains("keepalived") && !printed.contains("two voters"), "{printed}");

        wait_for_replacement(&boards[0]).await;
        boards.push(board);
        cameras.recover(&format!("{name} gets a new card"), since).await;
    }

    let site = Site { boards: &boards, shared };
    for (index, board) in boards.iter().enumerate() {
        site.arrange(index, index, &cameras).await;
        let since = Instant::now();
        pull_plug(board);
        cameras.recover(&format!("{} loses power with its new card", board.name), since).await;
        board.restore_power();
        board.booted().await;
    }
    cameras.verify_all();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn create_warns_of_a_twin_and_join_says_what_is_missing() {
    let testbed = Testbed::set_up("board-twin", Debian::Trixie);
    testbed.publish();
    let first = new_card(&testbed, "pi1").await;
    let second = new_card(&testbed, "pi2").await;
    let third = new_card(&testbed, "pi3").await;

    let created = first.shell("sudo rusty-kv cluster create");
    assert!(!created.contains("warning"), "{created}");
    first.shell("sudo rusty-kv cluster set --shared-address 10.79.0.50 --force");

    let on_a_terminal = "echo n | script -qec 'rusty-kv cluster create' /dev/null";
    let declined = second.exec(&["sh", "-c", on_a_terminal], 1);
    assert!(
        declined.contains("already runs on pi1") && declined.contains("nothing was changed"),
        "{declined}"
    );

    second.shell("sudo dpkg --remove keepalived");
    let joined = second.shell(&format!("sudo rusty-kv cluster join {}", token_in(&created)));
    assert!(joined.contains("apt install keepalived") && joined.contains("two voters"), "{joined}");

    let scripted = third.shell("sudo rusty-kv cluster create");
    assert!(scripted.contains("already runs on pi") && scripted.contains("was created"), "{scripted}");
}

async fn new_card<'a>(testbed: &'a Testbed, name: &str) -> Board<'a> {
    let board = testbed.board(name);
    board.booted().await;
    // A container has no serial number by which the cluster could recognize the board.
    let settings = format!("node.board = '{name}'\ncluster.replace_after_s = {REPLACE_AFTER_S}\n");
    board.exec(&["mkdir", "-p", "/etc/rusty-kv/conf.d"], 0);
    board.write("/etc/rusty-kv/conf.d/container.toml", settings.as_bytes());
    install(&board);
    board
}

fn pull_plug(board: &Board<'_>) {
    // A killed container would close its connections, which a board without power does not.
    board.exec(&["ip", "link", "set", "eth0", "down"], 0);
    board.cut_power();
}

/// Waits until the old card's node is no longer a voter. Until then, the cluster is not healthy.
async fn wait_for_replacement(witness: &Board<'_>) {
    witness.shell(&format!("sudo rusty-kv wait --healthy --timeout {CATCH_UP_LIMIT_S}s"));
    let members = async || witness.shell("sudo rusty-kv member list");
    eventually(LIMIT_S, "the old node is gone", members, |list| {
        list.matches("  voter").count() == NAMES.len() && !list.contains("change in progress")
    })
    .await;
}
