//! A leader's view of one peer: how far its log matches, what is in flight, and whether its answers count.
//!
//! A *boot* is one run of the peer's process. After a restart, the leader checks that the peer's disk still
//! holds the entries that earlier boots acknowledged.

use std::collections::VecDeque;

use crate::{
    DiskSpace, Index, Report,
    lag::Lag,
    planted::{Bug, is_planted},
};

/// The replication state of one peer during one leadership.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Highest index that the peer has reported as durable in this term (the paper's `matchIndex`).
    pub match_index: Index,
    /// Next index to send (the paper's `nextIndex`).
    pub next_index: Index,
    pub mode: Mode,
    /// After a snapshot, the entries that the peer lacks are kept until the log reaches this index.
    pub catch_up_limit: Index,
    /// Entries sent and not yet known to be durable: `(last index, bytes)`.
    inflight: VecDeque<(Index, usize)>,
    inflight_bytes: usize,
    /// Tick of the peer's last answer in this term.
    pub heard_at: Option<u64>,
    /// Latest heartbeat round that the peer answered.
    pub round: u64,
    /// The peer's latest report about itself.
    pub report: Option<Report>,
    /// Earlier boots (runs of the peer's process). Late answers from them are ignored.
    past_boots: Vec<u64>,
    /// `(boot, round)` of a new boot that was heard. It becomes the current one once it answers this round or
    /// a later one.
    unproven_boot: Option<(u64, u64)>,
    /// A heartbeat interval, and how many new boots were probed in it.
    boot_probes: (u64, u32),
    /// The peer's disk has lost entries that it had acknowledged in this term, so the peer no longer counts.
    pub forgot: bool,
    /// The tick at which the node became a peer in this leadership, or was removed from the members.
    pub since: u64,
    /// Set if the node is no longer a member: the index of the configuration that removed it.
    pub removal_index: Option<Index>,
    /// The highest commit index that was sent to the peer.
    pub sent_commit: Index,
    /// Entries for this peer are being read from the leader's disk.
    pub is_reading_entries: bool,
    /// Number of entries sent in this leadership, including repeats.
    pub entries_sent: u64,
    pub lag: Lag,
}

/// How entries are sent to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It is unknown where the logs agree. One empty append is sent at each heartbeat until the peer accepts
    /// one.
    Probe,
    /// Entries are sent as they arrive, up to the size of the window.
    Replicate,
    /// The peer needs entries that the log no longer has. A snapshot is offered with each heartbeat.
    Snapshot,
}

/// Whether a peer's answer counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    Valid,
    /// From a boot that has ended, or that has not yet answered the round in which it was probed.
    Outdated,
    /// From a boot not heard before: probe it in a new round.
    Unproven,
}

/// How many earlier boots of one peer are remembered in one leadership. If a peer restarts more often, its
/// oldest boots are mistaken for new ones.
const PAST_BOOTS_MAX: usize = 64;
/// How many new boots of one peer are probed in one heartbeat interval. Without this limit, a peer that
/// invents one boot after the other would keep both ends busy at the speed of the network.
pub const BOOT_PROBES_MAX: u32 = 4;

impl Progress {
    /// Starts to track a peer at the tick `since`. Until a probe shows otherwise, the peer is assumed to have
    /// all entries before `next_index`.
    pub fn new(next_index: Index, since: u64) -> Progress {
        Progress {
            match_index: 0,
            next_index,
            mode: Mode::Probe,
            catch_up_limit: 0,
            inflight: VecDeque::new(),
            inflight_bytes: 0,
            heard_at: None,
            round: 0,
            report: None,
            past_boots: Vec::new(),
            unproven_boot: None,
            boot_probes: (0, 0),
            forgot: false,
            since,
            removal_index: None,
            sent_commit: 0,
            is_reading_entries: false,
            entries_sent: 0,
            lag: Lag::new(since),
        }
    }

    /// Records that entries up to `last` were sent.
    pub fn record_sent(&mut self, last: Index, count: usize, bytes: usize) {
        self.next_index = last + 1;
        self.entries_sent += count as u64;
        self.inflight.push_back((last, bytes));
        self.inflight_bytes += bytes;
    }

    /// Records that the peer has accepted entries up to `matched`, and that those up to `durable` are on its
    /// disk. Switches to `Mode::Replicate`.
    pub fn record_accepted(&mut self, matched: Index, durable: Index) {
        self.match_index = self.match_index.max(durable);
        if self.mode != Mode::Replicate {
            self.mode = Mode::Replicate;
            self.next_index = matched + 1;
            self.clear_inflight();
        }
        self.next_index = self.next_index.max(matched + 1).max(self.match_index + 1);

        while self.inflight.front().is_some_and(|(last, _)| *last <= self.match_index) {
            self.inflight_bytes -= self.inflight.pop_front().map_or(0, |(_, bytes)| bytes);
        }
    }

