//! How trashes and their entries are stored. The first formats are those of feature level 8.

use raft::Index;
use serde::{Deserialize, Serialize};

use super::{PurgedFiles, Trash};
use crate::{
    Actor, WallTime, levels,
    state::{
        BucketRules,
        formats::{FirstFormat, Successor},
        moves::InheritedAge,
    },
};

/// A trash as it is stored at feature level 8. `Trash` explains the fields.
#[derive(Serialize, Deserialize)]
pub(in crate::state) struct TrashV1 {
    name: String,
    keep_s: u64,
    admin_rules: Option<BucketRules>,
    evicted_through: Index,
    entries: u64,
    files: u64,
    bytes: u64,
    restores: u64,
    purged: Option<PurgedFiles>,
}

impl Successor for Trash {
    type Previous = FirstFormat<TrashV1>;
    const LEVEL: u32 = levels::TRASH_ORDER;

    fn upgrade(FirstFormat(old): Self::Previous) -> Trash {
        Trash {
            name: old.name,
            keep_s: old.keep_s,
            admin_rules: old.admin_rules,
            evicted_through: old.evicted_through,
            entries: old.entries,
            files: old.files,
            bytes: old.bytes,
            restores: old.restores,
            purged: old.purged,
            evicted: None,
            last_rules: None,
        }
    }

    fn downgrade(self) -> Self::Previous {
        FirstFormat(TrashV1 {
            name: self.name,
            keep_s: self.keep_s,
            admin_rules: self.admin_rules,
            evicted_through: self.evicted_through,
            entries: self.entries,
            files: self.files,
            bytes: self.bytes,
            restores: self.restores,
            purged: self.purged,
        })
    }
}

/// The key that got the bytes of an entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub key: Vec<u8>,
    /// True for a restore, false for the move that created the entry.
    pub is_restore: bool,
}

/// An entry as it is stored at feature level 8. [`TrashEntry`](super::TrashEntry) explains the fields.
#[derive(Serialize, Deserialize)]
pub(super) struct EntryV1 {
    pub at: WallTime,
    pub by: Actor,
    pub departure: Option<Departure>,
    pub expiry_time: u64,
    pub inherited: InheritedAge,
    pub record: Vec<u8>,
}

/// An entry as it is stored at feature levels 9 to 11.
#[derive(Serialize, Deserialize)]
pub(super) struct EntryV2 {
    pub first: EntryV1,
    pub shares_value: bool,
    pub gap_until: Option<WallTime>,
}

impl Successor for EntryV2 {
    type Previous = FirstFormat<EntryV1>;
    const LEVEL: u32 = levels::TRASH_ORDER;

    fn upgrade(FirstFormat(first): Self::Previous) -> EntryV2 {
        EntryV2 { first, shares_value: false, gap_until: None }
    }

    fn downgrade(self) -> Self::Previous {
        FirstFormat(self.first)
    }
}

/// An entry as it is stored from feature level 12 on.
#[derive(Serialize, Deserialize)]
pub(super) struct EntryV3 {
    pub second: EntryV2,
    pub copied_to: Option<Vec<u8>>,
}

impl Successor for EntryV3 {
    type Previous = EntryV2;
    const LEVEL: u32 = levels::MOVE_TARGETS;

    fn upgrade(second: EntryV2) -> EntryV3 {
        EntryV3 { second, copied_to: None }
    }

    fn downgrade(self) -> EntryV2 {
        self.second
    }
}
