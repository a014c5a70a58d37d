//! Announces the shared name by mDNS, as a [`Claim`] decides, and reports on the shared name and address.
//!
//! Both stand for the whole cluster: the *shared name* is a host name in `.local`, and the *shared address*
//! is an IP address that keepalived moves between the boards.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::{Duration, Instant},
};

use discovery::{Discovery, HostName, Scope, resolve};
use if_addrs::{IfAddr, get_if_addrs};
use proto::v1 as wire;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use super::name_claim::{CheckResult, Claim, Role};
use crate::{Node, cluster::live_settings::NameStatus, net::subnet};

/// Interval between two checks of this node's role and addresses.
const POLL_PERIOD: Duration = Duration::from_millis(200);
/// How long a check listens: for three queries and their answers.
const CHECK_DURATION: Duration = Duration::from_millis(3_500);
/// Interval between two checks whether DHCP has given this board the shared address as its own.
const OWN_ADDRESS_PERIOD: Duration = Duration::from_secs(10);
/// The prefix length with which keepalived adds the shared address: without a subnet, unlike a board's own.
const HOST_PREFIX_BITS: u8 = 32;

/// Describes the shared name and address, and this board's part in serving them, for the status.
pub fn shared_endpoint(node: &Node) -> wire::SharedEndpoint {
    let network = &node.config.network;
    let shared = node.settings.shared();
    let status = node.settings.name_status();
    let port = |listener: Option<SocketAddr>| listener.map_or(0, |listener| listener.port().into());

    wire::SharedEndpoint {
        name: shared.name.clone().unwrap_or_default(),
        address: shared.address.map(|address| address.to_string()).unwrap_or_default(),
        holds_address: holds_shared_address(node),
        announces_name: status.is_announced,
        name_conflict: status.conflict.map(|host| host.to_string()).unwrap_or_default(),
        http_port: port(network.http),
        ftp_port: port(node.ftp_address()),
        router_id: shared.effective_router_id().map_or(0, u32::from),
        settings: Some(node.settings.report(problems(node, &shared))),
    }
}

/// Lists the reasons why this board cannot use its settings. A name that another host has is left out,
/// because that is no fault of one board.
fn problems(node: &Node, shared: &config::FailoverConfig) -> Vec<String> {
    let address_problem = shared.address.and_then(|address| {
        Some(format!("the shared address {address} is unusable: {}", why_unusable(node, address)?))
    });
    address_problem.into_iter().chain(node.settings.ftp_problem()).collect()
}

/// Explains why this board cannot serve at the shared address; `None` if no problem is known.
fn why_unusable(node: &Node, address: Ipv4Addr) -> Option<String> {
    let assigned = subnet::assigned().ok()?;
    match subnet::interface(address, &assigned) {
        Err(why @ subnet::UnusableAddress::NoSubnet) => {
            return Some(format!("{why} (the board is in {})", subnet::describe(&assigned)));
        }
        Err(why) => return Some(why.to_string()),
        Ok(_) => {}
    }

    if node.settings.service() == wire::AddressService::Taken {
        return Some("another device has it".into());
    }

    [("HTTP", node.config.network.http), ("FTP", node.ftp_address())].into_iter().find_map(
        |(protocol, listener)| {
            let listener = listener.filter(|listener| !listener.ip().is_unspecified())?;
            Some(format!("{protocol} listens only on {listener}"))
        },
    )
}

/// Whether keepalived has given the shared address to this board.
pub fn holds_shared_address(node: &Node) -> bool {
    prefix_bits(node) == Some(HOST_PREFIX_BITS)
}

/// Warns if the shared address is this board's own address. The other nodes do not dial the shared address,
/// so they would lose this board.
pub(super) fn warn_if_address_is_own(node: &Node) {
    if prefix_bits(node).is_some_and(|bits| bits != HOST_PREFIX_BITS) {
        log::warn!("the shared address is this board's own address; choose one that no host has");
    }
}

/// Returns the prefix length with which an interface has the shared address; `None` if none has it.
fn prefix_bits(node: &Node) -> Option<u8> {
    let shared = node.settings.shared().address?;
    get_if_addrs().ok()?.into_iter().find_map(|interface| match interface.addr {
        IfAddr::V4(address) if address.ip == shared => Some(address.prefixlen),
        _ => None,
    })
}

pub(super) fn shared_address(node: &Node) -> Option<IpAddr> {
    node.settings.shared().address.map(IpAddr::V4)
}

/// Returns the shared address, which this node must not announce as its own. `None` if there is none, or if
/// it is this board's own address by mistake, because peers then need it.
pub(super) fn floating_address(node: &Node) -> Option<IpAddr> {
    let address = shared_address(node)?;
    let is_own = prefix_bits(node).is_some_and(|bits| bits != HOST_PREFIX_BITS);
    if is_own { None } else { Some(address) }
}

