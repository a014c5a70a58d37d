//! `cluster set` on boards that have no settings of their own.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};

use e2e::output_text;
use rustix::process::Uid;

use super::*;

const SET: [&str; 6] = ["cluster", "set", "--shared-address", "10.77.0.50", "--ftp", "50021"];

impl Site {
    async fn shows(&self, args: &[&str], text: &str) {
        let shown = async || output_text(&self.cluster.command(args));
        eventually(2 * LIMIT_S, text, shown, |shown| shown.contains(text)).await;
    }

    fn refuses(&self, flags: &[&str], why: &str) {
        let output = self.cluster.command(&[&["cluster", "set"], flags].concat());
        let text = output_text(&output);
        assert!(!output.status.success() && text.contains(why), "{flags:?}: {text}");
    }
}

#[test]
#[ignore = "end-to-end"]
fn boards_follow_without_a_restart_or_a_quorum() {
    let test = async |mut site: Site| {
        for service in &mut site.services {
            service.start();
            service.logged("idle: no shared address", LIMIT_S).await;
        }
        site.cluster.cli(&["cluster", "set", "--shared-address", "10.77.0.60", "--shared-name", "cams"], 0);
        site.shows(&["status"], "cams.local: announced by node").await;
        site.shows(&["status"], "10.77.0.60: held by node").await;

        // Each board now has a certificate that lacks the next address.
        for node in &site.cluster.nodes {
            let url = format!("https://{}:50080/", node.host);
            assert!(
                Command::new("curl")
                    .args(["-skm", "20", "--noproxy", "*", &url])
                    .output()
                    .unwrap()
                    .status
                    .success()
            );
        }

        let printed = site.cluster.cli(&SET, 0);
        assert!(printed.contains("the shared address was 10.77.0.60"), "{printed}");
        assert!(printed.contains(" holds 10.77.0.50\n"), "{printed}");
        let holder = site.holder().await;
        assert!(site.lan.boards.iter().all(|board| !ip(board, &["address"]).contains("10.77.0.60")));

        site.cluster.cli(&SET, 0);
        let printed = site.cluster.cli(&["camera", "add", "porch"], 0);
        assert!(printed.contains("FTP server  10.77.0.50") && !printed.contains("is off"), "{printed}");

        let mut cameras =
            Cameras::start(site.cluster.path(), SHARED, |args| site.cluster.command(args).stdout).await;
        let since = Instant::now();
        site.cut_power(holder);
        cameras.recover("the holder loses power", since).await;
        drop(cameras);

        let others = site.cluster.followers(holder);
        others.iter().for_each(|index| site.cut_power(*index));
        site.restore_power(holder);
        assert_eq!(site.holder().await, holder);
        let ftp = (site.lan.boards[holder].address, FTP_PORT);
        let is_open = async || TcpStream::connect(ftp).is_ok();
        eventually(LIMIT_S, "FTP is on without a quorum", is_open, |is_open| *is_open).await;

        others.iter().for_each(|index| site.restore_power(*index));
        site.cluster.settled().await;
        site.cluster.cli(&["cluster", "set", "--shared-address", "off", "--ftp", "off"], 0);
        eventually(LIMIT_S, "the address is released", async || site.holders(), Vec::is_empty).await;
        eventually(LIMIT_S, "FTP is off", is_open, |is_open| !is_open).await;

        site.cluster.cli(&SET, 0);
        site.holder().await;
        site.cluster.assert_no_panics();
    };
    with_configured_site("lan-set", |_| {}, test);
}

