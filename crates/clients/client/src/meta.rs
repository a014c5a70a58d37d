//! The metadata of keys, the conditions on writes, and their wire forms.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use proto::v1;

use crate::fault::Fault;

/// A key's revisions, size and hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// Log index of the write that created the key.
    pub create_revision: u64,
    /// Log index of the last write.
    pub modify_revision: u64,
    /// The size of the value in bytes.
    pub size: u64,
    /// The BLAKE3 hash of the value; `None` unless the value is stored as a blob.
    pub hash: Option<[u8; 32]>,
}

/// A time by the clock of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WallTime {
    /// Milliseconds since 1970.
    pub ms: u64,
    /// Whether the clock was synchronized. A board without a battery boots in the past and learns the time
    /// later.
    pub is_certain: bool,
}

/// A condition on a key. The write happens only if the condition holds when the write is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The key is absent.
    Absent,
    /// The key exists with this modify revision. An absent key has the revision 0.
    Revision(u64),
}

impl Meta {
    pub(crate) fn from_wire(meta: v1::Meta) -> Result<Meta, Fault> {
        let hash = match meta.hash.len() {
            0 => None,
            _ => Some(hash_from_wire(&meta.hash)?),
        };
        Ok(Meta {
            create_revision: meta.create_revision,
            modify_revision: meta.modify_revision,
            size: meta.size,
            hash,
        })
    }
}

impl WallTime {
    pub(crate) fn from_wire(time: v1::WallTime) -> WallTime {
        WallTime { ms: time.ms, is_certain: time.certain }
    }

    /// Returns the time if the clock was synchronized.
    pub fn certain_ms(&self) -> Option<u64> {
        self.is_certain.then_some(self.ms)
    }

    /// Returns the time, unless the clock was evidently never set. It is good enough for display, but not for
    /// deciding what to delete.
    pub fn plausible_ms(&self) -> Option<u64> {
        (self.is_certain || self.ms >= rules::board::CLOCK_SET_FROM_MS).then_some(self.ms)
    }
}

/// Converts a time to nanoseconds since 1970. Returns `None` if they do not fit, as after the year 2262.
pub(crate) fn mtime_to_wire(time: SystemTime) -> Option<i64> {
    match time.duration_since(UNIX_EPOCH) {
        Ok(after) => after.as_nanos().try_into().ok(),
        Err(before) => i64::try_from(before.duration().as_nanos()).ok().map(|ns| -ns),
    }
}

pub(crate) fn mtime_from_wire(ns: i64) -> SystemTime {
    let distance = Duration::from_nanos(ns.unsigned_abs());
    if ns < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance }
}

pub(crate) fn hash_from_wire(hash: &[u8]) -> Result<[u8; 32], Fault> {
    hash.try_into().map_err(|_| Fault::not_understood("a hash that is not 32 bytes"))
}

impl Condition {
    pub(crate) fn to_wire(condition: Option<Condition>) -> Option<v1::Condition> {
        use v1::condition::When;
        condition.map(|condition| v1::Condition {
            when: Some(match condition {
                Condition::Absent | Condition::Revision(0) => When::Absent(true),
                Condition::Revision(revision) => When::Revision(revision),
            }),
        })
    }
}
