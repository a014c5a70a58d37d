//! The damaged node's side: before it starts, it fetches the state from the leader and installs it.

use std::{fs, time::Duration};

use config::{Config, Formation};
use proto::v1 as wire;
use raft::LogId;
use storage::{DataDir, LogImage, LogStore as _, SegmentLog, SpaceMonitor, SpaceReport, StateHome};
use tokio::time::{Instant, sleep};

use super::{
    install::{Offer, batch},
    repairs,
    request::{Asker, ask},
};
use crate::{
    address_book::{Address, Book, Memory, Origin},
    events,
    net::traffic::Incoming,
    shared::tls::Tls,
    snapshots::{Shortage, SnapshotReceiver, SpaceWait, Untaken},
    supervision::{Phase, with_extended_timeout},
    tasks::run_blocking,
};

/// Pause between rounds of requests. It is long enough for the service manager to learn what the node waits for,
/// see [`with_extended_timeout`].
const PAUSE_MS: u64 = 5_000;
/// How long to search by mDNS during each pause.
const LOOK_MS: u64 = 2_000;
/// A node that can start with its damaged state does so after this time. Its vote may be what the others lack for
/// a majority. If the state could not be opened, the node tries that again: perhaps the disks of all boards had
/// failed briefly, and no leader can be elected while all of them wait for one.
const TIMEOUT_S: u64 = 60;
/// A transfer fails if nothing of it arrives for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause before a repair on a disk that has needed many. It limits wear if the fault is elsewhere.
const WORN_PAUSE_S: u64 = 3_600;
/// Pause after a state that did not fit, unless enough space becomes free earlier. The cluster may hold less data by
/// then.
const FULL_PAUSE_MAX: Duration = Duration::from_secs(3_600);
const SPACE_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// A member whose log is sound and whose state is damaged. Its data directory is locked, and its state not
/// open.
pub struct Damaged {
    pub dir: DataDir,
    pub log: SegmentLog,
    pub image: LogImage,
    /// The last entry that is known to have been committed and durable here.
    pub reached: LogId,
    pub home: std::sync::Arc<dyn StateHome>,
    /// What is damaged.
    pub detail: String,
    /// Whether the node can start with this state. It then runs until it reads a damaged part.
    pub opens: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recovered {
    /// Another state is installed.
    Replaced,
    /// No node could supply the state. The node should start with what it has, if it can.
    NotNow,
}

/// Why an attempt failed.
enum Obstacle {
    /// No node offered its state.
    NoOffer(String),
    /// The transfer failed, and another may succeed.
    Passing(String),
    /// The copy does not fit on the disk.
    Full { needed_bytes: u64 },
    /// The copy did not fit beside the old state, which is deleted now.
    Discarded,
    /// This disk fails.
    Disk(String),
}

/// How this node reaches others without being a [`Node`](crate::Node) yet.
struct Reach {
    tls: Tls,
    book: Book,
    asker: Asker,
}

impl Damaged {
    /// Returns when the state is replaced, or when it is time to try the old one again.
    pub async fn recover(mut self, config: &Config) -> Result<Recovered, String> {
        log::error!(
            message_id = events::STATE_DAMAGED, reason = self.detail.as_str();
            "the database on this disk is damaged, and the log is sound: fetching a new copy of the state from the \
             leader; this node keeps its id"
        );
        let reach = self.reach(config)?;
        repairs::set_lacked_leader(self.dir.path(), false);
        let mut space_wait = repairs::space_wait(self.dir.path()).unwrap_or_default();
        repairs::set_space_wait(self.dir.path(), None);
        if repairs::are_too_many(self.dir.path()) {
            if self.opens {
                log::warn!(
                    "this disk damages the database again and again: replace it; starting without a repair"
                );
                return Ok(Recovered::NotNow);
            }
            let waiting = "this disk damages the database again and again: replace it; waiting for an hour";
            log::warn!("{waiting}");
            with_extended_timeout(Phase::Waiting(waiting.into()), sleep(Duration::from_secs(WORN_PAUSE_S)))
                .await;
        }
        let begun = Instant::now();
        let (mut logged, mut was_offered) = (String::new(), false);
        let pause = Duration::from_millis(PAUSE_MS);
        loop {
            let SpaceReport { free_bytes, low_mark_bytes, .. } = read_space(config).await?;
            let fetching =
                Phase::Waiting("the database is damaged: fetching the state from the leader".into());
            let attempt = with_extended_timeout(fetching, self.attempt(&reach, config)).await;
            was_offered |= !matches!(attempt, Err(Obstacle::NoOffer(_)));
            let reason = match attempt {
                Ok(mark) => {
                    log::info!(mark:% = mark, seconds = begun.elapsed().as_secs(); "fetched a new copy of the state");
                    if let Some(repairs) = repairs::note(self.dir.path()) {
                        log::warn!(repairs; "this disk damages the database every few days; replace it");
                    }
                    return Ok(Recovered::Replaced);
                }
                Err(Obstacle::Disk(reason)) => return Err(reason),
                Err(Obstacle::Discarded) => {
                    log::warn!("deleted the old database, because the leader's copy fits only in its place");
                    self.opens = false;
                    continue;
                }
                Err(Obstacle::Full { needed_bytes }) => {
                    log::warn!(
                        message_id = events::DISK_SHORT, free_bytes, low_mark_bytes, needed_bytes;
                        "the disk has no space for another copy of the damaged database; it is repaired when \
                         needed_bytes are free"
                    );
                    space_wait.note_failure(free_bytes, needed_bytes);
                    if !self.opens && wait_for_space(config, space_wait).await? {
                        continue;
                    }
                    repairs::set_space_wait(self.dir.path(), Some(space_wait));
                    return Ok(Recovered::NotNow);
                }
                Err(Obstacle::NoOffer(reason) | Obstacle::Passing(reason)) => reason,
            };
            if self.opens && begun.elapsed() + pause > Duration::from_secs(TIMEOUT_S) {
                log::warn!(reason = reason.as_str(); "no node can supply the state; starting with the damaged one");
                repairs::set_lacked_leader(self.dir.path(), !was_offered);
                return Ok(Recovered::NotNow);
            }
            if reason != logged {
                log::warn!(
                    reason = reason.as_str();
                    "the database is damaged, and no leader with a majority gives the state yet; waiting. \
                     Nothing is deleted. Start the other boards; if all are damaged, see \"A damaged \
                     database\" in the manual"
                );
            }
            let waiting =
                format!("the database is damaged; waiting for a leader to send the state: {reason}");
            logged = reason;
            with_extended_timeout(Phase::Waiting(waiting), reach.look_around(config, pause)).await;
            if !self.opens && begun.elapsed() > Duration::from_secs(TIMEOUT_S) {
                log::info!("no node can supply the state; trying to open the damaged one again");
                return Ok(Recovered::NotNow);
            }
        }
    }

