//! How a node without state forms a cluster, and with which nodes.

use std::net::IpAddr;
use std::num::NonZeroU8;

use discovery::Peer;

use super::options::{EXPECT, MDNS, PEERS};
use super::settings::{Setting, Settings};

/// The most voters that a cluster may have, this node included.
const CLUSTER_MAX_NODES: usize = 7;

/// How a node that belongs to no cluster gets into one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Formation {
    /// The node forms a cluster with exactly these peers. There are one to six of them, and none is this
    /// node's own address on loopback.
    Peers(Vec<Peer>),
    /// The node forms a cluster of this many nodes, itself included, that find each other by mDNS.
    Expect(NonZeroU8),
    /// The node forms no cluster by itself, and stays pending until it is asked to create or join one.
    Pending,
}

/// Derives the formation from `cluster.peers` and `cluster.expect`. Returns `None` after a recorded error.
/// `port` is this node's own, or `None` if it was rejected.
pub fn formation(settings: &mut Settings, port: Option<u16>) -> Option<Formation> {
    let peers = peers(settings, port);
    let expect = match settings.optional(&EXPECT, Settings::integer) {
        Setting::Unset => None,
        Setting::Set(nodes) => Some(
            NonZeroU8::new(u8::try_from(nodes).expect("expect is at most 7")).expect("expect is at least 1"),
        ),
        Setting::Broken => return None,
    };

    match (peers?, expect) {
        (peers, None) if peers.is_empty() => Some(Formation::Pending),
        (peers, None) => Some(Formation::Peers(peers)),
        (peers, Some(nodes)) if peers.is_empty() => {
            if !settings.switch(&MDNS)? {
                let problem = format!(
                    "{} = {nodes} needs mDNS, but {} = false ({})",
                    EXPECT.path,
                    MDNS.path,
                    settings.source(&MDNS)
                );
                settings.add_error(
                    settings.source(&EXPECT),
                    problem,
                    "set network.mdns = true, or name the other nodes with peers",
                );
                return None;
            }
            Some(Formation::Expect(nodes))
        }
        (_, Some(nodes)) => {
            let problem = format!(
                "{} = {nodes} together with {} ({})",
                EXPECT.path,
                PEERS.path,
                settings.source(&PEERS)
            );
            settings.add_error(
                settings.source(&EXPECT),
                problem,
                "they are two ways to form a cluster: keep peers or expect, take the other out",
            );
            None
        }
    }
}

/// Parses `cluster.peers`, which may be empty. Records an error and returns `None` if there are too many
/// peers, or if one is malformed, repeated, or this node itself.
fn peers(settings: &mut Settings, port: Option<u16>) -> Option<Vec<Peer>> {
    let source = settings.source(&PEERS);
    let peer_texts = settings.list(&PEERS)?.to_vec();

    let mut peers: Vec<Peer> = Vec::new();
    for text in &peer_texts {
        let allowed = match text.parse::<Peer>() {
            Err(error) => error.to_string(),
            Ok(peer) if is_loopback(&peer) && Some(peer.port) == port => {
                "only the other nodes: this address is this node's own".to_owned()
            }
            Ok(peer) if peers.contains(&peer) => "each of the other nodes once".to_owned(),
            Ok(peer) => {
                peers.push(peer);
                continue;
            }
        };
        settings.reject(&PEERS, &format!("\"{text}\""), source.clone(), allowed);
    }

    if peer_texts.len() >= CLUSTER_MAX_NODES {
        let problem = format!("{} names {} nodes", PEERS.path, peer_texts.len());
        settings.add_error(
            source,
            problem,
            format!("allowed: at most {}, for a cluster of {CLUSTER_MAX_NODES}", CLUSTER_MAX_NODES - 1),
        );
        return None;
    }

    (peers.len() == peer_texts.len()).then_some(peers)
}

/// Whether this address means the machine that dials it, whichever machine that is.
pub(super) fn is_loopback(peer: &Peer) -> bool {
    peer.host.eq_ignore_ascii_case("localhost")
        || peer.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
