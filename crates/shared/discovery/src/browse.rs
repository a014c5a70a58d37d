//! Watches for nodes that appear, change or leave.
//!
//! A *browse* is a standing query for our service type. The mDNS daemon sends its results over a channel.
//!
//! Invariants:
//! - An event is reported when something changed. Repeated announcements of the same record and addresses are
//!   silent.
//! - This node itself is reported only on request.
//! - The table of known nodes is bounded. Nodes beyond the bound are dropped, which is logged once.
//! - A browse whose channel closed (the reader slept through 1,000 events) is opened again, with growing
//!   pauses. The nodes present are then compared with those already reported. A departure in between may go
//!   unreported, which is acceptable because a sighting is only a hint.
//! - The query is repeated every minute. The daemon alone would repeat it ever more rarely, down to once an
//!   hour. After a switch was off, two boards can miss each other's only announcement: one is not listening
//!   yet, and its query a moment later arrives within the second in which the other may not repeat itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use mdns_sd::{Receiver, ServiceEvent};
use tokio::time::Instant;

use crate::announce::{SERVICE_TYPE, instance_name};
use crate::mdns_state::MdnsState;
use crate::record::parse_hex;
use crate::sighting::{Refusal, Sighting};

/// Most nodes known at a time. A LAN has a handful; the bound is against floods.
const KNOWN_LIMIT: usize = 256;
/// Most refusals that are logged in one run: a faulty or hostile sender can cause a hundred of them a second.
const REFUSALS_LOGGED_MAX: usize = 64;
/// Pauses before a closed browse is opened again. They double up to the longest.
const REOPEN_PAUSE_MIN: Duration = Duration::from_millis(100);
const REOPEN_PAUSE_MAX: Duration = Duration::from_secs(10);
/// How often the query is repeated, to find nodes whose announcements were missed.
const QUERY_INTERVAL: Duration = Duration::from_secs(60);

/// A change among the nodes in sight.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A node is new, or its record or addresses changed.
    Seen(Sighting),
    /// The node with this id said goodbye, or was not heard from within its time to live (2 minutes), or the
    /// interface on which it was heard went down. It stays a member of its cluster.
    Gone(u64),
}

/// A stream of changes among the nodes that a [`Discovery`](crate::Discovery) sees.
pub struct Browser {
    mdns: Arc<MdnsState>,
    /// The daemon's events; `None` while the browse is closed.
    channel: Option<Receiver<ServiceEvent>>,
    /// The channel of the repeated query. It is read once `channel` has been emptied and closed, so that no
    /// departure is lost between the two.
    next_channel: Option<Receiver<ServiceEvent>>,
    requery_at: Instant,
    /// The earliest time at which a closed browse may be opened again.
    reopen_at: Instant,
    reopen_pause: Duration,
    known: KnownNodes,
    includes_own_id: bool,
}

impl Browser {
    pub(crate) fn new(mdns: Arc<MdnsState>) -> Browser {
        let mut browser = Browser {
            mdns,
            channel: None,
            next_channel: None,
            requery_at: Instant::now(),
            reopen_at: Instant::now(),
            reopen_pause: REOPEN_PAUSE_MIN,
            known: KnownNodes::default(),
            includes_own_id: false,
        };

        // The query is sent before the first `next`, so that a node that browses and then announces misses no
        // answer.
        let _retried_by_next = browser.open();
        browser
    }

    /// Also reports every announcement of this node's id, repeated or not. It may come from a copy of this
    /// node.
    pub fn including_own_id(mut self) -> Browser {
        self.includes_own_id = true;
        self
    }

    /// Waits for the next change. Returns `None` once the daemon has stopped. Cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        loop {
            let Some(channel) = &self.channel else {
                // A point in time, not a duration: a caller that cancels often would restart a duration
                // each time.
                tokio::time::sleep_until(self.reopen_at).await;
                self.open()?;
                continue;
            };

            let received = tokio::select! {
                biased;
                received = channel.recv_async() => received,
                () = tokio::time::sleep_until(self.requery_at) => {
                    self.next_channel = self.query().ok();
                    continue;
                }
            };