    fn reach(&self, config: &Config) -> Result<Reach, String> {
        let formation = &self.image.formation;
        let started = formation.started.as_ref().ok_or("a node outside any cluster has nobody to ask")?;
        let book = Book::new(formation.node, config.network.shared.clone());
        if let Formation::Peers(peers) = &config.formation {
            for peer in peers {
                book.suggest(Address::from(peer), Origin::Fixed);
            }
        }
        Memory::recall(self.dir.path(), &book);
        let tls = Tls::open(self.dir.path(), formation.node).map_err(|error| error.to_string())?;
        Ok(Reach { tls, book, asker: Asker { cluster_id: started.cluster_id, node: formation.node } })
    }

    /// Asks all known nodes once, and fetches the state from the one that offers it. Returns the state's position.
    async fn attempt(&self, reach: &Reach, config: &Config) -> Result<LogId, Obstacle> {
        let mut reasons = Vec::new();
        for address in reach.book.to_ask(Duration::ZERO, |_| true) {
            match ask(&reach.tls, &address, reach.asker, false).await {
                Ok((offer, parts)) => {
                    log::info!(from:% = offer.giver, mark:% = offer.mark; "receiving the state from the leader");
                    return self.take(offer, parts, config).await;
                }
                Err(reason) => reasons.push(reason),
            }
        }
        Err(Obstacle::NoOffer(match reasons.is_empty() {
            true => "no other node is known".into(),
            false => reasons.join("; "),
        }))
    }

