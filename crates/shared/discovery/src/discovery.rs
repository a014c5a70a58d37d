//! Runs an mDNS daemon (the background thread of `mdns_sd`) that announces one node and browses for others.
//!
//! Invariants:
//! - A daemon has at most one open browse. A second browse would silence the first.
//! - The scope is set before anything can be announced, because the daemon executes commands in order.
//! - Dropping a [`Discovery`] stops the daemon. `shutdown` also waits until it has sent the *goodbye*, the
//!   packet that withdraws the announcement.
//!
//! The daemon shares UDP port 5353 with other mDNS programs on the machine (SO_REUSEADDR and SO_REUSEPORT),
//! as avahi-daemon does. If avahi is configured with `disallow-other-stacks=yes`, `start` fails with
//! [`Error::Port`].

use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use mdns_sd::{IfKind, IfPredicate, MDNS_PORT, ServiceDaemon};
use rustix::net::{AddressFamily, SocketType, bind, socket, sockopt};

use crate::announce::service_info;
use crate::browse::Browser;
use crate::error::Error;
use crate::interfaces::Scope;
use crate::mdns_state::{MdnsState, OwnAnnouncement};
use crate::record::Record;

/// How long `shutdown` waits for the goodbye.
const GOODBYE_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before retrying a command that the daemon was too busy to accept.
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// A handle to a running mDNS daemon.
pub struct Discovery {
    pub(crate) mdns: Arc<MdnsState>,
}

impl Discovery {
    /// Starts the daemon. Interfaces of the scope that are not up yet are used as soon as they come up.
    pub fn start(scope: Scope) -> Result<Discovery, Error> {
        Discovery::start_without(scope, None)
    }

    /// Like `start`, but never treats `shared_address` as this machine's own, because that address moves
    /// between boards.
    pub fn start_without(scope: Scope, shared_address: Option<IpAddr>) -> Result<Discovery, Error> {
        let discovery = Discovery::open(scope, shared_address)?;
        log::info!(interfaces = discovery.mdns.scope.interfaces().as_str(); "mDNS started");
        Ok(discovery)
    }

    /// Like `start_without`, but does not log the start.
    pub(crate) fn open(scope: Scope, shared_address: Option<IpAddr>) -> Result<Discovery, Error> {
        probe_port().map_err(|errno| Error::Port { interfaces: scope.interfaces(), source: errno.into() })?;
        let daemon = ServiceDaemon::new().map_err(|why| engine_error(&scope, why))?;

        let predicate_scope = scope.clone();
        let is_admitted = IfPredicate::new(move |interface| {
            Some(interface.ip()) != shared_address && predicate_scope.admits(&interface.name, interface.ip())
        });
        daemon
            .disable_interface(IfKind::All)
            .and_then(|()| daemon.enable_interface(IfKind::Predicate(is_admitted)))
            .map_err(|why| engine_error(&scope, why))?;

        let mdns = MdnsState { daemon, scope, browsing: AtomicBool::new(false), announced: Mutex::new(None) };
        Ok(Discovery { mdns: Arc::new(mdns) })
    }

    /// Announces this node, whose listener is bound to `listen`. `0.0.0.0` claims every IPv4 address of the
    /// scope, `[::]` every address. From now on browsing skips `record.node_id`.
    ///
    /// To both browse and announce, browse first. A daemon drops announcements of a service that it has not
    /// asked for yet. If a query arrives within a second of an announcement, only the next announcement
    /// answers it, 1.1 s after the first (RFC 6762, section 6).
    pub fn announce(&self, record: &Record, listen: SocketAddr) -> Result<(), Error> {
        assert_ne!(listen.port(), 0, "a node announces the port it is bound to");
        *self.mdns.announced.lock().unwrap() = Some(OwnAnnouncement { node_id: record.node_id, listen });
        self.register(record, listen)
    }

    /// Announces a changed record, which other nodes see at once. Panics unless `announce` was called for the
    /// same node.
    pub fn update(&self, record: &Record) -> Result<(), Error> {
        let listen = match &*self.mdns.announced.lock().unwrap() {
            Some(announced) if announced.node_id == record.node_id => announced.listen,
            _ => panic!("update of a node that is not announced"),
        };
        self.register(record, listen)
    }

    /// Starts watching for other nodes. Panics if the previous `Browser` has not been dropped.
    pub fn browse(&self) -> Browser {
        let was_browsing = self.mdns.browsing.swap(true, Ordering::SeqCst);
        assert!(!was_browsing, "a second browse would silence the first");
        Browser::new(self.mdns.clone())
    }

    /// Sends a goodbye and stops the daemon, waiting at most a second. Peers report the node as gone, but it
    /// stays a member of its cluster.
    pub async fn shutdown(&self) {
        let goodbye = async {
            loop {
                match self.mdns.daemon.shutdown() {
                    Ok(done) => return drop(done.recv_async().await),
                    Err(mdns_sd::Error::Again) => tokio::time::sleep(BUSY_PAUSE).await,
                    Err(_) => return,
                }
            }
        };

        if tokio::time::timeout(GOODBYE_TIMEOUT, goodbye).await.is_err() {
            log::warn!("mDNS did not stop in time; peers may not have heard the goodbye");
        }
    }

    fn register(&self, record: &Record, listen: SocketAddr) -> Result<(), Error> {
        service_info(record, listen)
            .and_then(|info| self.mdns.daemon.register(info))
            .map_err(|why| engine_error(&self.mdns.scope, why))
    }
}

impl Drop for Discovery {
    fn drop(&mut self) {
        let _ended_already_or_busy = self.mdns.daemon.shutdown();
    }
}

/// Wraps an error of the daemon, adding the interfaces that were tried.
pub(crate) fn engine_error(scope: &Scope, why: mdns_sd::Error) -> Error {
    Error::Engine { interfaces: scope.interfaces(), reason: why.to_string() }
}

/// Checks that the mDNS port can be bound. The daemon binds it in its own thread, and does not report a
/// failure.
fn probe_port() -> rustix::io::Result<()> {
    let probe = socket(AddressFamily::INET, SocketType::DGRAM, None)?;
    sockopt::set_socket_reuseaddr(&probe, true)?;
    sockopt::set_socket_reuseport(&probe, true)?;
    bind(&probe, &SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, MDNS_PORT))
}
