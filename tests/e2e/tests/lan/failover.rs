//! Cameras that know only the shared address keep uploading while boards fail. Real keepalived moves the
//! address; the stage `board` covers its systemd unit. The *holder* is the board that has the address.

mod advertisements;
mod busy_link;
mod services;
mod settings;

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;
use std::time::{Duration, Instant};

use e2e::cameras::{Cameras, FTP_PORT};
use e2e::{Board, Cluster, Lan, Node, SmallDisk, eventually, on_lan, required};
use tokio::time::sleep;

pub const SHARED: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 50);
const BOARDS: usize = 3;
const LIMIT_S: u64 = 40;
/// Longer than the checks need to move the address, and than the interval at which a holder announces it.
const A_WHILE: Duration = Duration::from_secs(11);

#[test]
#[ignore = "end-to-end"]
fn each_board_loses_power() {
    with_site("lan-power", async |mut site| {
        let mut cameras = site.cameras().await;
        for victim in 0..BOARDS {
            let other = (victim + 1) % BOARDS;
            let roles = [
                ("leader", other, victim),
                ("neither leader nor holder", other, (victim + 2) % BOARDS),
                ("holder", victim, other),
                ("leader and holder", victim, victim),
            ];
            for (role, holder, leader) in roles {
                site.arrange(holder, leader, &cameras).await;
                let since = Instant::now();
                site.cut_power(victim);
                cameras.recover(&format!("board {} loses power as {role}", victim + 1), since).await;
                site.restore_power(victim);
            }
        }

        site.cluster.converged().await;
        site.cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn holder_fails_with_power_on() {
    with_site("lan-holder", async |mut site| {
        let mut cameras = site.cameras().await;

        site.arrange(0, 0, &cameras).await;
        let since = Instant::now();
        site.cluster.nodes[0].kill();
        cameras.recover("the holder's node is killed", since).await;
        let holder = site.holder().await;
        site.cluster.nodes[0].start();
        site.cluster.settled().await;
        sleep(A_WHILE).await;
        assert_eq!(site.holders(), [holder], "a board that returns leaves the address where it is");

        // Cut the holder off from the other boards. The cameras still reach it, so there are two holders, of
        // which one cannot store anything.
        site.arrange(holder, holder, &cameras).await;
        let since = Instant::now();
        for other in site.cluster.followers(holder) {
            site.lan.cut(holder, other);
            site.lan.cut(other, holder);
        }
        sleep(A_WHILE).await;

        let in_use = || ip(&site.lan.client, &["neighbour", "show", &SHARED.to_string()]);
        let (mac, end) = (site.lan.boards[holder].mac_address(), Instant::now() + A_WHILE);
        while Instant::now() < end {
            assert!(!in_use().contains(&mac), "the cameras were drawn back to the former holder");
            sleep(Duration::from_millis(200)).await;
        }
        cameras.recover("the holder is cut off from the other boards", since).await;

        let since = Instant::now();
        site.lan.heal();
        let holder = site.holder().await;
        cameras.recover("that partition ends", since).await;

        site.arrange(holder, holder, &cameras).await;
        let since = Instant::now();
        site.lan.boards[holder].conditions().unplugged = true;
        cameras.recover("the holder's cable is pulled", since).await;

        let since = Instant::now();
        site.lan.boards[holder].conditions().unplugged = false;
        site.holder().await;
        cameras.recover("that cable is plugged in again", since).await;
        site.cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn address_follows_free_space() {
    with_site("lan-full", async |mut site| {
        let disks = site.move_to_small_disks();
        let mut cameras = site.cameras().await;
        let low_mark_bytes = site.cluster.leader_status().await.low_mark_bytes;

        let (first, since) = (site.holder().await, Instant::now());
        disks[first].fill_but(low_mark_bytes / 2);
        eventually(LIMIT_S, "the address moves", async || site.holders(), |all| !all.contains(&first)).await;
        cameras.recover("the holder's disk is full", since).await;

        let holder = site.holder().await;
        disks[3 - first - holder].fill_but(low_mark_bytes / 2);
        sleep(Duration::from_secs(3)).await;
        disks[holder].fill_but(low_mark_bytes / 2);
        for _ in 0..A_WHILE.as_secs() {
            sleep(Duration::from_secs(1)).await;
            assert_eq!(site.holders(), [holder], "no board can store, so the address stays");
        }
    });
}

/// The last board keeps the address, so that the page can say what is wrong.
#[test]
#[ignore = "end-to-end"]
fn address_stays_without_quorum() {
    with_site("lan-no-quorum", async |mut site| {
        let mut cameras = site.cameras().await;

        let last = site.cluster.followers(site.holder().await)[0];
        let others = site.cluster.followers(last);
        others.iter().for_each(|index| site.cut_power(*index));
        let since = Instant::now();

        sleep(A_WHILE).await;
        assert_eq!(site.holder().await, last);
        serde_json::from_slice::<serde_json::Value>(&cameras.get("-/state")).expect("the page gets JSON");
        assert_eq!(cameras.stored_since(since), 0);

        site.restore_power(others[0]);
        cameras.recover("two boards are off for a while", since).await;
        site.cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn address_of_another_device_is_not_taken() {
    with_site("lan-taken", async |mut site| {
        let device = site.lan.boards[BOARDS].network.clone();
        device.ip(&format!("addr add {SHARED}/24 dev eth0\n")).unwrap();

        site.services.iter_mut().for_each(Node::start);
        for service in &site.services {
            service.logged(&format!("another device has {SHARED}"), LIMIT_S).await;
        }
        sleep(A_WHILE).await;
        assert!(site.holders().is_empty());

        device.ip(&format!("addr del {SHARED}/24 dev eth0\n")).unwrap();
        site.holder().await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn python_example_counts_on_while_the_holder_dies() {
    const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples/counter.py");
    with_site("lan-python", async |mut site| {
        let python = crate::keys::python(site.cluster.path());
        let cameras = site.cameras().await;
        site.arrange(0, 1, &cameras).await;

        let login = site.cluster.path().join("tls").display().to_string();
        site.cluster.cli(&["login", "export", &login], 0);
        let address = format!("{SHARED}:{}", site.cluster.nodes[0].port);
        let counter = python.with("RUSTY_KV_TLS", &login).start(&[EXAMPLE, &address, "visits", "40"]);
        eventually(LIMIT_S, "it counts", async || counter.printed(), |[out, _]| out.contains("3\n")).await;

        site.cut_power(0);
        assert!(!counter.printed()[0].contains("39"));

        let printed = counter.end().assert_success().out;
        let numbers = Vec::from_iter(printed.lines().map(|line| line.parse::<u32>().unwrap()));
        assert!(numbers.is_sorted_by(|one, next| one < next), "{numbers:?}");
        assert_eq!(site.cluster.kv(1).get(b"visits").await.unwrap().unwrap(), "40");
    });
}

/// A cluster with the packaged timing on the first boards of a LAN. The last board is another device.
pub struct Site {
    /// On each board, the process that `rusty-kv-address.service` runs.
    services: Vec<Node>,
    pub cluster: Cluster,
    lan: Lan,
}

/// Runs `test` at a site with the shared address and FTP. Its nodes run, but its address services do not yet.
pub fn with_site(name: &str, test: impl AsyncFnOnce(Site) + Send) {
    let configure = |cluster: &mut Cluster| {
        cluster.set("RUSTY_KV_NETWORK_SHARED_ADDRESS", &SHARED.to_string());
        cluster.set("RUSTY_KV_NETWORK_FTP", &format!("0.0.0.0:{FTP_PORT}"));
    };
    with_configured_site(name, configure, test);
}

fn with_configured_site(name: &str, configure: fn(&mut Cluster), test: impl AsyncFnOnce(Site) + Send) {
    required("keepalived");
    required("curl");
    on_lan(BOARDS as u8 + 1, async |lan| {
        let mut cluster = Cluster::on_lan(name, &lan.boards[..BOARDS]);
        configure(&mut cluster);
        cluster.close(BOARDS).await;
        let services = cluster.nodes.iter().map(Node::address_service).collect();
        test(Site { services, cluster, lan }).await;
    });
}

impl Site {
    fn move_to_small_disks(&mut self) -> Vec<SmallDisk> {
        let dir = self.cluster.path().to_owned();
        let move_node = |node: &mut Node| {
            let disk = SmallDisk::mount(&dir, &format!("disk-{}", node.name), 600 << 20);
            let data = disk.path().join("data");
            node.kill();
            assert!(Command::new("cp").arg("-a").arg(node.data_dir()).arg(&data).status().unwrap().success());
            node.set_data_dir(&data);
            node.start();
            disk
        };
        self.cluster.nodes.iter_mut().map(move_node).collect()
    }

    /// Starts the address services, and returns the board that has taken the address.
    pub async fn start_services(&mut self) -> usize {
        self.services.iter_mut().for_each(Node::start);
        self.holder().await
    }

    /// Starts the services and the cameras.
    async fn cameras(&mut self) -> Cameras {
        self.start_services().await;
        Cameras::start(self.cluster.path(), SHARED, |args| self.cluster.command(args).stdout).await
    }

    fn holders(&self) -> Vec<usize> {
        let list = ["address", "show", "to", &SHARED.to_string()];
        (0..BOARDS).filter(|index| !ip(&self.lan.boards[*index], &list).is_empty()).collect()
    }

    /// Waits until exactly one board has the address, and returns that board.
    async fn holder(&self) -> usize {
        eventually(LIMIT_S, "one board has the address", async || self.holders(), |all| all.len() == 1).await
            [0]
    }

    /// Returns once these boards have these roles, every board could take over, and the cameras upload.
    async fn arrange(&mut self, holder: usize, leader: usize, cameras: &Cameras) {
        self.cluster.settled().await;
        if self.holder().await != holder {
            let others = self.cluster.followers(holder);
            others.iter().for_each(|index| self.kill_service(*index));
            assert_eq!(self.holder().await, holder);
            others.iter().for_each(|index| self.start_service(*index));
        }

        for service in &self.services {
            service.logged("Entering BACKUP STATE", LIMIT_S).await;
        }

        self.transfer_leadership(leader).await;
        cameras.steady(Instant::now()).await;
        assert_eq!((self.holder().await, self.cluster.settled().await), (holder, leader));
    }

    async fn transfer_leadership(&self, leader: usize) {
        let transfer =
            async || self.cluster.command(&["leader", "transfer", &self.cluster.nodes[leader].name]);
        eventually(LIMIT_S, "leadership is transferred", transfer, |output| output.status.success()).await;
    }

    /// Simulates a power cut. The cable is pulled first, because a board without power does not close its
    /// connections.
    pub fn cut_power(&mut self, index: usize) {
        self.lan.boards[index].conditions().unplugged = true;
        self.cluster.nodes[index].kill();
        self.kill_service(index);
    }

    fn restore_power(&mut self, index: usize) {
        self.lan.boards[index].network.ip("neigh flush dev eth0\n").unwrap();
        self.lan.boards[index].conditions().unplugged = false;
        self.cluster.nodes[index].start();
        self.start_service(index);
    }

    /// Kills a board's address service, and removes the address, as a reboot would.
    fn kill_service(&mut self, index: usize) {
        self.services[index].kill();
        let _ = self.lan.boards[index].network.ip(&format!("addr del {SHARED}/32 dev eth0\n"));
    }

    /// Starts a board's address service with an empty log, so that the log describes only this run.
    fn start_service(&mut self, index: usize) {
        let log = self.services[index].log_path();
        fs::rename(log, log.with_extension("log.1")).unwrap();
        self.services[index].start();
    }
}

fn ip(board: &Board, args: &[&str]) -> String {
    let output = board.network.run(|| Command::new("ip").args(args).output());
    String::from_utf8(output.expect("the LAN was made with it").stdout).unwrap()
}
