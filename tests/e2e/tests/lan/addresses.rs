//! DHCP assigns new addresses to all boards and to the client's computer. The nodes find each other again and
//! serve requests.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use e2e::{Cluster, Lan, Load, Plan, client, client_ok, eventually, on_lan};
use rustix::process::Signal;

/// Enough for the timeout of a dead connection, the next check of the interfaces, the next announcement, an
/// election, and a slow machine.
const LIMIT_S: u64 = 60;
const CLIENT_NUMBER: u8 = 100;

#[test]
#[ignore = "end-to-end"]
fn survives_address_changes() {
    on_lan(3, async |mut lan| {
        let mut cluster = Cluster::on_lan("lan-dhcp", &lan.boards);
        cluster.close(3).await;
        let members = cluster.statuses().await[0].as_ref().unwrap().members.len();
        write(&cluster, "at first").await;

        // The clients of this load know only the first addresses. Their operations in progress have an
        // unknown outcome when the addresses change.
        let plan = Plan {
            writers: 4,
            readers_per_node: 1,
            keys: 16,
            pause: Duration::from_millis(10),
            timeout: Duration::from_secs(10),
        };
        let load = Load::start(&cluster, plan).await;
        eventually(30, "the load is on", || async { load.acknowledged() }, |writes| *writes > 100).await;

        let start = Instant::now();
        move_all(&mut lan, &mut cluster, |index| Ipv4Addr::new(10, 78, 0, 11 + index));
        write(&cluster, "elsewhere").await;
        println!("running nodes moved to new addresses: a write after {:.1?}", start.elapsed());
        cluster.settled().await;
        println!("running nodes moved to new addresses: all in touch after {:.1?}", start.elapsed());
        check_all(&cluster, "elsewhere").await;

        // Each node gets the address that another one had, so a connection to an old address reaches the
        // wrong node.
        let start = Instant::now();
        move_all(&mut lan, &mut cluster, |index| Ipv4Addr::new(10, 78, 0, 11 + (index + 1) % 3));
        write(&cluster, "swapped").await;
        println!("running nodes exchanged addresses: a write after {:.1?}", start.elapsed());
        cluster.settled().await;
        println!("running nodes exchanged addresses: all in touch after {:.1?}", start.elapsed());
        check_all(&cluster, "swapped").await;

        for node in &mut cluster.nodes {
            assert!(node.stop(Signal::TERM).status.success());
        }
        move_all(&mut lan, &mut cluster, |index| Ipv4Addr::new(10, 79, 0, 21 + index));
        let start = Instant::now();
        cluster.start();
        write(&cluster, "after the night").await;
        println!("nodes started at new addresses: a write after {:.1?}", start.elapsed());
        cluster.settled().await;
        check_all(&cluster, "after the night").await;

        assert_eq!(
            cluster.statuses().await[0].as_ref().unwrap().members.len(),
            members,
            "a node is who it is, wherever it is"
        );
        load.verify(&cluster).await;
    });
}

fn move_all(lan: &mut Lan, cluster: &mut Cluster, address: impl Fn(u8) -> Ipv4Addr) {
    for (index, board) in lan.boards.iter_mut().enumerate() {
        board.move_to(address(index as u8));
        cluster.nodes[index].host = board.address.to_string();
    }
    let [a, b, c, _] = address(0).octets();
    lan.client.move_to(Ipv4Addr::new(a, b, c, CLIENT_NUMBER));

    // A host that gets an address by DHCP announces it (RFC 5227), so that nobody sends to the previous
    // owner.
    for board in lan.boards.iter().chain([&lan.client]) {
        board.network.ip("neigh flush dev eth0\n").unwrap();
    }
}

/// Sets the key `where` with the command line. After a move, the command line must find the cluster by
/// itself, because the addresses that it remembers are out of date.
async fn write(cluster: &Cluster, value: &str) {
    let home = cluster.path();
    let set = || async { client(home, &["set", "where", value]) };
    eventually(LIMIT_S, "a write is acknowledged", set, |output| output.status.success()).await;
}

async fn check_all(cluster: &Cluster, value: &str) {
    for index in 0..cluster.nodes.len() {
        assert_eq!(cluster.kv(index).get(b"where").await.unwrap().as_deref(), Some(value.as_bytes()));
    }
    assert_eq!(client_ok(cluster.path(), &["get", "where"]), value.as_bytes());
}
