//! Boards on one network without any configured peers: which of them form a cluster, and which are left
//! alone.
//!
//! The clusters here are open, because only open clusters are formed from announcements alone, and because no
//! certificate reveals a wrong address.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use e2e::{Cluster, Lan, Load, Plan, client, client_ok, eventually, on_lan};

/// Several times what an otherwise idle machine needs.
const FORM_LIMIT: Duration = Duration::from_secs(30);
/// The address that Docker uses on every board.
const DOCKER_ADDRESS: Ipv4Addr = Ipv4Addr::new(172, 17, 0, 1);
/// Enough time for a node to search for others repeatedly.
const WATCH_TIME: Duration = Duration::from_secs(8);

#[test]
#[ignore = "end-to-end"]
fn cluster_forms_and_is_discovered() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::open_on_lan("lan-forms", &lan.boards);
        let start = Instant::now();
        cluster.start();
        cluster.settled().await;
        println!("formed within {:?}", start.elapsed());
        assert!(start.elapsed() < FORM_LIMIT, "took {:?}", start.elapsed());

        // This runs at once, while the nodes still inform each other that they have formed the cluster.
        let home = cluster.path();
        let seen = String::from_utf8(client_ok(home, &["discover"])).unwrap();
        for node in &cluster.nodes {
            assert!(seen.contains(&node.address()), "{} is not in sight:\n{seen}", node.address());
        }

        let start = Instant::now();
        client_ok(home, &["set", "greeting", "hello"]);
        assert_eq!(client_ok(home, &["get", "greeting"]), b"hello");
        println!("the command line found it, wrote and read within {:?}", start.elapsed());
        cluster.converged().await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn two_clusters_stay_apart() {
    on_lan(3, async |lan| {
        let mut first = Cluster::open_on_lan("lan-attic", &lan.boards);
        let mut second = Cluster::open_on_lan("lan-barn", &lan.boards);
        // The nodes start alternately, so that each cluster sees nodes of the other before its own are
        // complete.
        for (one, other) in first.nodes.iter_mut().zip(&mut second.nodes) {
            one.start();
            other.port += 1;
            other.start();
        }
        for cluster in [&first, &second] {
            cluster.settled().await;
        }

        let (members_of_first, members_of_second) = (member_ids(&first).await, member_ids(&second).await);
        assert_eq!((members_of_first.len(), members_of_second.len()), (3, 3));
        assert!(members_of_first.is_disjoint(&members_of_second));

        // The user has to name one of the two clusters, and the commands then use that one.
        let home = first.path();
        let refused = client(home, &["set", "whose", "anybody's"]);
        assert_eq!(refused.status.code(), Some(2), "{}", String::from_utf8_lossy(&refused.stderr));
        for cluster in [&first, &second] {
            client_ok(home, &["--cluster", cluster.name(), "set", "whose", cluster.name()]);
        }

        for cluster in [&first, &second] {
            assert_eq!(
                client_ok(home, &["--cluster", cluster.name(), "get", "whose"]),
                cluster.name().as_bytes()
            );
            for index in 0..3 {
                assert_eq!(
                    cluster.kv(index).get(b"whose").await.unwrap().as_deref(),
                    Some(cluster.name().as_bytes())
                );
            }
            cluster.converged().await;
            cluster.assert_no_panics();
        }
    });
}

