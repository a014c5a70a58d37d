//! Certificates for https.
//!
//! - The cluster has one authority for https, in open clusters too. The first node that needs it creates it, and
//!   only `ca rotate --https` replaces it, because people's phones and computers trust it by then.
//! - Each node creates its own certificate in memory, with a new key, for its names and its addresses in private
//!   networks. When these change, or after a month, it creates another. Nothing is written for that.
//! - The certificate always has the shared name, and the shared address if that is private. So https works as
//!   soon as they move to this node.
//! - A handshake that begins after this node has applied a rotation uses the new authority.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use if_addrs::get_if_addrs;
use proto::v1::Reason;
use replica::{
    Operation, WallTime,
    state::{self, AccessChange, AuthorityRecord},
};
use rustls::ServerConfig;
use tokio::{sync::Mutex, time::Instant};
use trust::{UnixSecs, WebAuthority, is_private_address};

use crate::{
    Error, Node, clock,
    data::objects,
    engine::requests::{read_barrier, read_state},
    error::not_executed,
};

/// Interval between checks of the node's names, addresses and time, while https is in use.
const CHECK_PERIOD: Duration = Duration::from_secs(60);
/// A certificate signed this long before or after now is replaced. The clock may also have jumped.
const RENEW_AFTER_S: u64 = 30 * 86_400;
/// The earliest plausible time: 2026-12-20, when this code was written. A clock that reads earlier is wrong.
const EARLIEST_S: u64 = 1_797_724_800;
/// Maximum number of addresses in one certificate; a board with many bridges can have any number.
const ADDRESSES_MAX: usize = 64;
/// The domains in which the certificate has the names of a node.
pub const DOMAINS: [&str; 3] = ["local", "lan", "home.arpa"];

/// The authority for https in this node's state, which may be stale. Creates one if the cluster has none yet.
pub async fn authority(node: &Arc<Node>) -> Result<WebAuthority, Error> {
    if stored_authority(node).await?.is_none() {
        create(node).await?;
    }
    let record = stored_authority(node).await?.ok_or_else(not_known_yet)?;
    WebAuthority::from_der(&record.cert, &record.key).map_err(unusable)
}

/// Returns the secret for the ids of multipart uploads. It derives from the first authority, which is created
/// if necessary.
pub async fn upload_secret(node: &Arc<Node>) -> Result<[u8; 32], Error> {
    authority(node).await?;
    read_state(node, state::upload_secret).await?.ok_or_else(not_known_yet)
}

/// Creates a new authority, and returns the change that puts it in place of the one with the root `old_root`.
pub async fn replacement(node: &Arc<Node>, old_root: &[u8]) -> Result<AccessChange, Error> {
    let new =
        WebAuthority::make(node.config.cluster_name.as_str(), time(node).await?).map_err(creation_failed)?;
    Ok(AccessChange::ReplaceAuthority { old: trust::hash_of(old_root), new: record_of(&new) })
}

pub(crate) fn record_of(authority: &WebAuthority) -> AuthorityRecord {
    AuthorityRecord {
        hash: authority.hash(),
        cert: authority.chain_der().to_vec(),
        key: authority.key_der().to_vec(),
    }
}

/// Creates the cluster's authority, unless another node does so first. On success, this node's state has one.
async fn create(node: &Arc<Node>) -> Result<(), Error> {
    read_barrier(node).await?;
    if stored_authority(node).await?.is_some() {
        return Ok(());
    }

    let new =
        WebAuthority::make(node.config.cluster_name.as_str(), time(node).await?).map_err(creation_failed)?;
    let change = Operation::Access(AccessChange::Authority(record_of(&new)));
    // If two nodes create one at the same time, the first in the log wins.
    objects::write(node, change, None).await?;
    read_barrier(node).await?;
    Ok(())
}

fn not_known_yet() -> Error {
    not_executed(Reason::Busy, "the authority is not known here yet; try again")
}

fn creation_failed(error: trust::Error) -> Error {
    not_executed(Reason::Stopping, error.to_string())
}

fn unusable(error: trust::Error) -> Error {
    not_executed(Reason::Unreadable, error.to_string())
}

async fn stored_authority(node: &Arc<Node>) -> Result<Option<AuthorityRecord>, Error> {
    read_state(node, state::http_authority).await
}

/// The certificate that this node presents, with its TLS configuration.
#[derive(Default)]
pub struct HttpsCertificate {
    served: Mutex<Option<ServedCertificate>>,
}

/// A certificate, with the inputs that decide when it must be replaced.
struct ServedCertificate {
    config: Arc<ServerConfig>,
    /// The hash of the authority that signed it.
    authority: [u8; 32],
    subjects: Subjects,
    shared: config::FailoverConfig,
    signed_at: UnixSecs,
    checked_at: Instant,
}

/// The names and addresses that a certificate is valid for.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Subjects {
    names: BTreeSet<String>,
    addresses: BTreeSet<IpAddr>,
}

