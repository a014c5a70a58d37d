//! The shared address on boards whose interface belongs to NetworkManager, as on Raspberry Pi OS. Their addresses come
//! from a DHCP server on the testbed's network.

use e2e::containers::{Board, Debian, Testbed};
use e2e::eventually;

use super::{LIMIT_S, UNIT, form, install};

const ADDRESS_UNIT: &str = "rusty-kv-address";
const SHARED: &str = "10.79.0.50";
/// Starts a DHCP server whose leases are renewed every five seconds.
const DNSMASQ: &str = "systemd-run --unit=dhcp dnsmasq --keep-in-foreground --port=0 --interface=eth0 --no-ping \
                       --dhcp-authoritative --dhcp-option=option:T1,5 --dhcp-leasefile=/run/leases";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn address_survives_renewals_and_reconnects() {
    let testbed = Testbed::set_up("board-network-manager", Debian::Trixie);
    testbed.publish();
    let router = &testbed.board("router");
    let boards = &["pi1", "pi2"].map(|name| testbed.board(name));
    router.booted().await;
    router.move_to([10, 79, 0, 1].into());
    serve_dhcp(router, "10.79.0.100,10.79.0.149");

    for board in boards {
        board.booted().await;
        sh(board, "ip address flush dev eth0; systemctl start NetworkManager");
        sh(board, "nmcli connection add type ethernet ifname eth0 con-name wired ipv6.method ignore");
        sh(board, "nmcli connection up wired");
        install(board);
        board.write(
            "/etc/rusty-kv/conf.d/shared.toml",
            format!("network.shared_address = '{SHARED}'\n").as_bytes(),
        );
        sh(board, &format!("systemctl restart {UNIT}"));
    }
    form(boards).await;

    let holder = settled(boards, router).await;
    let log = || sh(holder, &format!("journalctl --no-pager --unit {ADDRESS_UNIT} --grep STATE"));
    let renewals = async || {
        let granted = sh(router, "journalctl --no-pager --unit dhcp");
        granted.lines().filter(|line| line.contains("DHCPACK") && line.ends_with(&holder.name)).count()
    };
    let (before, count) = (log(), renewals().await);
    eventually(LIMIT_S, "the lease is renewed twice", renewals, |now| *now >= count + 2).await;
    assert!(has(holder, SHARED), "a renewal leaves the address alone");
    assert_eq!(log(), before);

    // With each of these, NetworkManager may remove the addresses that it did not assign.
    for event in [
        "nmcli device reapply eth0",
        "nmcli connection up wired",
        "nmcli connection down wired; nmcli connection up wired",
        "systemctl restart NetworkManager; nm-online --quiet",
    ] {
        println!("{event}");
        sh(settled(boards, router).await, event);
    }

    let holder = settled(boards, router).await;
    sh(holder, "nmcli device disconnect eth0");
    let other = boards.iter().find(|board| board.name != holder.name).unwrap();
    let holders = async || [has(holder, SHARED), has(other, SHARED)];
    eventually(LIMIT_S, "the address moves", holders, |holders| *holders == [false, true]).await;
    sh(holder, "nmcli device connect eth0");
    settled(boards, router).await;

    // The router refuses the next renewals, and gives out other addresses.
    sh(router, "systemctl stop dhcp; rm /run/leases");
    serve_dhcp(router, "10.79.0.192,10.79.0.207");
    for board in boards {
        eventually(LIMIT_S, "a new lease", async || has(board, "10.79.0.192/28"), |has| *has).await;
    }

    // After all this, each board can still take over from the other.
    for _ in boards {
        let holder = settled(boards, router).await;
        sh(holder, &format!("systemctl restart {ADDRESS_UNIT}"));
        assert_ne!(settled(boards, router).await.name, holder.name);
    }
}

fn serve_dhcp(router: &Board<'_>, range: &str) {
    sh(router, &format!("{DNSMASQ} --dhcp-range={range},2m"));
}

/// Returns the holder, once the other board stands by and the router reaches a ready cluster at the address.
async fn settled<'a>(boards: &'a [Board<'a>; 2], router: &Board<'_>) -> &'a Board<'a> {
    boards[0].exec(&["rusty-kv", "--timeout", &format!("{LIMIT_S}s"), "wait", "--healthy"], 0);

    let url = format!("http://{SHARED}:50080/");
    let look = async || {
        let is_reached = router.run(&["curl", "--silent", "--max-time", "2", &url]).status.success();
        (
            is_reached,
            boards.each_ref().map(|board| (has(board, SHARED), board.property(ADDRESS_UNIT, "StatusText"))),
        )
    };
    let is_settled = |(is_reached, states): &(bool, [(bool, String); 2])| {
        let any =
            |holds: bool, text| states.iter().any(|state| state.0 == holds && state.1.starts_with(text));
        *is_reached && any(true, "holding") && any(false, "standing by")
    };

    let (_, states) = eventually(LIMIT_S, "one holds, one stands by", look, is_settled).await;
    &boards[usize::from(states[1].0)]
}

fn has(board: &Board<'_>, prefix: &str) -> bool {
    !board.exec(&["ip", "address", "show", "to", prefix], 0).is_empty()
}

#[track_caller]
fn sh(board: &Board<'_>, script: &str) -> String {
    board.exec(&["sh", "-ec", script], 0)
}
