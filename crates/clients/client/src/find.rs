//! Finds out which cluster the user means, and where its nodes are.
//!
//! To *browse* is to search by mDNS. A cluster is *proven* if one of its nodes has identified itself at a
//! remembered address, and *in sight* if it is proven or a browse shows it.
//!
//! mDNS and remembered addresses are hints that complement each other: multicast gets lost on Wi-Fi, and
//! addresses change. Both are tried at once. A remembered address counts only if the node there proves the
//! same cluster id. One cluster in sight is used; two are refused and listed, because asking is better than
//! writing to the wrong one. Naming a cluster that was used before saves the browse.

mod probes;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use discovery::{Discovery, Event, Peer, Scope, Sighting, State};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

use crate::address_cache::{AddressCache, KnownCluster};
use crate::cluster_id::{ClusterId, matches_cluster};
use crate::connection::dialing::DIAL_PATIENCE;
use crate::connection::node::Node;
use crate::error::{Error, Kind};
use crate::explain;
use crate::login::file::Login;
use crate::options::Options;
use crate::wording::wording;
use probes::Probes;

/// Longest time to browse. A node that is up answers within 1.2 s, so two queries fit into this time.
const BROWSE_TIME_MAX: Duration = Duration::from_secs(3);
/// The duration of one query, each of which starts a new mDNS daemon.
///
/// For a second after an announcement, a node may not repeat the same records (RFC 6762, section 6), so its
/// answer is partial: a name without its text, or an IPv6 address alone. A daemon does not ask again after a
/// partial answer, so a new daemon asks once that second is over.
const QUERY_TIME: Duration = Duration::from_millis(1_250);
/// The least remaining time for which another query is started. A shorter query would find no node.
const QUERY_TIME_MIN: Duration = Duration::from_millis(250);
/// How long to wait for other nodes after the first one, so that a second cluster is not overlooked.
const SETTLE_TIME: Duration = Duration::from_millis(500);
/// Replaces `SETTLE_TIME` if the first node belongs to a cluster that was never used before. Another cluster
/// may have formed within this second, and only the second query would find it. Losing a second once is
/// better than writing to the wrong cluster.
const UNKNOWN_CLUSTER_SETTLE_TIME: Duration = QUERY_TIME.saturating_add(SETTLE_TIME);

/// How long the choice between several logins waits for a slow link. Their clusters may all be gone, and the
/// command may have another way in.
const LOGIN_CHOICE_TIME_MAX: Duration = Duration::from_secs(15);

/// A node as it announces itself by mDNS. None of this is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub node_id: u64,
    pub name: String,
    pub cluster_name: String,
    /// The id of the node's cluster; `None` while it belongs to none.
    pub cluster_id: Option<ClusterId>,
    pub state: String,
    pub addresses: Vec<Peer>,
}

/// The cluster that `find` has chosen, and the addresses of its nodes.
#[doc(hidden)]
pub struct Found {
    pub peers: Vec<Peer>,
    /// The cluster's id; `None` if only nodes without a cluster are in sight.
    pub cluster: Option<ClusterId>,
}

/// Browses for `time` and returns every matching node, sorted by cluster and name. Fails if there is none.
pub async fn discover(wanted: Option<&str>, time: Duration) -> Result<Vec<Seen>, Error> {
    let mut seen = matching(wanted, browse(time, |_| time).await?)?;
    seen.sort_by_cached_key(|node| {
        (node.cluster_name.clone(), node.cluster_id, node.name.clone(), node.node_id)
    });
    Ok(seen)
}

/// Browses for the addresses of all matching nodes, even if they belong to several clusters. This is for a
/// caller that can verify the cluster itself, as one with a token can.
pub async fn all_addresses(wanted: Option<&str>, time: Duration) -> Result<Vec<Peer>, Error> {
    let time = BROWSE_TIME_MAX.min(time);
    let seen = browse(time, |_| UNKNOWN_CLUSTER_SETTLE_TIME).await?;
    Ok(matching(wanted, seen)?.into_iter().flat_map(|node| node.addresses).collect())
}

