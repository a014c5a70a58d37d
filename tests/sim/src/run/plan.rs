//! Everything that a seed decides before its run begins.

use raft::{Config, NodeId};

use super::fault::{self, Fault, Faults};
use crate::Rng;

/// The virtual time of one tick of an accurate clock.
pub const TICK: u64 = 1_000;

const VOTERS_MAX: u64 = 7;
/// Boards that are not members at the start and can be added later.
const SPARES_MAX: u64 = 2;
/// The chance that a class of faults is enabled in a run.
const FAULT_PERMILLE: u64 = 380;
const TOKENS_PERMILLE: u64 = 300;
const CARDS_PERMILLE: u64 = 250;
const RETURNS_PERMILLE: u64 = 500;
const OBJECTS_PERMILLE: u64 = 400;
const TRANSACTIONS_PERMILLE: u64 = 500;
const TRASH_PERMILLE: u64 = 400;
const OLD_LOG_PERMILLE: u64 = 400;

/// The size, workload and faults of one run. Durations are in virtual time, of which `TICK` is one tick.
#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub faults: Faults,
    pub voters: usize,
    pub spares: usize,
    pub clients: usize,
    pub keys: usize,
    /// The longest pause of a client between two calls.
    pub think_max: u64,
    /// The safety phase ends after this many events.
    pub events_max: u64,
    /// The chance, per mille, that a message is lost, if `Fault::Drop` is enabled.
    pub drop: u64,
    /// The chance, per mille, that a message arrives twice, if `Fault::Duplicate` is enabled.
    pub duplicate: u64,
    /// The longest extra delay of a late or duplicated message.
    pub delay_max: u64,
    /// The longest time between two faults.
    pub fault_interval_max: u64,
    /// The longest duration of a log sync on a healthy disk.
    pub sync_max: u64,
    /// The longest duration of an apply job.
    pub apply_max: u64,
    pub settings: Settings,
    /// Every board has its own settings. For example, a leader with long timeouts may have followers with
    /// short ones.
    pub mixed_settings: bool,
    /// Faults aim at leaders, and partitions isolate them from all other boards, or from all but one, so that reads and writes
    /// reach deposed leaders.
    pub hunts_leaders: bool,
    /// Boards that crash do so repeatedly.
    pub repeated_crashes: bool,
    /// Clients also create tokens and compete for them.
    pub tokens: bool,
    /// The chance, per mille, that a member takes further messages before it acts on those that it has
    /// received.
    pub batching_permille: u64,
    /// A scenario with slow cards runs as well.
    pub cards: bool,
    /// A scenario with boards that return from the past runs as well.
    pub returns: bool,
    /// Clients store values as HTTP clients do, and copy them.
    pub objects: bool,
    /// Clients make transactions and write keys that expire. Others compete for a lock, or watch the keys.
    pub transactions: bool,
    /// With `objects`: clients give the bucket a trash, restore from it and purge it. Their commands have origins.
    pub trash: bool,
    /// Boards that start before this many events have no floor, as in older versions, so the log begins at
    /// feature level 0. If no later leader has raised the level after twice as many events, clients do.
    pub old_events: u64,
}

/// The settings of a member, which may change at a restart.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    heartbeat_ticks: u64,
    election_min_ticks: u64,
    disk_stall_ticks: u64,
    append_max_bytes: usize,
    inflight_max_bytes: usize,
    uncommitted_max_bytes: usize,
    pub cache_max_bytes: usize,
}

impl Plan {
    /// Derives the plan from a seed. Reordering the random draws would change the run of every seed.
    pub fn of(seed: u64) -> Plan {
        let mut rng = Rng::new(seed);
        let mut faults =
            fault::ALL.into_iter().filter(|_| rng.chance(FAULT_PERMILLE)).fold(Faults::NONE, Faults::with);
        if rng.chance(30) {
            faults = Faults::NONE;
        }

        let hunts_leaders = rng.chance(200);
        if hunts_leaders {
            let needed = [Fault::Partition, Fault::StalledSync, Fault::Delay];
            faults = needed.into_iter().fold(faults, Faults::with).without(Fault::DiskFull);
        }

        let repeated_crashes = rng.chance(150);
        if repeated_crashes {
            faults = faults.with(Fault::Crash).with(Fault::Duplicate).with(Fault::Delay);
        }

        Plan {
            hunts_leaders,
            repeated_crashes,
            mixed_settings: rng.chance(300) || hunts_leaders,
            seed,
            faults,
            voters: [1, 2, 3, 3, 3, 4, 5, 5, 6, VOTERS_MAX as usize][rng.index(10)],
            spares: rng.between(0, SPARES_MAX) as usize,
            clients: rng.between(2, 6) as usize,
            keys: rng.between(2, 5) as usize,
            think_max: rng.between(1, 10) * TICK,
            events_max: rng.between(4_000, 8_000),
            drop: rng.between(5, 150),
            duplicate: rng.between(5, 150),
            delay_max: rng.between(3, 25) * TICK,
            fault_interval_max: rng.between(20, 120) * TICK,
            sync_max: rng.between(1, 6) * TICK / 2,
            apply_max: rng.between(1, 8) * TICK / 2,
            settings: Settings::any(&mut rng),
            tokens: rng.chance(TOKENS_PERMILLE),
            batching_permille: [0, 200, 700][rng.index(3)],
            cards: rng.chance(CARDS_PERMILLE),
            objects: rng.chance(OBJECTS_PERMILLE),
            transactions: rng.chance(TRANSACTIONS_PERMILLE),
            trash: rng.chance(TRASH_PERMILLE),
            old_events: if rng.chance(OLD_LOG_PERMILLE) { rng.between(300, 2_000) } else { 0 },
            returns: rng.chance(RETURNS_PERMILLE),
        }
    }

    pub fn boards(&self) -> usize {
        self.voters + self.spares
    }

    pub fn has(&self, fault: Fault) -> bool {
        self.faults.has(fault)
    }
}

impl Settings {
    /// Chooses random settings.
    pub fn any(rng: &mut Rng) -> Settings {
        let heartbeat_ticks = rng.between(2, 7);
        let append_max_bytes = rng.between(100, 1_000) as usize;
        Settings {
            heartbeat_ticks,
            election_min_ticks: heartbeat_ticks * rng.between(3, 5),
            disk_stall_ticks: rng.between(30, 80),
            append_max_bytes,
            inflight_max_bytes: append_max_bytes * rng.between(1, 8) as usize,
            uncommitted_max_bytes: rng.between(1_500, 8_000) as usize,
            // So small that entries often have to be read back from the disk.
            cache_max_bytes: rng.between(0, 2_500) as usize,
        }
    }

    pub fn config(&self, id: NodeId, seed: u64, boot: u64) -> Config {
        Config {
            heartbeat_ticks: self.heartbeat_ticks,
            election_min_ticks: self.election_min_ticks,
            election_max_ticks: self.election_min_ticks * 2,
            backoff_max_ticks: self.election_min_ticks * 6,
            disk_stall_ticks: self.disk_stall_ticks,
            append_max_bytes: self.append_max_bytes,
            inflight_max_bytes: self.inflight_max_bytes,
            uncommitted_max_bytes: self.uncommitted_max_bytes,
            cache_max_bytes: self.cache_max_bytes,
            ..Config::with_defaults(id, seed, boot)
        }
    }
}
