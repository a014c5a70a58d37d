//! rusty-kv-reconnect.service with the real NetworkManager, in both states in which NetworkManager gives up.
//! A container has no radio, so a cable provokes them: without a DHCP server, and with a login that lacks its
//! password.

use std::time::Duration;

use e2e::containers::{Board, Debian, Testbed};
use e2e::eventually;

use super::{LIMIT_S, install};

const DEFAULT_ATTEMPTS: usize = 4;
/// With no new attempt for this long, NetworkManager has given up. An attempt takes a fraction of this time.
const QUIET: Duration = Duration::from_secs(6);
const NO_DHCP: &str = "ipv4.dhcp-timeout 1";
const NO_PASSWORD: &str = "802-1x.eap md5 802-1x.identity pi 802-1x.password-flags agent-owned";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn network_manager_keeps_trying() {
    let testbed = Testbed::set_up("board-reconnect", Debian::Trixie);
    testbed.publish();
    let board = &testbed.board("pi1");
    board.booted().await;
    install(board);

    board.shell("sudo ip address flush dev eth0; sudo systemctl start NetworkManager");
    let sync_log = async || board.exec(&["journalctl", "--unit", "rusty-kv-sync-network"], 0);
    let log =
        eventually(LIMIT_S, "the package alone syncs", sync_log, |log| log.contains("successfully")).await;
    assert!(!log.contains("sync:") && !log.contains("Error"), "{log}");

    board.shell("sudo systemctl start rusty-kv-reconnect");
    let settings = async || board.shell("sudo NetworkManager --print-config");
    eventually(LIMIT_S, "the default is set", settings, |text| text.contains("retries-default=0")).await;
    add_profile(board, "endless", NO_DHCP);
    wait_for_attempts(board, "endless", 2 * DEFAULT_ATTEMPTS).await;
    board.shell("sudo nmcli connection delete endless; sudo systemctl stop rusty-kv-reconnect");

    add_profile(board, "limited", NO_DHCP);
    gives_up_after(board, "limited", DEFAULT_ATTEMPTS).await;
    board.shell("sudo nmcli connection delete limited");

    add_profile(board, "blocked", &format!("{NO_PASSWORD} connection.autoconnect-retries 0"));
    gives_up_after(board, "blocked", 1).await;
    board.shell("sudo systemctl start rusty-kv-reconnect");
    wait_for_attempts(board, "blocked", 2).await;
}

fn add_profile(board: &Board<'_>, name: &str, settings: &str) {
    board.shell(&format!(
        "sudo nmcli connection add type ethernet ifname eth0 con-name {name} ipv6.method ignore {settings}"
    ));
}

fn attempts(board: &Board<'_>, profile: &str) -> usize {
    let log = board.exec(&["journalctl", "--no-pager", "--unit", "NetworkManager"], 0);
    log.matches(&format!("auto-activating connection '{profile}'")).count()
}

async fn wait_for_attempts(board: &Board<'_>, profile: &str, count: usize) {
    let what = format!("{profile} is tried {count} times");
    eventually(LIMIT_S, &what, async || attempts(board, profile), |made| *made >= count).await;
}

async fn gives_up_after(board: &Board<'_>, profile: &str, count: usize) {
    wait_for_attempts(board, profile, count).await;
    tokio::time::sleep(QUIET).await;
    assert_eq!(attempts(board, profile), count, "{profile}");
}