/// Resolves once `floating_address` differs from `before`.
pub(super) async fn floating_address_changed(node: &Node, before: Option<IpAddr>) {
    let has_changed = || floating_address(node) != before;
    while timeout(OWN_ADDRESS_PERIOD, node.settings.until(has_changed)).await.is_err() {}
}

/// Announces the name, and starts over when the settings change. Dropping the future withdraws the name.
pub(super) async fn announce(node: &Node, discovery: &Discovery, scope: &Scope) -> Infallible {
    loop {
        let shared = node.settings.shared();
        tokio::select! {
            () = run_claim(node, discovery, scope, &shared.name) => {}
            () = node.settings.until(|| node.settings.shared() != shared) => {}
        }
    }
}

/// Runs the checks and announcements of a `Claim` for the name `label`, if there is one. Never returns.
async fn run_claim(node: &Node, discovery: &Discovery, scope: &Scope, label: &Option<String>) {
    let Some(label) = label else { return std::future::pending().await };
    let name = HostName::new(discovery, label, node.id.0, node.config.port);
    let reporter = Reporter { node, label };
    let mut claim = Claim::new(shared_address(node));
    let mut check = JoinSet::new();

    loop {
        let now = Instant::now();
        let own = scope.addresses();
        claim.set_role(role(node));
        if claim.set_addresses(&announceable_addresses(node, &own)) {
            // Dropping the old set aborts a check that may have run in another network.
            check = JoinSet::new();
        }

        match check.try_join_next() {
            Some(Ok(Ok(answers))) => claim.finish_check(classify(node, answers, &own)),
            Some(Ok(Err(error))) => log::debug!(error:%; "cannot check the shared name"),
            Some(Err(_)) | None => {}
        }
        if claim.start_check(now) {
            let scope = scope.clone();
            let label = label.clone();
            check.spawn(async move { resolve(scope, &label, CHECK_DURATION).await });
        }

        if let Some(addresses) = claim.due_announcement(now)
            && name.announce(&addresses).is_ok()
        {
            claim.record_announcement(addresses, now);
        }

        reporter.report(NameStatus { is_announced: claim.is_announced(), conflict: claim.conflict() });
        sleep(POLL_PERIOD).await;
    }
}

fn role(node: &Node) -> Role {
    let Some(member) = node.member() else { return Role::Outsider };
    if node.is_removed() {
        return Role::Outsider;
    }

    let status = member.engine.status();
    let reaches_lower_id = || status.membership.members().any(|id| id < node.id && node.book.is_reached(id));
    match status.leader {
        Some(leader) if leader == node.id => Role::Leader,
        None if !reaches_lower_id() => Role::StandIn,
        _ => Role::Follower,
    }
}

/// Returns those of this board's addresses that the shared name may point to. They are all IPv4, because HTTP
/// and FTP usually listen only there, and cameras try one address.
fn announceable_addresses(node: &Node, own: &[IpAddr]) -> Vec<IpAddr> {
    let listener = node.config.network.http.map(|http| http.ip()).filter(|ip| own.contains(ip));
    let is_served = |ip: &IpAddr| listener.is_none_or(|listener| listener == *ip);
    own.iter()
        .copied()
        .filter(|ip| ip.is_ipv4() && Some(*ip) != shared_address(node) && is_served(ip))
        .collect()
}

/// Sorts the answers to a check into other members and outside hosts. This board's addresses and the shared
/// one are ignored.
fn classify(node: &Node, answers: BTreeSet<IpAddr>, own: &[IpAddr]) -> CheckResult {
    let others = answers.into_iter().filter(|ip| !own.contains(ip) && Some(*ip) != shared_address(node));
    let (members, hosts): (Vec<IpAddr>, Vec<IpAddr>) = others.partition(|ip| node.book.has_candidate_at(*ip));
    CheckResult { other_member: !members.is_empty(), other_host: hosts.first().copied() }
}

/// Publishes the status of the shared name, and logs its changes. Dropping the reporter resets the status.
struct Reporter<'a> {
    node: &'a Node,
    label: &'a str,
}

impl Reporter<'_> {
    fn report(&self, status: NameStatus) {
        let before = self.node.settings.replace_name_status(status);
        let name = self.label;
        if let (None, Some(host)) = (before.conflict, status.conflict) {
            log::warn!(name, host:%; "another host has the shared name; choose another one");
        }
        match (before.is_announced, status.is_announced) {
            (false, true) => log::info!(name; "announcing the shared name"),
            (true, false) => log::info!(name; "no longer announcing the shared name"),
            _ => {}
        }
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.report(NameStatus::default());
    }
}
