//! An attacker on the LAN sends false mDNS messages, and there is a second cluster with the same name.
//! Clients and nodes still find the right cluster, and no other.

use std::time::Duration;

use e2e::attack::{AttackHost, Forger, Relay, Spoofer, Target};
use e2e::{Cluster, TlsClient, client_ok, on_lan, token_in};
use proto::v1::StatusResponse;
use tokio::task::block_in_place;
use trust::{Principal, Token};

const VOTERS: usize = 3;
/// The number of invented nodes, which exceeds the size of a node's table of known nodes.
const INVENTED: u64 = 300;
/// By then, the new node has its credentials and announces its new state.
const QUIET_AFTER: Duration = Duration::from_secs(2);
const WATCH_TIME: Duration = Duration::from_secs(4);
/// Enough time for announcements to arrive.
const SPREAD_TIME: Duration = Duration::from_secs(1);

#[test]
#[ignore = "end-to-end"]
fn spoofed_announcements_are_harmless() {
    // Three voters, a node that wants to join, a node that creates its own cluster, and the attacker.
    on_lan(6, async |lan| {
        // A board with two addresses is measured now and then, which would look like a search.
        lan.boards.iter().for_each(|board| board.disable_ipv6());
        let mut cluster = Cluster::on_lan("lan-names", &lan.boards[..VOTERS]);
        let forger = Forger::of_cluster(&mut cluster).await;
        cluster.close(VOTERS).await;

        let mut others = Cluster::on_lan("lan-names-others", &lan.boards[VOTERS..VOTERS + 2]);
        for node in &mut others.nodes {
            node.args = ["--cluster", cluster.name()].map(String::from).into();
        }
        others.start();
        let name = cluster.name().to_owned();
        let target = Target::begin(cluster).await;
        let (newcomer, rival) = (0, 1);

        // A neighbour's cluster that happens to have the same name.
        let made = target
            .withstands("a second cluster of the same name", async {
                others.nodes[rival].local_cli(&["cluster", "create"])
            })
            .await;
        assert!(made.status.success(), "{made:?}");

        // The token identifies the right cluster.
        let invited = target.cluster.nodes[0].local_cli(&["token", "new", "--client"]);
        let invitation = token_in(&String::from_utf8_lossy(&invited.stdout));
        let log_in = async { block_in_place(|| client_ok(others.path(), &["login", &invitation])) };
        target.withstands("a login while two clusters are visible", log_in).await;

        // The two clusters do not contact each other, and members that are connected do not search for other
        // nodes.
        let belong = || lan.boards[..VOTERS].iter().chain([&lan.boards[VOTERS + rival]]);
        let begun = || belong().map(|board| board.network.connections_begun()).sum::<u64>();
        tokio::time::sleep(QUIET_AFTER).await;
        let before = begun();
        target.withstands("two clusters that leave each other alone", tokio::time::sleep(WATCH_TIME)).await;
        assert!(
            begun() - before <= 1,
            "{} connections were begun by boards that need none",
            begun() - before
        );

        // The attacker announces every node a second time, at the address of a relay with its own
        // credentials, and also announces many invented nodes of the cluster.
        let attack_host = AttackHost::on(&lan.boards[VOTERS + 2]);
        let token: Token = target.cluster.token().parse().unwrap();
        let credentials = forger.without_the_key().credentials_of(Principal::Node(target.status(0).node_id));
        let relay = Relay::between(
            &attack_host,
            &credentials,
            TlsClient::anonymous(&token),
            target.cluster.nodes[0].address(),
        )
        .await;

        let spoofer = Spoofer::on(&attack_host).await;
        let lie = async {
            for node in 0..VOTERS {
                let truth = target.status(node);
                let record = record(truth, &name, truth.node_id, ["formed", "blank", "promised"][node]);
                spoofer.announce(truth.node_id, attack_host.address, relay.address.port(), &record);
            }
            for invented in 1..=INVENTED {
                spoofer.announce(
                    invented,
                    attack_host.address,
                    relay.address.port(),
                    &record(target.status(0), &name, invented, "formed"),
                );
            }
            tokio::time::sleep(SPREAD_TIME).await;
        };
        target.withstands("every node announced elsewhere, and hundreds more", lie).await;

        // Users and boards that search now still find the cluster.
        let home = target.cluster.path();
        let set = async { block_in_place(|| client_ok(home, &["set", "found", "it"])) };
        target.withstands("a user who looks for it", set).await;
        let join = async {
            block_in_place(|| others.nodes[newcomer].local_cli(&["cluster", "join", &token.to_string()]))
        };
        let joined = target.withstands("a board that looks for it", join).await;
        assert!(joined.status.success(), "a board is kept out by lies: {joined:?}");

        let goodbyes = async {
            for node in 0..VOTERS {
                spoofer.say_goodbye(target.status(node).node_id);
            }
            tokio::time::sleep(SPREAD_TIME).await;
        };
        target.withstands("goodbyes in everybody's name", goodbyes).await;
        target
            .withstands("a user who looks for it afterwards", async {
                block_in_place(|| client_ok(home, &["set", "found", "it"]))
            })
            .await;
        drop(spoofer);

        assert_eq!(relay.believed(), 0, "a caller trusted the impostor");
        println!("{} callers reached the spoofed address, and none trusted it", relay.met());

        // The new node is the only one that was added, and the other cluster has not changed.
        let members = target.cluster.leader_status().await.members;
        assert_eq!(members.len(), VOTERS + 1, "{members:?}");
        let of_rival = others.nodes[rival].local_cli(&["status", "-o", "json"]);
        let of_rival: serde_json::Value =
            serde_json::from_slice(&of_rival.stdout).unwrap_or_else(|_| panic!("{of_rival:?}"));
        assert_eq!(of_rival["members"].as_array().map(Vec::len), Some(1), "{of_rival}");
        target.assert_logged_once(&[attack_host.address, lan.boards[VOTERS + 1].address]);
        target.end().await;
    });
}

/// The TXT record with which mDNS describes a node.
fn record(truth: &StatusResponse, cluster: &str, id: u64, state: &str) -> Vec<(&'static str, String)> {
    [
        ("v", "1".into()),
        ("c", cluster.to_owned()),
        ("i", hex::encode(&truth.cluster_id)),
        ("n", format!("{id:016x}")),
        ("h", "pi".into()),
        ("s", state.to_owned()),
    ]
    .into()
}