impl HttpsCertificate {
    /// Returns the TLS configuration for the next handshake. First creates a certificate if there is none, if
    /// the authority or the subjects have changed, or if renewal is due.
    pub async fn config(&self, node: &Arc<Node>) -> Result<Arc<ServerConfig>, Error> {
        // Drop a certificate from a replaced authority. If the state is unreadable, the certificate stays:
        // the page can then still say what is wrong.
        let current = stored_authority(node).await.ok().flatten().map(|record| record.hash);
        let mut served = self.served.lock().await;
        served.take_if(|served| current.is_some_and(|current| current != served.authority));

        let shared = node.settings.shared();
        if let Some(served) = &*served
            && served.shared == shared
            && served.checked_at.elapsed() < CHECK_PERIOD
        {
            return Ok(served.config.clone());
        }

        let subjects = Subjects::of(node);
        let now = time(node).await?;
        if let Some(served) = &mut *served
            && served.subjects == subjects
            && served.signed_at.0.abs_diff(now.0) < RENEW_AFTER_S
        {
            served.checked_at = Instant::now();
            served.shared = shared;
            return Ok(served.config.clone());
        }

        let authority = authority(node).await?;
        let names: Vec<String> = subjects.names.iter().cloned().collect();
        let addresses: Vec<IpAddr> = subjects.addresses.iter().copied().collect();
        let config = authority
            .server_config(node.config.node_name.as_str(), &names, &addresses, now)
            .map_err(unusable)?;
        log::info!(
            names = subjects.names.len(), addresses = subjects.addresses.len();
            "made a certificate for https"
        );

        *served = Some(ServedCertificate {
            config: config.clone(),
            authority: authority.hash(),
            subjects,
            shared,
            signed_at: now,
            checked_at: Instant::now(),
        });
        Ok(config)
    }
}

impl Subjects {
    /// The names and addresses by which the local network may reach this node.
    fn of(node: &Node) -> Subjects {
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let addresses = get_if_addrs().unwrap_or_default();
        // No interface lists an address such as 127.0.0.2, yet a node can listen on it.
        let listener = node.config.network.http.map(|http| http.ip());
        let addresses = addresses.iter().map(|interface| interface.ip()).chain(listener);
        // Public addresses may change every day, and the authority does not sign for them.
        let addresses: BTreeSet<IpAddr> = addresses.filter(|address| is_private_address(*address)).collect();

        let shared = node.settings.shared();
        let shared_address = shared.address.map(IpAddr::V4).filter(|address| is_private_address(*address));
        Subjects {
            names: names(node.config.node_name.as_str(), &host, shared.name.as_deref()),
            addresses: shared_address.into_iter().chain(addresses).take(ADDRESSES_MAX).collect(),
        }
    }
}

/// Returns the DNS names for the certificate. They include the host's name, because mDNS answers for that
/// name whatever the node is called.
fn names(node: &str, host: &str, shared: Option<&str>) -> BTreeSet<String> {
    let node = node.to_ascii_lowercase();
    let host = host.trim().to_ascii_lowercase();
    let short = host.split('.').next().unwrap_or_default();
    let in_domains = |name: &str| DOMAINS.map(|domain| format!("{name}.{domain}"));

    let mut names = BTreeSet::from(["localhost".to_owned(), host.clone()]);
    names.extend(in_domains(&node));
    names.extend(in_domains(short));
    names.extend(shared.into_iter().flat_map(in_domains));
    names
}

/// The time used to sign certificates and to expire browser sessions.
pub async fn time(node: &Arc<Node>) -> Result<UnixSecs, Error> {
    let cluster_s = read_state(node, state::cluster_time).await?;
    Ok(best_guess(clock::now(), cluster_s))
}

/// Estimates the time of day. A board without a battery boots in the past, so until its clock is
/// synchronized, the latest time it knows of is the best estimate.
fn best_guess(clock: WallTime, cluster_s: u64) -> UnixSecs {
    let clock_s = clock.ms / 1_000;
    UnixSecs(if clock.is_certain { clock_s } else { clock_s.max(cluster_s).max(EARLIEST_S) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_known_by_its_own_name_and_by_its_hosts() {
        let names = names("Garden", "pi1.fritz.box", None);
        for name in ["garden.local", "garden.lan", "garden.home.arpa", "pi1.local", "localhost"] {
            assert!(names.contains(name), "{name}: {names:?}");
        }
    }

    #[test]
    fn shared_name_is_in_every_domain() {
        let names = names("pi1", "pi1", Some("cams"));
        assert!(["cams.local", "cams.lan", "cams.home.arpa"].iter().all(|name| names.contains(*name)));
    }

    #[test]
    fn a_board_that_booted_in_1970_signs_by_the_newest_time_that_it_knows() {
        let clock = |s: u64, is_certain| WallTime { ms: s * 1_000, is_certain };
        assert_eq!(best_guess(clock(12, false), 0), UnixSecs(EARLIEST_S));
        assert_eq!(best_guess(clock(12, false), EARLIEST_S + 7), UnixSecs(EARLIEST_S + 7));
        assert_eq!(best_guess(clock(EARLIEST_S + 9, false), EARLIEST_S + 7), UnixSecs(EARLIEST_S + 9));
        assert_eq!(best_guess(clock(EARLIEST_S + 9, true), 2 * EARLIEST_S), UnixSecs(EARLIEST_S + 9));
    }
}
