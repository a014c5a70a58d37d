//! An attacker on the LAN with all kinds of credentials, and with none. Every call is refused, whether it is
//! meant for nodes or for users.

use std::time::Duration;

use e2e::attack::{AttackHost, Forger, Probe, Relay, Target, probe_as_node, probe_as_user};
use e2e::{
    Cluster, Failure, Kv, TlsClient, admit_request, connect_with, eventually, fake_identity, on_lan, token_in,
};
use proto::v1::admin_client::AdminClient;
use proto::v1::admit_request::Who as Applicant;
use proto::v1::change_member_request::Change;
use proto::v1::{ChangeMemberRequest, ClientApplicant, NodeApplicant, Reason, RemoveMember, StatusResponse};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use trust::{Credentials, Grant, Principal, Role, Token};

const VOTERS: usize = 3;
/// The id of a board that does not exist.
const NOBODY: u64 = 0x0bad_0bad_0bad_0bad;
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// The exit code of the command line when the cluster has refused a request.
const REFUSED: i32 = 5;

#[test]
#[ignore = "end-to-end"]
fn invalid_credentials_are_rejected() {
    // Three voters, a removed node, a node that wants to join, and the attacker.
    on_lan(6, async |lan| {
        let mut cluster = Cluster::on_lan("lan-credentials", &lan.boards[..VOTERS + 1]);
        let forger = Forger::of_cluster(&mut cluster).await;
        cluster.close(VOTERS).await;
        let (removed_id, removed_credentials) = remove_the_last(&mut cluster).await;

        let mut newcomers = Cluster::on_lan("lan-credentials-new", &lan.boards[VOTERS + 1..VOTERS + 2]);
        newcomers.nodes[0].args = ["--cluster", cluster.name()].map(String::from).into();
        newcomers.start();
        let token: Token = cluster.token().parse().unwrap();
        let client_token: Token =
            token_in(&cluster.cli(&["token", "new", "--client", "--role", "admin"], 0)).parse().unwrap();

        let target = Target::begin(cluster).await;
        let attacker = Attacker {
            attack_host: AttackHost::on(&lan.boards[VOTERS + 2]),
            victims: (0..VOTERS)
                .map(|node| (target.cluster.nodes[node].address(), target.status(node).clone()))
                .collect(),
            token: token.clone(),
        };
        let leader = target.status(target.leader).node_id;
        let leader_address = target.cluster.nodes[target.leader].address();

        target.withstands("plaintext", attacker.probe_plaintext()).await;

        let admin = Principal::Client { id: 7, grant: Grant { role: Role::Admin, prefix: Vec::new() } };
        let everybody = [Principal::Node(NOBODY), Principal::Node(leader), admin.clone()];
        let impostor = forger.without_the_key();
        let before = target.refused().await;
        let forged: Vec<Credentials> =
            everybody.iter().map(|who| impostor.credentials_of(who.clone())).collect();
        target.withstands("the wrong authority", attacker.probe_all(&forged, leader)).await;
        let expired: Vec<Credentials> =
            everybody.iter().map(|who| forger.expired_credentials_of(who.clone())).collect();
        target.withstands("expired certificates", attacker.probe_all(&expired, leader)).await;
        let refused = target.refused().await - before;
        assert!(
            refused >= 2 * everybody.len() as u64 * VOTERS as u64,
            "only {refused} of all that was refused is counted"
        );

        let probes = attacker.probe_all(std::slice::from_ref(&removed_credentials), removed_id);
        target.withstands("a removed member's certificate", probes).await;

        let of_client = forger.credentials_of(admin);
        target
            .withstands(
                "a client's certificate on the peers' service",
                attacker.probe_as_nodes(&of_client, [NOBODY, leader]),
            )
            .await;

        let follower = target.cluster.followers(target.leader)[0];
        let of_follower = Forger::stolen(target.cluster.nodes[follower].data_dir());
        target
            .withstands(
                "a node's certificate in another node's name",
                attacker.probe_as_nodes(&of_follower, [NOBODY, leader]),
            )
            .await;
        target.withstands("no certificate", attacker.probe_all(&[], leader)).await;

        let before = target.refused().await;
        target.withstands("a replayed join", attacker.replays(&leader_address, &token, &client_token)).await;
        assert!(target.refused().await > before, "wrong proofs are counted");

        // Attacks from between two nodes: with invalid credentials, and with those of a former member.
        let tls = TlsClient::anonymous(&token);
        let join = |relay: &Relay| {
            newcomers.nodes[0].local_cli(&[
                "--addr",
                &relay.address.to_string(),
                "cluster",
                "join",
                &token.to_string(),
            ])
        };

        let impostors = impostor.credentials_of(Principal::Node(leader));
        let relay =
            Relay::between(&attacker.attack_host, &impostors, tls.clone(), leader_address.clone()).await;
        let output = target
            .withstands("a relay with its own credentials", async {
                tokio::task::block_in_place(|| join(&relay))
            })
            .await;
        assert!(
            !output.status.success() && relay.met() > 0,
            "{} connections to the relay: {output:?}",
            relay.met()
        );
        assert_eq!(relay.believed(), 0, "a joining node trusted an authority that the token does not name");

        let relay = Relay::between(&attacker.attack_host, &removed_credentials, tls, leader_address).await;
        let before = target.refused().await;
        let output = target
            .withstands("a relay with a removed member's credentials", async {
                tokio::task::block_in_place(|| join(&relay))
            })
            .await;
        assert_eq!(output.status.code(), Some(REFUSED), "a relayed proof was taken: {output:?}");
        assert!(relay.believed() > 0, "nothing was relayed");
        assert!(target.refused().await > before, "a relayed proof is counted");
        assert!(!newcomers.nodes[0].data_dir().join("papers.toml").exists(), "it has obtained credentials");

        target.assert_logged_once(&[attacker.attack_host.address]);
        let members = target.cluster.leader_status().await.members.len();
        assert_eq!(members, VOTERS, "a member was added");

        // The same token, board and cluster, without an attacker in between.
        let honest = newcomers.nodes[0].local_cli(&["cluster", "join", &token.to_string()]);
        assert!(honest.status.success(), "{honest:?}");
        target.end().await;
    });
}