#[test]
#[ignore = "end-to-end"]
fn typos_are_refused_and_forced_ones_stop_no_node() {
    let test = async |mut site: Site| {
        let _other_program = site.lan.boards[1].network.run(|| TcpListener::bind("0.0.0.0:2121")).unwrap();
        site.refuses(&["--shared-address", "10.77.0.2", "--force"], "own address");
        site.refuses(&["--shared-address", "10.77.0.4", "--ftp", "50021"], "taken by another device");
        site.refuses(&["--shared-address", "10.77.1.50"], "outside the subnet (10.77.0.0/24); choose");
        site.refuses(&["--shared-address", "10.77.0.255"], "broadcast");
        site.refuses(&["--shared-address", "127.0.0.2", "--force"], "must be");
        site.refuses(&["--shared-name", "my cams", "--force"], "a-z");
        site.refuses(&["--ftp", "2121"], "in use");
        site.refuses(&["--ftp", "50100"], "in use for passive");
        let refused = site.cluster.cli(&["cluster", "set", "--ftp", "50051"], 5);
        assert_eq!(refused.matches("in use for gRPC").count(), 1, "{refused}");

        site.cluster.nodes[2].kill();
        site.cluster.settled().await;
        site.refuses(&["--shared-address", "10.77.0.3", "--force"], "own address");
        assert_eq!(site.cluster.cli(&["cluster", "set"], 0).matches(" off\n").count(), 3);

        site.cluster
            .cli(&["cluster", "set", "--shared-address", "10.77.0.50", "--ftp", "50051", "--force"], 0);

        // DHCP gives the shared address to a member.
        site.lan.boards[2].move_to(SHARED);
        site.cluster.nodes[2].host = SHARED.to_string();
        site.cluster.nodes[0].kill();
        site.cluster.nodes[1].kill();
        site.cluster.start();
        site.cluster.converged().await;

        site.shows(&["alerts"], "in use for gRPC").await;
        site.shows(&["alerts"], "own address").await;
        site.cluster.assert_no_panics();
    };
    with_configured_site("lan-typos", |_| {}, test);
}

#[test]
#[ignore = "end-to-end"]
fn remembered_address_is_accepted_whatever_arp_says() {
    let with_file = |cluster: &mut Cluster| cluster.nodes[2].args.push("--shared-address=10.77.0.4".into());
    with_configured_site("lan-remembered", with_file, async |mut site| {
        let remembered =
            async || site.cluster.leader_status().await.shared.unwrap().settings.unwrap().remembered;
        eventually(2 * LIMIT_S, "the address is recorded", remembered, |all| !all.is_empty()).await;
        site.cluster.converged().await;
        site.services[0].start();
        site.services[0].logged("idle: no shared address", LIMIT_S).await;

        // Here the other device is real, so the wait for a holder runs out.
        let printed = site.cluster.cli(&["cluster", "set", "--shared-address", "10.77.0.4"], 0);
        assert!(printed.contains("no board holds 10.77.0.4 yet"), "{printed}");
        site.shows(&["cluster", "set"], "another device has it").await;
    });
}

#[test]
#[ignore = "end-to-end"]
fn board_with_other_settings_is_the_last_resort() {
    let without_ftp = |cluster: &mut Cluster| cluster.nodes[2].args.push("--ftp=".into());
    with_configured_site("lan-rank", without_ftp, async |mut site| {
        let names: Vec<String> = site.cluster.nodes.iter().map(|node| node.name.clone()).collect();
        let printed = site.cluster.cli(&SET, 0);
        assert!(
            printed.contains(&format!("{} overrides the cluster with its own --ftp off", names[2])),
            "{printed}"
        );

        site.services[2].start();
        assert_eq!(site.holder().await, 2);
        site.services[0].start();
        eventually(LIMIT_S, "the complete board takes over", async || site.holders(), |all| *all == [0])
            .await;

        site.shows(&["alerts"], "lacks the FTP port 50021").await;
        site.shows(&["alerts"], "address service does not run").await;
        assert!(site.cluster.cli(&["can-stop", &names[0]], 0).contains("no other board could take"));
        assert!(!site.cluster.cli(&["can-stop", &names[1]], 0).contains("warning"));
        site.cluster.cli(&["wait", "--healthy"], 0);

        site.cut_power(0);
        assert_eq!(site.holder().await, 2);
    });
}

#[test]
#[ignore = "end-to-end"]
fn service_ignores_a_listener_of_another_user() {
    on_lan(1, async |lan| {
        let cluster = Cluster::on_lan("lan-other-user", &lan.boards);
        let name = SocketAddr::from_abstract_name("rusty-kv/50051/assignment").unwrap();
        let listener = lan.boards[0].network.run(|| {
            rustix::thread::set_thread_uid(Uid::from_raw(54_321)).unwrap();
            UnixListener::bind_addr(&name).unwrap()
        });
        listener.set_nonblocking(true).unwrap();

        let mut service = cluster.nodes[0].address_service();
        service.start();
        for _ in 0..5 {
            let accepted =
                eventually(LIMIT_S, "the service connects", async || listener.accept(), Result::is_ok).await;
            let _ = accepted.unwrap().0.write_all(&[10, 77, 0, 50, 50]);
        }

        service.logged("ignoring a program of user 54321", LIMIT_S).await;
        assert_eq!(service.count_logged("10.77.0.50"), 0);
    });
}
