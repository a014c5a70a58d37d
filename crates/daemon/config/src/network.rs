//! Where a node listens and announces itself.
//!
//! - Beyond loopback it listens only as a member of a closed cluster, or if `security.insecure` is set.
//! - It is an error to configure an open cluster with other machines without that setting; otherwise the node
//!   would start and no other could reach it.
//! - A node that listens on loopback only announces itself only there.

use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use discovery::Scope;

use super::error::Source;
use super::failover::{self, FailoverConfig, TurnedOff, turned_off};
use super::formation::{Formation, is_loopback};
use super::options::{
    EXPECT, FTP, FTP_PASSIVE_PORTS, HTTP, HTTPS_CERTIFICATE, HTTPS_KEY, INSECURE, INTERFACES, MDNS, METRICS,
    PEERS, ports,
};
use super::settings::Settings;

/// The listeners of a node, and the scope of its mDNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// Where the gRPC port listens unless the node is a member of a closed cluster.
    pub listen: Listen,
    /// The interfaces on which mDNS works unless the node is a member of a closed cluster. `None`: mDNS is
    /// off, as it always is with [`Formation::Peers`].
    pub mdns: Option<Scope>,
    /// Replaces `listen` for a member of a closed cluster.
    pub listen_when_closed: Listen,
    /// Replaces `mdns` for a member of a closed cluster. It does not depend on the formation.
    pub mdns_when_closed: Option<Scope>,
    /// The address for metrics and health checks; `None` if they are off.
    pub metrics: Option<SocketAddr>,
    /// The address for HTTP and S3; `None` if they are off.
    pub http: Option<SocketAddr>,
    /// The owner's own certificate for https.
    pub https_files: Option<HttpsFiles>,
    /// The address for FTP, if this board sets one.
    pub ftp: Option<SocketAddr>,
    /// The ports for passive FTP data connections.
    pub ftp_passive_ports: RangeInclusive<u16>,
    /// The shared name and address. Like `ftp`, these are the board's own values; a running node adds those
    /// of its cluster.
    pub shared: FailoverConfig,
    pub turned_off: TurnedOff,
}

/// The PEM files of a certificate and its private key. Both may be the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpsFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The addresses on which a node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listen {
    /// 127.0.0.1 and ::1.
    Loopback,
    /// 0.0.0.0 and ::.
    Any,
}

/// Reads the network settings, and checks that they fit the formation. `None`, as the result or as
/// `formation`, means that an error was recorded.
pub fn network(settings: &mut Settings, formation: Option<&Formation>) -> Option<Network> {
    let interface_names = settings.list(&INTERFACES)?.to_vec();
    let formation = formation?;
    let scope = Scope::from_names(interface_names);
    let loopback_only = scope == Scope::Loopback;
    let are_all_peers_local =
        scope == Scope::Lan && matches!(formation, Formation::Peers(peers) if peers.iter().all(is_loopback));
    let remote_setting = setting_that_needs_other_machines(settings, formation, &scope);

    if loopback_only && let Some((source, problem)) = remote_setting {
        let advice = format!(
            "{} = lo ({}) keeps this node to itself: name peers on 127.0.0.1, or take lo out",
            INTERFACES.path,
            settings.source(&INTERFACES)
        );
        settings.add_error(source, problem, advice);
        return None;
    }

    let listen = match (settings.switch(&INSECURE)?, remote_setting) {
        (false, Some((source, problem))) => {
            let advice = "nodes that find each other without a token form an open cluster, and that listens \
                          on loopback only. Either take it out and use \
                          `sudo rusty-kv cluster create` on one board and `sudo rusty-kv cluster join` on the \
                          others; or --interface lo, to stay on this \
                          machine; or --insecure (security.insecure = true), on a network where everybody \
                          may read and change the data";
            settings.add_error(source, problem, advice);
            return None;
        }
        (false, None) => Listen::Loopback,
        (true, _) if loopback_only || are_all_peers_local => Listen::Loopback,
        (true, _) => Listen::Any,
    };

    let mdns_enabled = settings.switch(&MDNS)? && !matches!(formation, Formation::Peers(_));
    let mdns = mdns_enabled.then(|| if listen == Listen::Loopback { Scope::Loopback } else { scope.clone() });
    let listen_when_closed = if loopback_only { Listen::Loopback } else { Listen::Any };
    let mdns_when_closed = settings.switch(&MDNS)?.then_some(scope);

    let metrics = settings.text(&METRICS)?.parse().ok();
    let http = settings.text(&HTTP)?.parse().ok();
    let ftp = settings.text(&FTP)?.parse().ok();
    let ftp_passive_ports = ports(settings.text(&FTP_PASSIVE_PORTS)?).expect("allowed ports are ports");

    Some(Network {
        listen,
        mdns,
        listen_when_closed,
        mdns_when_closed,
        metrics,
        http,
        https_files: https_files(settings)?,
        ftp,
        ftp_passive_ports,
        shared: failover::read(settings, formation)?,
        turned_off: turned_off(settings),
    })
}

/// Returns the paths of the owner's certificate and key: `Some(None)` if none is configured, and `None` after
/// a recorded error. The files are not read here, because a bad one must not keep the node from starting.
fn https_files(settings: &mut Settings) -> Option<Option<HttpsFiles>> {
    let (certificate, key) = match (settings.text(&HTTPS_CERTIFICATE)?, settings.text(&HTTPS_KEY)?) {
        ("", "") => return Some(None),
        ("", _) => {
            let problem = format!("{} is set without a certificate", HTTPS_KEY.path);
            settings.add_error(
                settings.source(&HTTPS_KEY),
                problem,
                format!("set {} too", HTTPS_CERTIFICATE.path),
            );
            return None;
        }
        (both, "") => (both, both),
        files => files,
    };
    Some(Some(HttpsFiles { certificate: certificate.into(), key: key.into() }))
}

/// Finds a setting that makes sense only if other machines reach this node. Returns its source, and its
/// description for an error message.
fn setting_that_needs_other_machines(
    settings: &Settings,
    formation: &Formation,
    scope: &Scope,
) -> Option<(Source, String)> {
    if let Formation::Peers(peers) = formation
        && let Some(peer) = peers.iter().find(|peer| !is_loopback(peer))
    {
        return Some((settings.source(&PEERS), format!("{} names {peer}, another machine", PEERS.path)));
    }

    match (scope, formation) {
        (Scope::Lan, Formation::Expect(nodes)) if nodes.get() > 1 => Some((
            settings.source(&EXPECT),
            format!("{} = {nodes} looks for nodes on other machines", EXPECT.path),
        )),
        _ => None,
    }
}