    /// Switches to probing from `next`, because the peer may lack entries that it was assumed to have. Never
    /// goes back past `match_index`. Returns false if the peer is already being probed there.
    pub fn become_probe(&mut self, next: Index) -> bool {
        let probed_at = (self.mode == Mode::Probe).then_some(self.next_index);
        self.mode = Mode::Probe;
        self.next_index = next.max(self.match_index + 1);
        self.clear_inflight();
        probed_at != Some(self.next_index)
    }

    /// Switches to offering a snapshot, because the peer needs entries that are no longer in the log, which
    /// begins after `mark`.
    pub fn become_snapshot(&mut self, mark: Index) {
        self.mode = Mode::Snapshot;
        self.catch_up_limit = 0;
        self.next_index = mark + 1;
        self.clear_inflight();
    }

    /// Decides whether an answer to `round` counts, and if so stores its report. `latest` is the latest
    /// round. The first valid report of a new boot shows whether the disk has kept what an earlier boot had
    /// acknowledged.
    ///
    /// Answers arrive late and in any order, so a boot not heard before may be older than the current one. It
    /// counts only once it has answered a round that began after it was first heard; a boot that has ended
    /// cannot do that. If too many new boots were already probed in this heartbeat `interval`, the
    /// report is ignored. The peer repeats it with the next heartbeat.
    pub fn check_report(&mut self, report: Report, round: u64, latest: u64, interval: u64) -> Validity {
        if self.past_boots.contains(&report.boot) {
            return Validity::Outdated;
        }

        match self.report {
            Some(previous) if previous.boot != report.boot => match self.unproven_boot {
                Some((boot, probe_round)) if boot == report.boot && round >= probe_round => {
                    self.unproven_boot = None;
                    self.past_boots.push(previous.boot);
                    if self.past_boots.len() > PAST_BOOTS_MAX {
                        self.past_boots.remove(0);
                    }
                    self.forgot |= report.end < self.match_index && !is_planted(Bug::SuspectCounted);
                }
                Some((boot, _)) if boot == report.boot => return Validity::Outdated,
                _ => {
                    if !self.try_count_boot_probe(interval) {
                        return Validity::Outdated;
                    }
                    self.unproven_boot = Some((report.boot, latest + 1));
                    return Validity::Unproven;
                }
            },
            _ => {}
        }

        self.report = Some(report);
        Validity::Valid
    }

    /// Whether the peer holds entries up to `commit` of which it has not been told that they are committed.
    pub fn awaits_commit(&self, commit: Index) -> bool {
        self.sent_commit < commit.min(self.match_index)
    }

    /// The index at which the peer counts towards a commit.
    pub fn counted_index(&self) -> Index {
        if self.forgot { 0 } else { self.match_index }
    }

    /// Whether the peer has answered within the last `window` ticks and its disk has lost nothing.
    pub fn is_active(&self, now: u64, window: u64) -> bool {
        !self.forgot && self.heard_at.is_some_and(|at| now - at <= window)
    }

    /// Returns the reported free space; `Unknown` without a report, or if the peer has lost entries.
    pub fn disk_space(&self) -> DiskSpace {
        if self.forgot {
            return DiskSpace::Unknown;
        }
        self.report.map_or(DiskSpace::Unknown, |report| report.disk_space)
    }

    /// Returns the index up to which the peer lacks no blob; 0 without a report, or if it has lost entries.
    pub fn complete_through(&self) -> Index {
        if self.forgot {
            return 0;
        }
        self.report.map_or(0, |report| report.complete_through)
    }

    /// Whether more entries may be sent to the peer now.
    pub fn is_window_open(&self, max_bytes: usize) -> bool {
        self.mode == Mode::Replicate && !self.is_reading_entries && self.inflight_bytes < max_bytes
    }

    /// Counts a probe of a new boot. Returns false if this heartbeat interval has reached its limit.
    fn try_count_boot_probe(&mut self, interval: u64) -> bool {
        let earlier_probes = if self.boot_probes.0 == interval { self.boot_probes.1 } else { 0 };
        self.boot_probes = (interval, earlier_probes.saturating_add(1));
        earlier_probes < BOOT_PROBES_MAX
    }

    fn clear_inflight(&mut self) {
        self.inflight.clear();
        self.inflight_bytes = 0;
    }
}
