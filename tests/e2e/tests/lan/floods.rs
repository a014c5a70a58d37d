//! An attacker on the LAN tries to prevent others from being served, with thousands of connections,
//! incomplete handshakes, and floods of frames. The attacker has either no certificate or one that permits
//! reading.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use e2e::attack::{AttackHost, Behavior, ConnectionFlood, Flood, Forger, Target};
use e2e::{Cluster, TlsClient, on_lan};
use trust::{Grant, Principal, Role, Token};

const VOTERS: usize = 3;
const FLOOD_TIME: Duration = Duration::from_millis(1_500);
const CROWD_TIME: Duration = Duration::from_secs(4);
/// The number of addresses that the attacker's machine uses.
const ADDRESSES: u8 = 32;
const FIRST_ADDRESS: u8 = 150;
const CONNECTIONS: usize = 10_000;
/// This many slow connections would occupy all handshake slots, if that were possible.
const SLOW: usize = 1_000;
/// The time limit for the first answer to an honest user who connects during the attack.
const NEWCOMER_LIMIT: Duration = Duration::from_secs(10);

#[test]
#[ignore = "end-to-end"]
fn clients_are_served_during_floods() {
    on_lan(VOTERS as u8 + 1, async |lan| {
        let mut cluster = Cluster::on_lan("lan-floods", &lan.boards[..VOTERS]);
        let forger = Forger::of_cluster(&mut cluster).await;
        cluster.close(VOTERS).await;
        let target = Target::begin(cluster).await;

        let attack_host = AttackHost::on(&lan.boards[VOTERS]);
        let addresses = attack_host.take_addresses(FIRST_ADDRESS, ADDRESSES);
        let token: Token = target.cluster.token().parse().unwrap();
        let reader = Principal::Client { id: 7, grant: Grant { role: Role::Read, prefix: Vec::new() } };
        let (anonymous, reader) = (
            TlsClient::anonymous(&token),
            TlsClient::with_credentials(&forger.credentials_of(reader)).unwrap(),
        );

        for flood in Flood::ALL {
            // The leader has the most work, and it depends on the heartbeat answers of the followers.
            let leader = target.cluster.nodes[target.leader].address();
            let follower = target.cluster.nodes[target.cluster.followers(target.leader)[0]].address();
            let (anonymous, reader) = (anonymous.clone(), reader.clone());
            let send_frames = move || async move {
                let by_anonymous = (
                    flood.run(anonymous.clone(), leader.clone(), FLOOD_TIME),
                    flood.run(anonymous, follower.clone(), FLOOD_TIME),
                );
                let by_reader =
                    (flood.run(reader.clone(), leader, FLOOD_TIME), flood.run(reader, follower, FLOOD_TIME));
                let (a, b, c, d) = tokio::join!(by_anonymous.0, by_anonymous.1, by_reader.0, by_reader.1);
                (a.and(b), c.and(d))
            };

            let (by_anonymous, by_reader) =
                target.withstands(&format!("{flood:?}"), attack_host.run(send_frames)).await;
            println!("  without a certificate: {by_anonymous:?}\n  by a reader: {by_reader:?}");
            assert!(by_anonymous.frames > 0 && by_reader.frames > 0, "{flood:?}: nothing was sent");
            if matches!(flood, Flood::EndlessHeaders | Flood::RapidReset) {
                assert!(
                    by_anonymous.ended > 0 && by_reader.ended > 0,
                    "{flood:?} went on for as long as it liked"
                );
            }
        }

        for (behavior, at_a_time, total) in [
            (Behavior::Silent, CONNECTIONS, CONNECTIONS),
            (Behavior::Halfway, CONNECTIONS, CONNECTIONS),
            (Behavior::Handshaken, SLOW, SLOW),
            (Behavior::Slow, SLOW, SLOW),
        ] {
            let crowd = ConnectionFlood { behavior, at_a_time, total, time: CROWD_TIME };
            let nodes: Vec<SocketAddr> =
                target.cluster.nodes.iter().map(|node| node.address().parse().unwrap()).collect();
            let (addresses, token) = (addresses.clone(), token.clone());
            let connections = attack_host.run(move || crowd.run(addresses, nodes, token));
            let both = async { tokio::join!(connections, newcomer(&target)) };
            let (established, (asked, longest)) =
                target.withstands(&format!("{behavior:?} connections"), both).await;

            println!(
                "  {established} of {total} connections established; {asked} new clients were served within {longest:.1?}"
            );
            assert!(
                established * 2 > total,
                "only {established} connections were established: this was no flood"
            );
        }

        target.assert_logged_once(&addresses);
        target.end().await;
    });
}

/// Simulates users who connect during the attack, each with a new connection. Returns their number and the
/// longest waiting time.
async fn newcomer(target: &Target) -> (usize, Duration) {
    let (end, mut asked, mut longest) = (Instant::now() + CROWD_TIME, 0, Duration::ZERO);
    while Instant::now() < end {
        let start = Instant::now();
        let client = target.cluster.client(NEWCOMER_LIMIT).await;
        client.get(b"load/0").await.expect("a newcomer is served");
        longest = longest.max(start.elapsed());
        asked += 1;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    (asked, longest)
}