/// Keeps the nodes whose cluster matches `wanted`. If there are none, the error names the other clusters.
fn matching(wanted: Option<&str>, seen: Vec<Seen>) -> Result<Vec<Seen>, Error> {
    let (matching, others): (Vec<Seen>, Vec<Seen>) =
        seen.into_iter().partition(|node| matches_cluster(wanted, &node.cluster_name, node.cluster_id));
    if matching.is_empty() {
        Err(not_in_sight(wanted, others.into_iter().map(|node| node.cluster_name).collect()))
    } else {
        Ok(matching)
    }
}

/// Finds the one cluster that matches `wanted`, within about `time`. Fails if there are several, or if no
/// matching node is in sight.
#[doc(hidden)]
pub async fn find(
    wanted: Option<&str>,
    cache: Option<&AddressCache>,
    login: Option<&Login>,
    time: Duration,
) -> Result<Found, Error> {
    Ok(find_connected(wanted, cache, login, time).await?.0)
}

/// Like `find`, but also returns the connections that have proven the cluster.
pub(crate) async fn find_connected(
    wanted: Option<&str>,
    cache: Option<&AddressCache>,
    login: Option<&Login>,
    time: Duration,
) -> Result<(Found, Vec<Arc<Node>>), Error> {
    let started_at = Instant::now();
    let deadline = started_at + time;
    let mut known = cache.map(AddressCache::load).unwrap_or_default();
    if let Some(login) = login {
        known = with_login_addresses(known, login.cluster_id, &login.cluster_name, &login.peers);
    }
    known.retain(|cluster| matches_cluster(wanted, &cluster.name, Some(cluster.id)));

    let known_ids: Vec<ClusterId> = known.iter().map(|cluster| cluster.id).collect();
    let mut probes = Probes::default();
    for cluster in known {
        probes.start(cluster, login.cloned());
    }

    // One search waits for remembered addresses that are slow. If all are silent, the boards are probably off,
    // and only a caller who has allowed extra time waits for them.
    let is_patient = time > Options::default().timeout;
    let found = loop {
        let found = search(wanted, login, &known_ids, &mut probes, started_at, deadline).await;
        let is_missing = found.as_ref().is_err_and(|error| error.kind == Kind::NotExecuted);
        let may_answer = is_patient && probes.is_dialling();
        if !is_missing || !may_answer || Instant::now() + SETTLE_TIME >= deadline {
            break found?;
        }
        // This paces a browse that fails at once.
        let _search_again = timeout(QUERY_TIME_MIN, probes.await_proof()).await;
    };
    let connections = match found.cluster {
        Some(id) => probes.connections(id).await,
        None => Vec::new(),
    };
    Ok((found, connections))
}

/// Chooses among the clusters that the probes and one browse show. `known_ids` are the remembered ones, and
/// `started_at` is when the first search began.
async fn search(
    wanted: Option<&str>,
    login: Option<&Login>,
    known_ids: &[ClusterId],
    probes: &mut Probes,
    started_at: Instant,
    deadline: Instant,
) -> Result<Found, Error> {
    // Skip the browse if exactly one remembered cluster answers; others of its name may no longer exist. With
    // a login this is also safer, because anybody can answer a multicast query.
    let is_named = wanted.is_some() || login.is_some();
    let login_id = login.map(|login| login.cluster_id);
    if is_named {
        probes.settle(deadline).await;
        if let [cluster] = &only_login_cluster(login_id, probes.proven(), Vec::new()).0[..] {
            return Ok(Found { peers: cluster.peers.clone(), cluster: Some(cluster.id) });
        }
    }

    let browse_time = (deadline - Instant::now()).clamp(SETTLE_TIME, BROWSE_TIME_MAX);
    let settle = |node: &Seen| match node.cluster_id {
        Some(id) if known_ids.contains(&id) => SETTLE_TIME,
        _ => UNKNOWN_CLUSTER_SETTLE_TIME,
    };
    let seen = tokio::select! {
        seen = collect_announcements(browse_time, settle) => seen,
        true = probes.await_proof(), if is_named => Ok(Vec::new()),
    };
    probes.settle(deadline).await;
    let proven = probes.proven();
    let not_found = |error| explain::not_found(error, &probes.failures());

    let seen = if proven.is_empty() {
        seen.and_then(|seen| require_any(seen, started_at.elapsed())).map_err(not_found)?
    } else {
        seen.unwrap_or_default()
    };

    let (proven, seen) = only_login_cluster(login_id, proven, seen);
    // Another cluster would refuse this login. While the login's own cluster is out of reach, the error has
    // to say so, because advice to log in would mislead the user.
    choose_cluster(wanted.or(login.map(|login| login.cluster_name.as_str())), proven, seen).map_err(not_found)
}

