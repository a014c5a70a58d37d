//! The damaged node's side of a state repair: before the node starts, it fetches the state from the leader
//! and installs it. The parent module describes the protocol.

use std::{fs, time::Duration};

use config::{Config, Formation};
use proto::v1 as wire;
use raft::LogId;
use storage::{DataDir, LogImage, LogStore as _, SegmentLog, SpaceMonitor, SpaceReport, StateGenerations};
use tokio::time::{Instant, sleep};

use super::{
    install::{StateOffer, batch},
    repairs,
    request::{Requester, request_state},
};
use crate::{
    access::security::tls::Tls,
    monitoring::{
        events,
        systemd::{Phase, with_extended_timeout, with_extended_timeout_while_receiving},
    },
    net::traffic::{Incoming, Traffic},
    peers::address_book::{Address, AddressBook, AddressCache, Origin},
    repair::snapshots::{ReceiveError, Shortage, SnapshotReceiver, SpaceWait},
    tasks::run_blocking,
};

/// Pause between rounds of requests. It is long enough for the service manager to learn what the node waits for,
/// see [`with_extended_timeout`].
const PAUSE: Duration = Duration::from_secs(5);
/// How long to search by mDNS during each pause.
const DISCOVERY_TIME: Duration = Duration::from_secs(2);
/// How long the node asks for a new state before it falls back on its damaged one.
///
/// If that state opens, the node starts with it: its vote may be what the others lack for a majority.
/// Otherwise it tries to open the state again: perhaps the disks of all boards had failed briefly, and no
/// leader can be elected while all of them wait for one.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A transfer fails if nothing of it arrives for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause before a repair on a disk that has needed many. It limits wear if the fault is elsewhere.
const WORN_PAUSE: Duration = Duration::from_secs(3_600);
/// Pause after a state that did not fit, unless enough space becomes free earlier. The cluster may hold less data by
/// then.
const FULL_PAUSE_MAX: Duration = Duration::from_secs(3_600);
const SPACE_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// A member whose log is sound and whose state is damaged. Its data directory is locked, and its state not
/// open.
pub struct DamagedMember {
    pub dir: DataDir,
    pub log: SegmentLog,
    pub image: LogImage,
    /// The last entry that is known to have been committed and durable here.
    pub reached: LogId,
    pub generations: std::sync::Arc<dyn StateGenerations>,
    /// A description of the damage, for the journal.
    pub detail: String,
    /// Whether the node can start with this state. It then runs until it reads a damaged part.
    pub opens: bool,
}

/// How `DamagedMember::recover` has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairOutcome {
    /// Another state is installed.
    Replaced,
    /// No node could supply the state, the copy did not fit, or the disk has needed too many repairs. The
    /// node should start with the state that it has, if it can.
    NotNow,
}

/// Why an attempt failed.
enum AttemptError {
    /// No node offered its state.
    NoOffer(String),
    /// The transfer failed, and another may succeed.
    Transient(String),
    /// The copy does not fit on the disk.
    Full { needed_bytes: u64 },
    /// The copy did not fit beside the old state, which is deleted now.
    Discarded,
    /// This disk fails.
    Disk(String),
}

/// How this node reaches others without being a [`Node`](crate::Node) yet.
struct PeerAccess {
    tls: Tls,
    book: AddressBook,
    requester: Requester,
}