/// Two boards have the same address on their container bridges. A connection to this address would lead each
/// board to itself or to an unrelated container.
#[test]
#[ignore = "end-to-end"]
fn container_bridge_is_ignored() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::open_on_lan("lan-docker", &lan.boards);
        for (index, node) in cluster.nodes.iter_mut().enumerate() {
            node.port += index as u16;
        }
        let ports: Vec<u16> = cluster.nodes.iter().map(|node| node.port).collect();

        // On a board with a container bridge, the bridge's address belongs to the board itself, so traps
        // there detect connections to another node's port. The third board and the client have no such
        // bridge, so frames to this address are visible on their cables.
        let mut traps = Vec::new();
        for (index, board) in lan.boards[..2].iter().enumerate() {
            make_docker_bridge(&lan, index);
            let others = ports.iter().enumerate().filter(|(other, _)| *other != index);
            traps.extend(others.map(|(_, port)| board.network.run(|| Trap::set(*port))));
        }

        for board in [&lan.boards[2], &lan.client] {
            board.network.ip("route add 172.17.0.0/16 dev eth0\n").unwrap();
        }
        for board in lan.boards.iter().chain([&lan.client]) {
            board.conditions().watched.insert(DOCKER_ADDRESS);
        }
        let mentions = || -> u64 {
            lan.boards.iter().chain([&lan.client]).map(|board| board.conditions().mentions).sum()
        };
        let sprung = |traps: &[Trap]| -> u64 { traps.iter().map(Trap::sprung).sum() };

        cluster.start();
        let leader = cluster.settled().await;
        client_ok(cluster.path(), &["set", "key", "value"]);
        let plan = Plan {
            writers: 2,
            readers_per_node: 1,
            keys: 16,
            pause: Duration::from_millis(20),
            timeout: Duration::from_secs(15),
        };
        let load = Load::start(&cluster, plan).await;

        // The others search for an absent member at all its possible addresses.
        let absent = cluster.followers(leader)[0];
        cluster.nodes[absent].kill();
        tokio::time::sleep(WATCH_TIME).await;
        cluster.nodes[absent].start();
        cluster.settled().await;

        let seen = String::from_utf8(client_ok(cluster.path(), &["discover"])).unwrap();
        assert!(!seen.contains(&DOCKER_ADDRESS.to_string()), "{seen}");
        load.verify(&cluster).await;
        assert_eq!(
            (mentions(), sprung(&traps)),
            (0, 0),
            "frames that name {DOCKER_ADDRESS}, connections to it"
        );

        // Checks that the instruments work: each attempt is detected.
        let dial = |port: u16| {
            TcpStream::connect_timeout(&(DOCKER_ADDRESS, port).into(), Duration::from_millis(500)).is_ok()
        };
        assert!(lan.boards[0].network.run(|| dial(ports[1])) && lan.boards[1].network.run(|| dial(ports[2])));
        eventually(10, "traps spring", || async { sprung(&traps) }, |count| *count == 2).await;
        lan.boards[2].network.run(|| dial(ports[0]));
        let of_board = lan.boards[2].conditions().mentions;
        dial(ports[0]);
        assert!(
            of_board > 0 && lan.client.conditions().mentions > 0,
            "a question for an address shows on the cable"
        );
    });
}

/// Creates the bridge as Docker does, with one running container, so that the bridge has a link.
fn make_docker_bridge(lan: &Lan, board: usize) {
    let commands = format!(
        "link add docker0 type bridge\naddr add {DOCKER_ADDRESS}/16 brd + dev docker0\nlink add veth0 type \
         veth peer name container0\n\
         link set veth0 master docker0\nlink set docker0 up\nlink set veth0 up\nlink set container0 up\n"
    );
    lan.boards[board].network.ip(&commands).unwrap();
}

/// A listener to which nobody has a reason to connect.
struct Trap {
    callers: Arc<AtomicU64>,
}

impl Trap {
    fn set(port: u16) -> Trap {
        let listener = TcpListener::bind((DOCKER_ADDRESS, port)).expect("a trap can be set");
        let callers: Arc<AtomicU64> = Arc::default();
        let count = callers.clone();
        std::thread::spawn(move || {
            for _ in listener.incoming() {
                count.fetch_add(1, Ordering::Relaxed);
            }
        });
        Trap { callers }
    }

    fn sprung(&self) -> u64 {
        self.callers.load(Ordering::Relaxed)
    }
}

async fn member_ids(cluster: &Cluster) -> BTreeSet<u64> {
    let statuses = cluster.statuses().await;
    statuses.iter().flatten().flat_map(|status| status.members.iter().map(|member| member.node_id)).collect()
}