/// Selects the login whose cluster is in reach. Tries the `given` addresses if that is `Some`, and otherwise
/// the remembered ones and then mDNS. Fails if the clusters of several logins are in reach.
///
/// Returns `None` if none is, for example because the cluster was wiped and formed again with a new id.
pub async fn reachable_login(
    logins: Vec<Login>,
    given: Option<&[Peer]>,
    cache: Option<&AddressCache>,
    time: Duration,
) -> Result<Option<Login>, Error> {
    let deadline = Instant::now() + time.min(LOGIN_CHOICE_TIME_MAX);
    let known = cache.map(AddressCache::load).unwrap_or_default();
    let mut probes = Probes::default();
    for login in logins.iter().cloned() {
        let known = known.iter().filter(|cluster| cluster.id == login.cluster_id).cloned().collect();
        let mut cluster =
            with_login_addresses(known, login.cluster_id, &login.cluster_name, &login.peers).remove(0);
        if let Some(given) = given {
            cluster.peers = given.to_vec();
        }
        probes.start(cluster, Some(login));
    }

    let mut ids = Vec::new();
    if timeout(DIAL_PATIENCE.min(time), probes.await_proof()).await != Ok(true) && given.is_none() {
        let seen = browse(BROWSE_TIME_MAX.min(time), |_| SETTLE_TIME).await.unwrap_or_default();
        ids = seen.iter().filter_map(|node| node.cluster_id).collect();
    }

    let is_any_seen = logins.iter().any(|login| ids.contains(&login.cluster_id));
    let deadline = if is_any_seen { Instant::now() } else { deadline };
    if timeout_at(deadline, probes.await_proof()).await == Ok(true) {
        // Waiting for clusters that are gone would use up all the time.
        probes.settle(Instant::now() + SETTLE_TIME).await;
        ids = probes.proven().iter().map(|cluster| cluster.id).collect();
    }

    let mut in_reach: Vec<Login> =
        logins.into_iter().filter(|login| ids.contains(&login.cluster_id)).collect();
    if in_reach.len() > 1 {
        let cluster = |login: Login| KnownCluster {
            id: login.cluster_id,
            name: login.cluster_name,
            peers: login.peers,
        };
        return Err(ambiguous_cluster(&in_reach.into_iter().map(cluster).collect::<Vec<_>>()));
    }
    Ok(in_reach.pop())
}

/// Adds the addresses that are stored in a login to the remembered ones of its cluster `id`.
fn with_login_addresses(
    mut known: Vec<KnownCluster>,
    id: ClusterId,
    name: &str,
    peers: &[Peer],
) -> Vec<KnownCluster> {
    match known.iter_mut().find(|cluster| cluster.id == id) {
        Some(own) => {
            let missing: Vec<Peer> = peers.iter().filter(|peer| !own.peers.contains(peer)).cloned().collect();
            own.peers.extend(missing);
        }
        None => known.push(KnownCluster { id, name: name.to_owned(), peers: peers.to_vec() }),
    }
    known
}