            match received {
                Ok(event) => {
                    if let Some(event) = self.handle(event) {
                        return Some(event);
                    }
                }
                Err(_closed) => self.channel = self.next_channel.take(),
            }
        }
    }

    /// Tries to open the browse, and schedules the next attempt. Returns `None` only if the daemon has
    /// stopped.
    fn open(&mut self) -> Option<()> {
        match self.query() {
            Ok(channel) => self.channel = Some(channel),
            Err(mdns_sd::Error::DaemonShutdown) => return None,
            Err(why) => log::warn!(why:%; "mDNS browse did not open; trying again"),
        }

        self.reopen_at = Instant::now() + self.reopen_pause;
        self.reopen_pause = (self.reopen_pause * 2).min(REOPEN_PAUSE_MAX);
        Some(())
    }

    /// Queries the network, and makes the daemon replay its cache. This closes the previous channel.
    fn query(&mut self) -> mdns_sd::Result<Receiver<ServiceEvent>> {
        self.requery_at = Instant::now() + QUERY_INTERVAL;
        self.mdns.daemon.browse(SERVICE_TYPE)
    }

    /// Translates an event of the daemon. Returns `None` if there is nothing to report.
    fn handle(&mut self, event: ServiceEvent) -> Option<Event> {
        match event {
            // The daemon also reports a repeated announcement whose TXT record has yet to arrive.
            ServiceEvent::ServiceResolved(service) if service.txt_properties.is_empty() => None,
            ServiceEvent::ServiceResolved(service) => {
                self.reopen_pause = REOPEN_PAUSE_MIN;
                let instance = instance_of(&service.fullname);
                let parsed = Sighting::read(&self.mdns.scope, instance, &service);
                if self.mdns.own_id().is_some_and(|own| instance == instance_name(own)) {
                    return if self.includes_own_id { parsed.ok().map(Event::Seen) } else { None };
                }
                self.known.record_announcement(instance, parsed)
            }
            ServiceEvent::ServiceRemoved(_, fullname) => self.known.record_departure(instance_of(&fullname)),
            _ => None,
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ended_already_or_busy = self.mdns.daemon.stop_browse(SERVICE_TYPE);
        self.mdns.browsing.store(false, Ordering::SeqCst);
    }
}

/// Strips the service type from a full service name, leaving the instance name.
fn instance_of(fullname: &str) -> &str {
    fullname.strip_suffix(SERVICE_TYPE).and_then(|name| name.strip_suffix('.')).unwrap_or(fullname)
}

/// The last announcement under each instance name, kept so that only changes are reported.
#[derive(Default)]
struct KnownNodes {
    nodes: BTreeMap<String, Result<Sighting, Refusal>>,
    logged_full: bool,
    refusals_logged: usize,
}

impl KnownNodes {
    /// Stores an announcement, and returns the change to report, if any. A node that was in sight is reported
    /// as gone if its new announcement is refused.
    fn record_announcement(&mut self, instance: &str, parsed: Result<Sighting, Refusal>) -> Option<Event> {
        let previous = self.nodes.get(instance);
        if previous == Some(&parsed) {
            return None;
        }
        if previous.is_none() && self.nodes.len() == KNOWN_LIMIT {
            if !self.logged_full {
                self.logged_full = true;
                log::warn!(limit = KNOWN_LIMIT; "more nodes announce themselves than are kept; the rest is \
                                                 ignored");
            }
            return None;
        }

        let previous = self.nodes.insert(instance.to_string(), parsed.clone());
        match parsed {
            Ok(sighting) => Some(Event::Seen(sighting)),
            Err(why) => {
                if self.refusals_logged < REFUSALS_LOGGED_MAX {
                    self.refusals_logged += 1;
                    log::warn!(instance:% = instance.escape_debug(), why:%; "announcement refused");
                }
                previous.and_then(Result::ok).map(|sighting| Event::Gone(sighting.record.node_id))
            }
        }
    }