struct Attacker {
    attack_host: AttackHost,
    victims: Vec<(String, StatusResponse)>,
    token: Token,
}

impl Attacker {
    /// Talks to the nodes as if the cluster were open, with three protocols.
    async fn probe_plaintext(&self) {
        let victims = self.victims.clone();
        let run = move || async move {
            for (address, status) in victims {
                let kv = Kv::new(&address);
                assert_denied(&probe_as_node(&kv, NOBODY, &status).await);
                assert_denied(&probe_as_user(&kv).await);

                for words in [
                    &b"GET / HTTP/1.1\r\nHost: node\r\n\r\n"[..],
                    b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0",
                    &[0xff; 300],
                ] {
                    let mut socket = TcpStream::connect(&address).await.unwrap();
                    socket.write_all(words).await.unwrap();
                    let mut received = Vec::new();
                    let _reset = timeout(ANSWER_LIMIT, socket.read_to_end(&mut received))
                        .await
                        .expect("the node closes the connection");
                    // The answer is at most a TLS alert.
                    assert!(received.len() < 16, "something was answered to plain words: {received:?}");
                }
            }
        };
        self.attack_host.run(run).await;
    }

    /// Asserts that every node denies all calls with each of these credentials, or without any if the slice
    /// is empty. `me` is the node id that the caller claims.
    async fn probe_all(&self, credentials: &[Credentials], me: u64) {
        let mut clients: Vec<TlsClient> = credentials.iter().map(tls).collect();
        if clients.is_empty() {
            clients.push(TlsClient::anonymous(&self.token));
        }

        let victims = self.victims.clone();
        let run = move || async move {
            for (address, status) in &victims {
                for kv in clients.iter().map(|tls| Kv::with_tls(address, tls)) {
                    assert_denied(&probe_as_node(&kv, me, status).await);
                    assert_denied(&probe_as_user(&kv).await);
                }
            }
        };
        self.attack_host.run(run).await;
    }

    /// Makes the calls of nodes at all nodes, under several node ids.
    async fn probe_as_nodes(&self, credentials: &Credentials, names: [u64; 2]) {
        let (victims, tls) = (self.victims.clone(), tls(credentials));
        let run = move || async move {
            for (address, status) in &victims {
                for me in names {
                    assert_denied(&probe_as_node(&Kv::with_tls(address, &tls), me, status).await);
                }
            }
        };
        self.attack_host.run(run).await;
    }

    /// Repeats requests that were made, or could have been made, on another connection.
    async fn replays(&self, leader: &str, for_boards: &Token, for_clients: &Token) {
        let applicant = Applicant::Client(ClientApplicant { name: "somebody".into() });
        let (mut honest, exporter) = connect_with(for_clients, leader).await;
        let recorded = admit_request(for_clients, &exporter, applicant);
        honest.admit(recorded.clone()).await.expect("a valid token is accepted");
        let me = fake_identity(NOBODY, &self.victims[0].1.cluster_name);
        let for_a_board =
            admit_request(for_boards, &exporter, Applicant::Node(NodeApplicant { me: Some(me) }));

        let (leader, token) = (leader.to_owned(), self.token.clone());
        let replay = move || async move {
            for recorded in [recorded, for_a_board] {
                let (mut client, _) = connect_with(&token, &leader).await;
                let failure: Failure =
                    client.admit(recorded).await.expect_err("a recording was taken").into();
                assert_eq!(failure.reason, Reason::NotAdmitted, "{failure:?}");
            }
        };
        self.attack_host.run(replay).await;
    }
}

/// Removes the last node, which is a learner. An attacker then gets its card. Returns its node id and
/// credentials.
async fn remove_the_last(cluster: &mut Cluster) -> (u64, Credentials) {
    let leader = cluster.settled().await;
    let node_id = cluster.kv(VOTERS).status().await.unwrap().node_id;
    let change = ChangeMemberRequest { change: Some(Change::Remove(RemoveMember { node_id })) };
    AdminClient::new(cluster.kv(leader).channel()).change_member(change).await.unwrap();
    let mut node = cluster.nodes.pop().unwrap();
    node.kill();

    let gone = |statuses: &Vec<Option<StatusResponse>>| {
        let mut members =
            statuses.iter().map(|status| status.as_ref().map_or(0, |status| status.members.len()));
        members.all(|members| members == VOTERS)
    };
    eventually(30, "all have removed it", || cluster.statuses(), gone).await;
    (node_id, Forger::stolen(node.data_dir()))
}

fn tls(credentials: &Credentials) -> TlsClient {
    TlsClient::with_credentials(credentials).expect("the credentials are well-formed")
}

#[track_caller]
fn assert_denied(probes: &[Probe]) {
    let open: Vec<&Probe> = probes.iter().filter(|probe| !probe.is_denied()).collect();
    assert!(open.is_empty(), "calls were not denied: {open:?}");
}