/// Drops all clusters but the login's, if there is a login and its cluster is in sight. The login works for no
/// other, and anybody can announce another cluster just to have the user refused.
///
/// A login keeps the cluster's first id, and a recovery gives the cluster a new one. So a cluster with another id
/// that is proven with this login was recovered, and replaces any old boards that have returned.
fn only_login_cluster(
    login_id: Option<ClusterId>,
    mut proven: Vec<KnownCluster>,
    mut seen: Vec<Seen>,
) -> (Vec<KnownCluster>, Vec<Seen>) {
    let Some(id) = login_id else { return (proven, seen) };

    if proven.iter().any(|cluster| cluster.id != id) {
        proven.retain(|cluster| cluster.id != id);
        seen.retain(|node| proven.iter().any(|cluster| node.cluster_id == Some(cluster.id)));
    } else if proven.iter().any(|cluster| cluster.id == id)
        || seen.iter().any(|node| node.cluster_id == Some(id))
    {
        proven.retain(|cluster| cluster.id == id);
        seen.retain(|node| node.cluster_id == Some(id));
    }
    (proven, seen)
}

/// Merges the proven clusters with the matching nodes from a browse, and returns the only cluster. Fails if
/// there are several. If there is none, falls back to the nodes that have no cluster yet.
fn choose_cluster(wanted: Option<&str>, proven: Vec<KnownCluster>, seen: Vec<Seen>) -> Result<Found, Error> {
    let mut clusters: BTreeMap<ClusterId, KnownCluster> =
        proven.into_iter().map(|cluster| (cluster.id, cluster)).collect();
    let mut unformed: Vec<Peer> = Vec::new();
    let mut others: Vec<String> = Vec::new();
    for node in seen {
        if !matches_cluster(wanted, &node.cluster_name, node.cluster_id) {
            others.push(node.cluster_name);
            continue;
        }
        match node.cluster_id {
            None => unformed.extend(node.addresses),
            Some(id) => {
                let cluster = clusters.entry(id).or_insert_with(|| KnownCluster {
                    id,
                    name: node.cluster_name,
                    peers: Vec::new(),
                });
                let new_peers: Vec<Peer> =
                    node.addresses.into_iter().filter(|peer| !cluster.peers.contains(peer)).collect();
                // Addresses that were just seen are better than remembered ones.
                cluster.peers.splice(0..0, new_peers);
            }
        }
    }

    let mut clusters: Vec<KnownCluster> = clusters.into_values().collect();
    if clusters.len() > 1 {
        return Err(ambiguous_cluster(&clusters));
    }
    match clusters.pop() {
        Some(cluster) => Ok(Found { peers: cluster.peers, cluster: Some(cluster.id) }),
        None if unformed.is_empty() => Err(not_in_sight(wanted, others)),
        None => Ok(Found { peers: unformed, cluster: None }),
    }
}

/// Builds the error that asks the user to choose one of these clusters.
#[doc(hidden)]
pub fn ambiguous_cluster(clusters: &[KnownCluster]) -> Error {
    let describe = |cluster: &KnownCluster| {
        let address = cluster.peers.first().map(Peer::to_string).unwrap_or_default();
        format!("\"{}\" ({}) at {address}", cluster.name, cluster.id.short())
    };
    let descriptions: Vec<String> = clusters.iter().map(describe).collect();
    let message = format!("{} clusters are in sight: {}", clusters.len(), descriptions.join(", "));
    Error::new(
        Kind::Usage,
        message,
        format!(
            "say which one with {} (or the beginning of its id), or with {}",
            wording().cluster_name,
            wording().addr
        ),
    )
}

/// Names the possible causes when mDNS shows no node.
fn no_node_hint() -> String {
    format!(
        "check that rusty-kvd runs (with --interface lo only its own machine sees it, with --peers nobody), or name \
         a node with {}",
        wording().addr_host
    )
}

/// Builds the error for a wanted cluster that is not in sight. `others` names the clusters that are.
fn not_in_sight(wanted: Option<&str>, mut others: Vec<String>) -> Error {
    others.sort();
    others.dedup();
    let wanted = wanted.unwrap_or_default();
    let seen = if others.is_empty() { "nothing".into() } else { format!("\"{}\"", others.join("\", \"")) };
    let message = format!("cluster \"{wanted}\" is not in sight, only {seen}");
    Error::new(
        Kind::NotExecuted,
        message,
        format!("check the name with `rusty-kv discover`, or name a node with {}", wording().addr_host),
    )
}

