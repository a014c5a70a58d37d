//! The playbook `check` reports on a cluster, stops a node only when asked, and leaves the owner's keys alone.

use std::fs;

use e2e::ansible::Controller;
use e2e::containers::{Board, Debian, Testbed};
use e2e::token_in;

const KEYS: &str = "rusty-kv list --json";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn check_reports_and_cleans_up() {
    let testbed = Testbed::set_up("ansible-check", Debian::Trixie);
    let controller = Controller::with_three_boards_and_laptop(&testbed).await;
    form(&controller.boards, controller.laptop.as_ref().unwrap());

    let first = &controller.boards[0];
    sh(first, "for key in private-key _benchmark/private powertest/private; do rusty-kv set $key 1; done");
    let (keys, processes) = (sh(first, KEYS), controller.processes());
    let assert_clean = || {
        assert_eq!(sh(first, KEYS), keys);
        for board in controller.boards.iter().chain(&controller.laptop) {
            assert_eq!(sh(board, "find /run /home/pi -maxdepth 1 -name 'rusty-kv-check-*'"), "");
        }
    };

    controller.play("check", &[]).assert_success();
    let kernel = sh(first, "uname -r");
    let expected = [
        "| pi3 |",
        "Debian GNU/Linux 13",
        kernel.trim(),
        env!("CARGO_PKG_VERSION"),
        "| write | 100 | 32 |",
        "| download | 524288 | 4 |",
        "| failover: leadership transfer | passed |",
        "none lost; longest pause",
        "| pi2 | disk |",
        "**Result: passed**",
    ];
    assert_report(&controller, &expected);
    assert_eq!(controller.processes(), processes);
    assert_clean();

    let everything = "check_kill_leader=true check_power=true power_desk=laptop power_time=2s";
    controller.play("check", &["-e", everything]).assert_success();
    assert_report(&controller, &["| failover: leader killed | passed |", "| power cuts | passed |"]);
    let restarted = controller.processes().iter().zip(&processes).filter(|(now, then)| now != then).count();
    assert_eq!(restarted, 1);
    sh(first, "rusty-kv status --check");
    assert!(controller.boards.iter().all(|board| board.property("rusty-kv", "NRestarts") == "0"));
    assert_clean();

    let running = || controller.boards[..2].iter().map(|board| board.property("rusty-kv", "MainPID"));
    let before: Vec<String> = running().collect();
    controller.boards[2].cut_power();
    controller.play("check", &["-e", everything]).assert_failure(&["The check failed"]);
    assert_report(&controller, &["the board is unreachable", "is not healthy", "**Result: failed**"]);
    assert!(running().eq(before));
    assert_eq!(sh(first, KEYS), keys);
}

#[track_caller]
fn assert_report(controller: &Controller<'_>, expected: &[&str]) {
    let report = fs::read_to_string(controller.home().join("rusty-kv-check.md")).unwrap();
    println!("{report}");
    for text in expected {
        assert!(report.contains(text), "{text}");
    }

    let address = controller.boards[0].address();
    let subnet = address.trim_end_matches(|c: char| c.is_ascii_digit());
    for text in ["private", subnet, "keys are left"] {
        assert!(!report.contains(text), "{text}");
    }
}

fn form(boards: &[Board<'_>], laptop: &Board<'_>) {
    for board in boards {
        board.install("rusty-kv");
    }

    let token = token_in(&sh(&boards[0], "rusty-kv cluster create"));
    for board in &boards[1..] {
        board.exec(&["rusty-kv", "cluster", "join", &token], 0);
    }
    sh(&boards[0], "timeout 120 sh -c 'until rusty-kv can-stop; do sleep 1; done'");

    let token = token_in(&sh(&boards[0], "rusty-kv token new --client"));
    laptop.install("rusty-kv-cli");
    laptop.shell(&format!("rusty-kv login {token}"));
}

#[track_caller]
fn sh(board: &Board<'_>, script: &str) -> String {
    board.exec(&["sh", "-c", script], 0)
}
