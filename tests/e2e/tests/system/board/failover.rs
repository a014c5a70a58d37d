//! The shared address as the package provides it, with systemd, keepalived and avahi. Cameras upload while each
//! board loses power, and while the holder is stopped and upgraded. The stage `lan` covers network faults.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use e2e::cameras::{Cameras, FTP_PORT};
use e2e::containers::{Board, Debian, Testbed};
use e2e::{Scratch, eventually};

use super::{LIMIT_S, UNIT, form, install};

const ADDRESS_UNIT: &str = "rusty-kv-address";
/// How long an upload goes on after the node was asked to stop. The node waits for five seconds.
const LINGER: Duration = Duration::from_millis(1_500);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cameras_follow_the_shared_address() {
    fail_over(Debian::Trixie).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn cameras_follow_it_on_debian_12() {
    fail_over(Debian::Bookworm).await;
}

async fn fail_over(debian: Debian) {
    let testbed = Testbed::set_up("board-address", debian);
    testbed.publish();
    let boards = ["pi1", "pi2", "pi3"].map(|name| testbed.board(name));
    for board in &boards {
        board.booted().await;
        install(board);
    }
    form(&boards).await;
    testbed.publish_as("99.0.0");

    // Docker assigns addresses from the start of its range, so this one is free.
    let [a, b, c, _] = boards[0].address().parse::<Ipv4Addr>().unwrap().octets();
    let site = Site { boards: &boards, shared: Ipv4Addr::new(a, b, c, 250) };
    for board in &boards {
        let settings = format!(
            "[network]\nshared_name = \"cams\"\nshared_address = \"{}\"\nftp = \"0.0.0.0:{FTP_PORT}\"\n",
            site.shared
        );
        board.write("/etc/rusty-kv/conf.d/shared.toml", settings.as_bytes());
        board.exec(&["systemctl", "restart", UNIT], 0);
    }
    site.holder().await;

    let scratch = Scratch::new("board-cameras");
    let admin = |args: &[&str]| boards[0].run(&[&["rusty-kv"], args].concat()).stdout;
    let mut cameras = Cameras::start(scratch.path(), site.shared, admin).await;

    for (victim, role, holder, leader) in
        [(0, "leader and holder", 0, 0), (1, "holder", 1, 2), (2, "leader", 0, 2)]
    {
        site.arrange(holder, leader, &cameras).await;
        let (board, since) = (&boards[victim], Instant::now());
        // A killed container would close its connections, which a board without power does not.
        board.exec(&["ip", "link", "set", "eth0", "down"], 0);
        board.cut_power();
        cameras.recover(&format!("{} loses power as {role}", board.name), since).await;
        site.resolves_at(&boards[(victim + 1) % boards.len()]).await;
        board.restore_power();
        board.booted().await;
    }

    site.arrange(0, 0, &cameras).await;
    let since = site.interrupt(0, &["systemctl", "stop", "--no-block", UNIT], &cameras).await;
    cameras.recover("the holder's node is stopped", since).await;
    assert_ne!(site.holder().await, 0);
    for unit in [UNIT, ADDRESS_UNIT] {
        assert_eq!(boards[0].property(unit, "Result"), "success", "{unit}");
    }
    boards[0].exec(&["systemctl", "start", UNIT], 0);

    // The address can come back to this board only if its unit has started with the node.
    site.arrange(0, 0, &cameras).await;
    boards[0].exec(&["apt-get", "update"], 0);
    let upgrade = ["systemd-run", "--unit=upgrade", "--remain-after-exit", "apt-get", "upgrade", "--yes"];
    let since = site.interrupt(0, &upgrade, &cameras).await;
    let state = async || boards[0].property("upgrade", "SubState");
    eventually(LIMIT_S, "the upgrade succeeds", state, |state| state == "exited").await;
    cameras.recover("the holder is upgraded", since).await;
    site.arrange(0, 1, &cameras).await;
}

pub struct Site<'a> {
    pub boards: &'a [Board<'a>],
    pub shared: Ipv4Addr,
}

impl Site<'_> {
    async fn holder(&self) -> usize {
        let list = ["ip", "address", "show", "to", &self.shared.to_string()];
        let holders = async || -> Vec<usize> {
            (0..self.boards.len()).filter(|index| !self.boards[*index].run(&list).stdout.is_empty()).collect()
        };
        eventually(LIMIT_S, "one board has the address", holders, |all| all.len() == 1).await[0]
    }

    /// Returns once these boards have these roles, every board could take over, and the cameras upload.
    pub async fn arrange(&self, holder: usize, leader: usize, cameras: &Cameras) {
        let first = &self.boards[0];
        first.exec(&["rusty-kv", "--timeout", &format!("{LIMIT_S}s"), "wait", "--healthy"], 0);

        if self.holder().await != holder {
            let others = || self.boards.iter().filter(|board| board.name != self.boards[holder].name);
            others().for_each(|board| drop(board.exec(&["systemctl", "stop", ADDRESS_UNIT], 0)));
            assert_eq!(self.holder().await, holder);
            others().for_each(|board| drop(board.exec(&["systemctl", "start", ADDRESS_UNIT], 0)));
        }

        for board in self.boards {
            let run = format!("_SYSTEMD_INVOCATION_ID={}", board.property(ADDRESS_UNIT, "InvocationID"));
            let log = async || board.exec(&["journalctl", "--no-pager", &run], 0);
            eventually(LIMIT_S, "keepalived runs", log, |log| log.contains("Entering BACKUP STATE")).await;
        }

        let transfer = async || first.run(&["rusty-kv", "leader", "transfer", &self.boards[leader].name]);
        eventually(LIMIT_S, "leadership is transferred", transfer, |output| output.status.success()).await;
        cameras.steady(Instant::now()).await;
        assert_eq!(self.holder().await, holder);
    }

    /// Runs a command that returns at once and stops the holder's node, while an upload is in flight. Returns the
    /// time at which it began.
    async fn interrupt(&self, holder: usize, command: &[&str], cameras: &Cameras) -> Instant {
        let (board, since) = (&self.boards[holder], Instant::now());
        let mut upload = cameras.begin_upload(command[0]);
        board.exec(command, 0);
        let state = || {
            upload.trickle();
            std::future::ready(board.property(UNIT, "ActiveState"))
        };
        eventually(LIMIT_S, "the node is stopping", state, |state| state == "deactivating").await;
        tokio::time::sleep(LINGER).await;
        upload.finish().await;
        since
    }

    /// Waits until the shared name resolves at this board. Asks through avahi, as programs on a board do.
    async fn resolves_at(&self, board: &Board<'_>) {
        let ask =
            async || String::from_utf8(board.run(&["getent", "ahostsv4", "cams.local"]).stdout).unwrap();
        let is_shared = |found: &String| found.starts_with(&format!("{} ", self.shared));
        eventually(LIMIT_S, "the name resolves to the address", ask, is_shared).await;
    }
}