/// Like `collect_announcements`, but fails if there are no nodes.
async fn browse(limit: Duration, settle: impl Fn(&Seen) -> Duration) -> Result<Vec<Seen>, Error> {
    require_any(collect_announcements(limit, settle).await?, limit)
}

/// Fails if no node was seen. `waited` is only for the message.
fn require_any(seen: Vec<Seen>, waited: Duration) -> Result<Vec<Seen>, Error> {
    if seen.is_empty() {
        return Err(mdns_error(discovery::Error::Silence {
            interfaces: Scope::Everywhere.interfaces(),
            waited,
        }));
    }
    Ok(seen)
}

fn mdns_error(error: discovery::Error) -> Error {
    Error::new(Kind::NotExecuted, error.to_string(), no_node_hint())
}

/// Collects the nodes that announce themselves, for at most `limit`.
///
/// `settle` gets the first node that has an address, and returns how much longer to wait for others.
async fn collect_announcements(
    limit: Duration,
    settle: impl Fn(&Seen) -> Duration,
) -> Result<Vec<Seen>, Error> {
    let mut nodes: BTreeMap<u64, Seen> = BTreeMap::new();
    let mut deadline = Instant::now() + limit;
    let latest_deadline = deadline;

    loop {
        let discovery = Discovery::start(Scope::Everywhere).map_err(mdns_error)?;
        let mut browser = discovery.browse();
        let query_end = Instant::now() + QUERY_TIME;
        while let Ok(Some(event)) = timeout_at(deadline.min(query_end), browser.next()).await {
            match event {
                Event::Gone(node_id) => drop(nodes.remove(&node_id)),
                Event::Seen(sighting) => {
                    let node = from_sighting(sighting);
                    // A partial answer must not erase the addresses from an earlier one.
                    if node.addresses.is_empty() && nodes.contains_key(&node.node_id) {
                        continue;
                    }
                    if deadline == latest_deadline && !node.addresses.is_empty() {
                        deadline = latest_deadline.min(Instant::now() + settle(&node));
                    }
                    nodes.insert(node.node_id, node);
                }
            }
        }

        // The browser ends before this time only if its daemon failed.
        sleep_until(deadline.min(query_end)).await;
        if deadline < Instant::now() + QUERY_TIME_MIN {
            break;
        }
    }

    Ok(nodes.into_values().collect())
}

fn from_sighting(sighting: Sighting) -> Seen {
    let record = sighting.record;
    let cluster_id = if record.state == State::Formed { record.cluster_id.map(ClusterId) } else { None };
    let peer = |address: &SocketAddr| Peer { host: address.ip().to_string(), port: address.port() };
    Seen {
        node_id: record.node_id,
        name: record.node_name.to_string(),
        cluster_name: record.cluster_name.to_string(),
        cluster_id,
        state: record.state.to_string(),
        addresses: sighting.addresses.iter().filter(|address| !needs_zone(address)).map(peer).collect(),
    }
}