    async fn take(
        &self,
        offer: Offer,
        mut parts: Incoming<wire::RenewStateResponse>,
        config: &Config,
    ) -> Result<LogId, Obstacle> {
        let generation = self.image.generation + 1;
        let batch = batch(&self.image, self.reached, offer, generation).map_err(Obstacle::Passing)?;
        let home = self.home.clone();
        let staged = on_disk(move || home.stage(generation)).await?;
        let mut arriving = SnapshotReceiver::new(staged, config);
        let position = loop {
            let part = parts.next(STALL_TIMEOUT).await;
            let part = part
                .map_err(|_| Obstacle::Passing("the leader went silent".into()))?
                .map_err(|status| Obstacle::Passing(status.message().into()))?;
            let page = part
                .and_then(|part| part.page)
                .ok_or_else(|| Obstacle::Passing("the transfer ended early".into()))?;
            match arriving.take(page, offer.mark).await {
                Ok(None) => {}
                Ok(Some(position)) => break position,
                Err(Untaken::Wrong(why)) => return Err(Obstacle::Passing(why.into())),
                Err(Untaken::NoSpace(shortage)) => {
                    drop(arriving);
                    return Err(self.make_space(shortage).await?);
                }
                Err(Untaken::Disk(error)) => return Err(Obstacle::Disk(error.to_string())),
            }
        };
        assert_eq!(position.applied, offer.mark, "the last page sets the position");
        // From here on the new state is active. The next opening removes the damaged one.
        self.log.persist(&[batch]).map_err(|error| Obstacle::Disk(error.to_string()))?;
        Ok(offer.mark)
    }

    /// Removes a copy that did not fit, and the old state too if the next copy then fits. The leader has just proven
    /// that it can read all of its state, and that a majority does without this node.
    async fn make_space(&self, shortage: Shortage) -> Result<Obstacle, Obstacle> {
        let (home, old) = (self.home.clone(), self.image.generation);
        let thumbnails = DataDir::thumbnails_path(self.dir.path());
        on_disk(move || {
            home.remove(old + 1)?;
            let old_state_bytes = home.size_bytes(old);
            if old_state_bytes < shortage.missing_bytes {
                // A running node gives up this cache on a full disk, too.
                let _ = fs::remove_dir_all(thumbnails);
                return Ok(Obstacle::Full { needed_bytes: shortage.needed_bytes(old_state_bytes) });
            }
            home.discard(old)?;
            Ok(Obstacle::Discarded)
        })
        .await
    }
}

impl Reach {
    /// Waits, and notes the addresses of nodes that announce themselves by mDNS meanwhile.
    async fn look_around(&self, config: &Config, pause: Duration) {
        let network = &config.network;
        let scope = if self.tls.current().is_some() { &network.mdns_when_closed } else { &network.mdns };
        let waited = Instant::now() + pause;
        if let Some(scope) = scope.clone()
            && let Ok(seen) = discovery::find(scope, Duration::from_millis(LOOK_MS), |_| false).await
        {
            let ours = |cluster_id: Option<[u8; 16]>| cluster_id == Some(self.asker.cluster_id);
            for sighting in seen.into_iter().filter(|seen| ours(seen.record.cluster_id)) {
                for address in sighting.addresses {
                    self.book.suggest(Address::from(address), Origin::Heard);
                }
            }
        }
        tokio::time::sleep_until(waited).await;
    }
}

/// Returns false if [`FULL_PAUSE_MAX`] has passed instead.
async fn wait_for_space(config: &Config, wait: SpaceWait) -> Result<bool, String> {
    let begun = Instant::now();
    let waiting = async {
        while begun.elapsed() < FULL_PAUSE_MAX {
            sleep(SPACE_CHECK_PAUSE).await;
            if wait.is_over(read_space(config).await?.free_bytes, begun.elapsed()) {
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

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, storage::Error> + Send + 'static,
) -> Result<T, Obstacle> {
    let done = run_blocking(work).await;
    done.map_err(|error| Obstacle::Disk(error.to_string()))
}
