//! rusty-kv-address.service on one board: a subnet that comes late, a keepalived that cannot run, processes that
//! die or freeze, another keepalived beside it, and avahi.

use std::time::Duration;

use e2e::containers::{Board, Debian, Testbed};
use e2e::eventually;

use super::{LIMIT_S, UNIT, install};

const ADDRESS_UNIT: &str = "rusty-kv-address";
const SHARED: &str = "10.79.0.50";
/// The address that the owner's own keepalived holds.
const OWNERS: &str = "10.79.0.60";
const KEEPALIVED: &str = "/usr/sbin/keepalived";
const SET_ASIDE: &str = "/usr/sbin/keepalived.real";
const VRRP: &str = "$(cat /run/rusty-kv-address/vrrp.pid)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn address_service_recovers() {
    let testbed = Testbed::set_up("board-keepalived", Debian::Trixie);
    testbed.publish();
    let board = &testbed.board("pi1");
    board.booted().await;
    install(board);
    board.exec(&["rusty-kv", "cluster", "create"], 0);

    board.write(
        "/etc/rusty-kv/conf.d/shared.toml",
        format!("[network]\nshared_address = \"{SHARED}\"\n").as_bytes(),
    );
    board.exec(&["systemctl", "restart", UNIT], 0);
    wait_for_status(board, "no connected interface").await;

    board.exec(&["mv", KEEPALIVED, SET_ASIDE], 0);
    board.write(KEEPALIVED, b"#!/bin/sh\nsleep 3\nexit 1\n");
    board.exec(&["chmod", "755", KEEPALIVED], 0);
    board.exec(&["ip", "address", "add", "10.79.0.2/24", "dev", "eth0"], 0);
    let status = async || {
        let status = board.property(ADDRESS_UNIT, "StatusText");
        assert!(!status.contains("standing by"), "keepalived cannot run, but: {status}");
        status
    };
    eventually(LIMIT_S, "the failure is shown", status, |status| status.contains("keepalived has ended"))
        .await;

    board.exec(&["mv", SET_ASIDE, KEEPALIVED], 0);
    wait_for_status(board, "holding").await;

    let owners = format!(
        "vrrp_instance own {{\ninterface eth0\nvirtual_router_id 60\nvirtual_ipaddress {{\n{OWNERS}\n}}\n}}\n"
    );
    board.write("/etc/keepalived/keepalived.conf", owners.as_bytes());
    board.exec(&["systemctl", "start", "--job-mode=ignore-dependencies", "keepalived"], 0);
    eventually(LIMIT_S, "the other keepalived works", async || has(board, OWNERS), |has| *has).await;

    // The board's own name leads to each of its addresses, except the one that moves to other boards.
    let avahi = async || board.exec(&["journalctl", "--no-pager", "--unit", "avahi-daemon"], 0);
    let has_record = |log: &str, address| log.contains(&format!("new address record for {address} "));
    let announced =
        eventually(LIMIT_S, "avahi sees new addresses", avahi, |log| has_record(log, OWNERS)).await;
    assert!(!has_record(&announced, SHARED), "{announced}");

    let log = || board.exec(&["journalctl", "--no-pager", "--unit", ADDRESS_UNIT], 0);
    let before = log();
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert_eq!(log(), before, "a healthy service logs nothing, and is not restarted");

    let main = format!("$(systemctl show --value --property MainPID {ADDRESS_UNIT})");
    for fault in [format!("kill -KILL {VRRP}"), format!("kill -STOP {VRRP}"), format!("kill -STOP {main}")] {
        let run = async || board.property(ADDRESS_UNIT, "InvocationID");
        let before = run().await;
        board.exec(&["sh", "-c", &fault], 0);
        eventually(LIMIT_S, &format!("a restart after {fault}"), run, |run| *run != before).await;
        wait_for_status(board, "holding").await;
    }

    // No process is left to remove the address, and none is started.
    board.exec(&["sh", "-c", &format!("kill -STOP {main} {VRRP}")], 0);
    board.exec(&["systemctl", "stop", "--no-block", ADDRESS_UNIT], 0);
    board.run(&["systemctl", "kill", "--signal=KILL", ADDRESS_UNIT]);
    eventually(LIMIT_S, "the address is removed", async || has(board, SHARED), |has| !has).await;
    board.exec(&["systemctl", "restart", UNIT], 0);
    wait_for_status(board, "holding").await;

    board.exec(&["apt-get", "remove", "--yes", "rusty-kv"], 0);
    assert_eq!([SHARED, OWNERS].map(|address| has(board, address)), [false, true]);
}

fn has(board: &Board<'_>, address: &str) -> bool {
    !board.exec(&["ip", "address", "show", "to", address], 0).is_empty()
}

async fn wait_for_status(board: &Board<'_>, text: &str) {
    let status = async || board.property(ADDRESS_UNIT, "StatusText");
    eventually(LIMIT_S, text, status, |status| status.contains(text)).await;
}