/// Returns whether this is a link-local IPv6 address. It is useless without its interface (the zone), which a
/// URL cannot contain.
fn needs_zone(address: &SocketAddr) -> bool {
    matches!(address, SocketAddr::V6(v6) if v6.ip().is_unicast_link_local())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen_node(n: u64, cluster: &str, id: Option<u8>) -> Seen {
        Seen {
            node_id: n,
            name: format!("pi{n}"),
            cluster_name: cluster.into(),
            cluster_id: id.map(|id| ClusterId([id; 16])),
            state: "formed".into(),
            addresses: vec![format!("10.0.0.{n}").parse().unwrap()],
        }
    }

    fn remembered(id: u8, name: &str, peer: &str) -> KnownCluster {
        KnownCluster { id: ClusterId([id; 16]), name: name.into(), peers: vec![peer.parse().unwrap()] }
    }

    fn addresses(found: &Found) -> Vec<String> {
        found.peers.iter().map(Peer::to_string).collect()
    }

    #[test]
    fn seen_and_cached_addresses_are_merged() {
        let found = choose_cluster(
            None,
            vec![remembered(1, "home", "pi7")],
            vec![seen_node(1, "home", Some(1)), seen_node(2, "home", None)],
        )
        .unwrap();
        assert_eq!(found.cluster, Some(ClusterId([1; 16])));
        assert_eq!(addresses(&found), ["10.0.0.1:50051", "pi7:50051"]);
    }

    #[test]
    fn two_clusters_are_ambiguous() {
        for (proven, seen) in [
            (vec![], vec![seen_node(1, "home", Some(1)), seen_node(2, "shed", Some(2))]),
            (vec![remembered(2, "shed", "pi7")], vec![seen_node(1, "home", Some(1))]),
        ] {
            let Err(error) = choose_cluster(None, proven, seen) else { panic!("one was taken") };
            assert_eq!(error.kind, Kind::Usage);
            assert!(
                error.message.contains("\"home\" (01010101)")
                    && error.message.contains("\"shed\" (02020202)"),
                "{error}"
            );
        }
    }

    #[test]
    fn the_named_cluster_is_taken_and_two_of_one_name_need_an_id() {
        let seen =
            vec![seen_node(1, "home", Some(1)), seen_node(2, "shed", Some(2)), seen_node(3, "shed", Some(3))];
        assert_eq!(
            addresses(&choose_cluster(Some("home"), vec![], seen.clone()).unwrap()),
            ["10.0.0.1:50051"]
        );
        assert_eq!(
            choose_cluster(Some("shed"), vec![], seen.clone()).err().map(|error| error.kind),
            Some(Kind::Usage)
        );
        assert_eq!(
            addresses(&choose_cluster(Some("0303"), vec![], seen.clone()).unwrap()),
            ["10.0.0.3:50051"]
        );
        let Err(error) = choose_cluster(Some("barn"), vec![], seen) else { panic!("one was taken") };
        assert_eq!(error.message, "cluster \"barn\" is not in sight, only \"home\", \"shed\"");
    }

    #[test]
    fn login_selects_its_own_cluster() {
        let own = ClusterId([1; 16]);
        let others =
            || vec![seen_node(2, "home", Some(2)), seen_node(3, "home", None), seen_node(4, "home", Some(1))];
        let (proven, seen) = only_login_cluster(Some(own), vec![remembered(1, "home", "pi7")], others());
        assert_eq!(addresses(&choose_cluster(None, proven, seen).unwrap()), ["10.0.0.4:50051", "pi7:50051"]);

        let (proven, seen) = only_login_cluster(Some(ClusterId([9; 16])), vec![], others());
        assert!(
            choose_cluster(None, proven, seen).is_err(),
            "none of them is its own: which is meant must be said"
        );
    }

    #[test]
    fn login_stays_with_the_recovered_cluster_when_the_old_boards_return() {
        let (old, recovered) = (remembered(1, "home", "pi2"), remembered(2, "home", "pi1"));
        for proven in [vec![old.clone(), recovered.clone()], vec![recovered]] {
            let (proven, seen) =
                only_login_cluster(Some(old.id), proven, vec![seen_node(3, "home", Some(1))]);
            assert_eq!(addresses(&choose_cluster(None, proven, seen).unwrap()), ["pi1:50051"]);
        }
    }

    #[test]
    fn login_addresses_extend_cached_ones() {
        let own = ClusterId([1; 16]);
        let peers = ["pi7", "pi9"].map(|peer| peer.parse().unwrap());
        let known = with_login_addresses(
            vec![remembered(1, "home", "pi7"), remembered(2, "shed", "pi8")],
            own,
            "home",
            &peers,
        );
        assert_eq!(known.iter().map(|cluster| cluster.peers.len()).collect::<Vec<_>>(), [2, 1]);
        assert_eq!(with_login_addresses(vec![], own, "home", &peers)[0].peers, peers);
    }

    #[test]
    fn falls_back_to_unformed_nodes() {
        let found =
            choose_cluster(None, vec![], vec![seen_node(1, "home", None), seen_node(2, "home", None)])
                .unwrap();
        assert_eq!((found.cluster, addresses(&found).len()), (None, 2));
    }
}
