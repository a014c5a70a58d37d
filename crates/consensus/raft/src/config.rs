//! The settings of one core: its id, its timeouts and its limits.

use crate::NodeId;

/// Settings of one core. Times are in ticks; the caller says how long a tick lasts.
#[derive(Clone, Debug)]
pub struct Config {
    pub id: NodeId,
    /// Converts the times that are not configurable to ticks.
    pub ticks_per_second: u64,
    /// Ticks between a leader's heartbeats.
    pub heartbeat_ticks: u64,
    /// Election timeouts are drawn from `election_min_ticks..=election_max_ticks`.
    pub election_min_ticks: u64,
    pub election_max_ticks: u64,
    /// Each failed candidacy doubles the election timeout, up to the larger of this and `election_max_ticks`.
    pub backoff_max_ticks: u64,
    /// A leader steps down if its sync takes longer than this while the other voters commit without it.
    pub disk_stall_ticks: u64,
    /// Limits the size of the entries in one append. A single larger entry is sent alone.
    pub append_max_bytes: usize,
    /// A peer is sent no further entries while this many bytes are sent and not yet durable there.
    pub inflight_max_bytes: usize,
    /// Proposals are refused as overloaded while this many bytes of entries are uncommitted.
    /// The reserve file (crates/consensus/storage/src/reserve.rs) is sized by this limit, so change both together.
    pub uncommitted_max_bytes: usize,
    /// Limits the size of the entries in memory. Only durable and committed entries are evicted to meet it.
    pub cache_max_bytes: usize,
    /// Seed of the election timeouts.
    pub seed: u64,
    /// A random number, drawn at each start of the process. It keeps the read ids of different boots apart.
    pub boot: u64,
}

impl Config {
    /// The defaults for ticks of 10 ms: heartbeat every 50 ms, election timeout of 150-300 ms. A node
    /// replaces these timeouts by those of its configuration.
    pub fn with_defaults(id: NodeId, seed: u64, boot: u64) -> Config {
        Config {
            id,
            ticks_per_second: 100,
            heartbeat_ticks: 5,
            election_min_ticks: 15,
            election_max_ticks: 30,
            backoff_max_ticks: 3_000,
            disk_stall_ticks: 200,
            append_max_bytes: 512 << 10,
            inflight_max_bytes: 4 << 20,
            uncommitted_max_bytes: 16 << 20,
            cache_max_bytes: 8 << 20,
            seed,
            boot,
        }
    }
}