    /// Forgets an instance. Returns `Gone` if its node was in sight.
    fn record_departure(&mut self, instance: &str) -> Option<Event> {
        let parsed = self.nodes.remove(instance)?;
        let node_id = parse_hex(instance, 16)? as u64;
        parsed.is_ok().then_some(Event::Gone(node_id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Record, State};
    use crate::{Discovery, Scope};
    use tokio::time::timeout;

    fn sighting(node_id: u64, state: State) -> Sighting {
        let record = Record {
            protocol_version: 1,
            cluster_name: "garden".parse().unwrap(),
            cluster_id: None,
            node_id,
            node_name: "pi2".parse().unwrap(),
            state,
            board_hint: None,
        };
        Sighting { record, addresses: vec!["192.168.1.7:50051".parse().unwrap()] }
    }

    #[test]
    fn only_changes_are_reported() {
        let mut known = KnownNodes::default();
        let (blank, formed) = (sighting(7, State::Blank), sighting(7, State::Formed));
        let name = instance_name(7);

        assert_eq!(known.record_announcement(&name, Ok(blank.clone())), Some(Event::Seen(blank.clone())));
        assert_eq!(known.record_announcement(&name, Ok(blank)), None);
        assert_eq!(known.record_announcement(&name, Ok(formed.clone())), Some(Event::Seen(formed.clone())));
        assert_eq!(known.record_announcement(&name, Err(Refusal::Unreachable)), Some(Event::Gone(7)));
        assert_eq!(known.record_announcement(&name, Err(Refusal::Unreachable)), None);
        assert_eq!(known.record_departure(&name), None, "it was reported as gone");
        assert_eq!(known.record_announcement(&name, Ok(formed.clone())), Some(Event::Seen(formed)));
        assert_eq!(known.record_departure(&name), Some(Event::Gone(7)));
        assert_eq!(known.record_departure(&name), None);
    }

    #[test]
    fn known_nodes_are_bounded() {
        let mut known = KnownNodes::default();
        let seen = (0..10_000)
            .filter(|id| {
                known.record_announcement(&instance_name(*id), Ok(sighting(*id, State::Blank))).is_some()
            })
            .count();
        assert_eq!(seen, KNOWN_LIMIT);

        assert!(
            known.record_announcement(&instance_name(0), Ok(sighting(0, State::Formed))).is_some(),
            "a known node's changes are still seen"
        );
        assert!(known.record_departure(&instance_name(0)).is_some());
        assert!(
            known.record_announcement(&instance_name(9_999), Ok(sighting(9_999, State::Blank))).is_some(),
            "a slot is free again"
        );
    }

    #[test]
    fn logged_refusals_are_bounded() {
        let mut known = KnownNodes::default();
        for lie in 0..10_000 {
            let name = instance_name(lie % 500);
            assert_eq!(
                known.record_announcement(
                    &name,
                    Err(if lie % 3 == 0 { Refusal::Unreachable } else { Refusal::Port })
                ),
                None
            );
            known.record_departure(&name);
        }
        assert_eq!(known.refusals_logged, REFUSALS_LOGGED_MAX);
    }

    const TIMEOUT: Duration = Duration::from_secs(20);

    /// Announces a node on loopback. Its id ends with this process's id, to keep concurrent runs apart.
    fn start_newcomer(id_prefix: u64) -> (Discovery, Record) {
        let discovery = Discovery::start(Scope::Loopback).unwrap();
        let record = sighting(id_prefix << 32 | u64::from(std::process::id()), State::Blank).record;
        discovery.announce(&record, "127.0.0.1:4711".parse().unwrap()).unwrap();
        (discovery, record)
    }

    /// The next event about `node_id`; other nodes may be running on this machine.
    async fn next_about(browser: &mut Browser, node_id: u64) -> Event {
        loop {
            match browser.next().await.expect("the engine runs") {
                Event::Seen(sighting) if sighting.record.node_id == node_id => return Event::Seen(sighting),
                Event::Gone(gone) if gone == node_id => return Event::Gone(gone),
                _ => {}
            }
        }
    }

    #[tokio::test]
    async fn a_closed_browse_opens_again_and_none_follows_the_end() {
        let discovery = Discovery::start(Scope::Loopback).unwrap();
        let mut browser = discovery.browse();
        discovery.mdns.daemon.stop_browse(SERVICE_TYPE).unwrap();
        let (_other, record) = start_newcomer(0x7e57);
        timeout(TIMEOUT, next_about(&mut browser, record.node_id)).await.expect("the newcomer is seen");

        discovery.shutdown().await;
        let end = async { while browser.next().await.is_some() {} };
        timeout(TIMEOUT, end).await.expect("the end is reported");
    }

    #[tokio::test]
    async fn asking_again_repeats_nothing_and_loses_nothing() {
        let discovery = Discovery::start(Scope::Loopback).unwrap();
        let mut browser = discovery.browse();
        let (other, record) = start_newcomer(0x7e58);
        timeout(TIMEOUT, next_about(&mut browser, record.node_id)).await.expect("the newcomer is seen");

        for _ in 0..3 {
            let now = Instant::now();
            browser.requery_at = now;
            loop {
                let repeated =
                    timeout(Duration::from_millis(500), next_about(&mut browser, record.node_id)).await;
                assert!(repeated.is_err(), "{repeated:?}");
                if browser.requery_at > now && browser.next_channel.is_none() {
                    break;
                }
                assert!(now.elapsed() < TIMEOUT, "it does not ask, or does not read the new answers");
            }
        }

        other.shutdown().await;
        let gone =
            timeout(TIMEOUT, next_about(&mut browser, record.node_id)).await.expect("its departure is seen");
        assert_eq!(gone, Event::Gone(record.node_id));
    }
}