impl DamagedMember {
    /// Tries to replace the damaged state with the leader's. Returns when the state is replaced, or when it
    /// is time to try the old one again.
    pub async fn recover(mut self, config: &Config) -> Result<RepairOutcome, String> {
        log::error!(
            message_id = events::STATE_DAMAGED, reason = self.detail.as_str();
            "the database on this disk is damaged, and the log is sound: fetching a new copy of the state from the \
             leader; this node keeps its id"
        );
        let peer_access = self.peer_access(config)?;

        // Clear the notes on why the previous repair was put off, but carry over its wait for space.
        repairs::set_lacked_leader(self.dir.path(), false);
        let mut space_wait = repairs::space_wait(self.dir.path()).unwrap_or_default();
        repairs::set_space_wait(self.dir.path(), None);

        if repairs::are_too_many(self.dir.path()) {
            if self.opens {
                log::warn!(
                    "this disk damages the database again and again: replace it; starting without a repair"
                );
                return Ok(RepairOutcome::NotNow);
            }
            let waiting = "this disk damages the database again and again: replace it; waiting for an hour";
            log::warn!("{waiting}");
            with_extended_timeout(Phase::Waiting(waiting.into()), sleep(WORN_PAUSE)).await;
        }

        let started_at = Instant::now();
        let mut logged_reason = String::new();
        let mut was_offered = false;
        loop {
            let SpaceReport { free_bytes, low_mark_bytes, .. } = read_space(config).await?;
            let fetching =
                Phase::Waiting("the database is damaged: fetching the state from the leader".into());
            let received = Traffic::default();
            let attempt = self.attempt(&peer_access, config, &received);
            let attempt = with_extended_timeout_while_receiving(fetching, &received, attempt).await;
            was_offered |= !matches!(attempt, Err(AttemptError::NoOffer(_)));

            let reason = match attempt {
                Ok(mark) => {
                    log::info!(mark:% = mark, seconds = started_at.elapsed().as_secs(); "fetched a new copy of the state");
                    if let Some(repairs) = repairs::record(self.dir.path()) {
                        log::warn!(repairs; "this disk damages the database every few days; replace it");
                    }
                    return Ok(RepairOutcome::Replaced);
                }
                Err(AttemptError::Disk(reason)) => return Err(reason),
                Err(AttemptError::Discarded) => {
                    log::warn!("deleted the old database, because the leader's copy fits only in its place");
                    self.opens = false;
                    continue;
                }
                Err(AttemptError::Full { needed_bytes }) => {
                    log::warn!(
                        message_id = events::DISK_SHORT, free_bytes, low_mark_bytes, needed_bytes;
                        "the disk has no space for another copy of the damaged database; it is repaired when \
                         needed_bytes are free"
                    );
                    space_wait.record_failure(free_bytes, needed_bytes);
                    if !self.opens && wait_for_space(config, space_wait).await? {
                        continue;
                    }
                    repairs::set_space_wait(self.dir.path(), Some(space_wait));
                    return Ok(RepairOutcome::NotNow);
                }
                Err(AttemptError::NoOffer(reason) | AttemptError::Transient(reason)) => reason,
            };

            // The attempt may succeed later: fall back on the damaged state, or pause and ask again.
            if self.opens && started_at.elapsed() + PAUSE > TIMEOUT {
                log::warn!(reason = reason.as_str(); "no node can supply the state; starting with the damaged one");
                repairs::set_lacked_leader(self.dir.path(), !was_offered);
                return Ok(RepairOutcome::NotNow);
            }

            if reason != logged_reason {
                log::warn!(
                    reason = reason.as_str();
                    "the database is damaged, and no leader with a majority gives the state yet; waiting. \
                     Nothing is deleted. Start the other boards; if no majority is left, stop this node and run \
                     `sudo rusty-kv cluster recover --accept-loss`. See \"A damaged database\" in the manual"
                );
            }

            let waiting =
                format!("the database is damaged; waiting for a leader to send the state: {reason}");
            logged_reason = reason;
            with_extended_timeout(Phase::Waiting(waiting), peer_access.discover_peers(config, PAUSE)).await;
            if !self.opens && started_at.elapsed() > TIMEOUT {
                log::info!("no node can supply the state; trying to open the damaged one again");
                return Ok(RepairOutcome::NotNow);
            }
        }
    }

    /// Loads this node's TLS credentials, and the peers' addresses from the configuration and the cache.
    fn peer_access(&self, config: &Config) -> Result<PeerAccess, String> {
        let formation = &self.image.formation;
        let started = formation.started.as_ref().ok_or("a node outside any cluster has nobody to ask")?;

        let book = AddressBook::new(formation.node, config.network.shared.clone());
        if let Formation::Peers(peers) = &config.formation {
            for peer in peers {
                book.suggest(Address::from(peer), Origin::Fixed);
            }
        }
        AddressCache::load(self.dir.path(), &book);

        let tls = Tls::open(self.dir.path(), formation.node).map_err(|error| error.to_string())?;
        Ok(PeerAccess {
            tls,
            book,
            requester: Requester { cluster_id: started.cluster_id, node: formation.node },
        })
    }

    /// Asks all known nodes once, and fetches the state from the one that offers it. Returns the state's position.
    /// The bytes of its pages are added to `received`.
    async fn attempt(
        &self,
        peer_access: &PeerAccess,
        config: &Config,
        received: &Traffic,
    ) -> Result<LogId, AttemptError> {
        let mut reasons = Vec::new();
        for address in peer_access.book.due_for_probe(Duration::ZERO, |_| true) {
            match request_state(&peer_access.tls, &address, peer_access.requester, false).await {
                Ok((offer, parts)) => {
                    log::info!(from:% = offer.giver, mark:% = offer.mark; "receiving the state from the leader");
                    return self.receive(offer, parts, config, received).await;
                }
                Err(reason) => reasons.push(reason),
            }
        }

        Err(AttemptError::NoOffer(if reasons.is_empty() {
            "no other node is known".into()
        } else {
            reasons.join("; ")
        }))
    }

    /// Receives the offered state as a new generation, and activates it. Returns the state's position.
    async fn receive(
        &self,
        offer: StateOffer,
        mut parts: Incoming<wire::RenewStateResponse>,
        config: &Config,
        received: &Traffic,
    ) -> Result<LogId, AttemptError> {
        let generation = self.image.generation + 1;
        let batch = batch(&self.image, self.reached, offer, generation).map_err(AttemptError::Transient)?;
        let generations = self.generations.clone();
        let staged = on_disk(move || generations.stage(generation)).await?;
        let mut receiver = SnapshotReceiver::new(staged, config);

        let position = loop {
            let part = parts.next(STALL_TIMEOUT).await;
            let part = part
                .map_err(|_| AttemptError::Transient("the leader went silent".into()))?
                .map_err(|status| AttemptError::Transient(status.message().into()))?;
            let page = part
                .and_then(|part| part.page)
                .ok_or_else(|| AttemptError::Transient("the transfer ended early".into()))?;
            received.add(page.pairs.iter().map(|pair| (pair.key.len() + pair.value.len()) as u64).sum());

            match receiver.receive(page, offer.mark).await {
                Ok(None) => {}
                Ok(Some(position)) => break position,
                Err(ReceiveError::Wrong(why)) => return Err(AttemptError::Transient(why.into())),
                Err(ReceiveError::NoSpace(shortage)) => {
                    drop(receiver);
                    return Err(self.make_space(shortage).await?);
                }
                Err(ReceiveError::Disk(error)) => return Err(AttemptError::Disk(error.to_string())),
            }
        };
        assert_eq!(position.applied, offer.mark, "the last page sets the position");

        // From here on the new state is active. The next opening removes the damaged one.
        self.log.persist(&[batch]).map_err(|error| AttemptError::Disk(error.to_string()))?;
        Ok(offer.mark)
    }

    /// Removes a copy that did not fit, and the old state too if the next copy then fits. Returns `Discarded`
    /// in that case, and otherwise `Full`. `Err` is a failure of the disk.
    ///
    /// Discarding is safe because the leader has just proven that it can read all of its state, and that a
    /// majority does without this node.
    async fn make_space(&self, shortage: Shortage) -> Result<AttemptError, AttemptError> {
        let generations = self.generations.clone();
        let old = self.image.generation;
        let thumbnails = DataDir::thumbnails_path(self.dir.path());
        on_disk(move || {
            generations.remove(old + 1)?;
            let old_state_bytes = generations.size_bytes(old);
            if old_state_bytes < shortage.missing_bytes {
                // A running node gives up this cache on a full disk, too.
                let _ = fs::remove_dir_all(thumbnails);
                return Ok(AttemptError::Full { needed_bytes: shortage.needed_bytes(old_state_bytes) });
            }
            generations.discard(old)?;
            Ok(AttemptError::Discarded)
        })
        .await
    }
}

impl PeerAccess {
    /// Waits for `pause`, and records the addresses of this cluster's nodes that it finds by mDNS meanwhile.
    async fn discover_peers(&self, config: &Config, pause: Duration) {
        let network = &config.network;
        let scope = if self.tls.current().is_some() { &network.mdns_when_closed } else { &network.mdns };
        let deadline = Instant::now() + pause;

        if let Some(scope) = scope.clone()
            && let Ok(sightings) = discovery::find(scope, DISCOVERY_TIME, |_| false).await
        {
            let is_our_cluster = |cluster_id: Option<[u8; 16]>| cluster_id == Some(self.requester.cluster_id);
            for sighting in sightings.into_iter().filter(|seen| is_our_cluster(seen.record.cluster_id)) {
                for address in sighting.addresses {
                    self.book.suggest(Address::from(address), Origin::Heard);
                }
            }
        }

        tokio::time::sleep_until(deadline).await;
    }
}

/// Waits until `wait` allows another attempt, and returns true. Returns false if [`FULL_PAUSE_MAX`] passes
/// first.
async fn wait_for_space(config: &Config, wait: SpaceWait) -> Result<bool, String> {
    let started_at = Instant::now();
    let waiting = async {
        while started_at.elapsed() < FULL_PAUSE_MAX {
            sleep(SPACE_CHECK_PAUSE).await;
            if wait.is_over(read_space(config).await?.free_bytes, started_at.elapsed()) {
                return Ok(true);
            }
        }
        Ok(false)
    };

    let status = "the database is damaged, and the disk has no space for another copy; free some";
    with_extended_timeout(Phase::Waiting(status.into()), waiting).await
}

async fn read_space(config: &Config) -> Result<SpaceReport, String> {
    let monitor = SpaceMonitor::new(&config.data_dir, config.storage.low_mark_bytes);
    let space = run_blocking(move || monitor.read()).await;
    space.map_err(|error| error.to_string())
}

/// Runs `work` on a blocking thread, and treats its error as a failure of this disk.
async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T, AttemptError> {
    let result = run_blocking(work).await;
    result.map_err(|error| AttemptError::Disk(error.to_string()))
}
