//! Generates calls for the bucket's trash, and the *origins* of commands, which say who sent them and when.

use replica::{Actor, Condition, Origin, WallTime, state::PurgeCause};

use super::{
    calls::{CallKind, UPLOAD_KEY},
    client_history::key_number,
    world::World,
};

/// The choices for how long the trash keeps its entries. The short periods end within a run.
const KEEPS_S: [u64; 6] = [0, 1, 2, 4, 8, 1_000];
/// Clients choose among only this many of the newest entries, so that their calls conflict.
const CHOSEN_MAX: usize = 6;

impl World {
    /// Whether clients use the trash yet. The bucket's existence implies the newest feature level.
    pub(super) fn has_trash_calls(&self) -> bool {
        self.plan.trash && self.model.has_bucket
    }

    /// Chooses a call that configures the trash, or purges or restores entries. Returns the index of its key,
    /// and its kind. The chosen entry may be purged before the call is executed.
    pub(super) fn trash_call(&mut self) -> (usize, CallKind) {
        let rng = &mut self.client_rng;
        let trash = &self.model.trash;
        let entries: Vec<_> = trash.at(u64::MAX).collect();
        if entries.is_empty() || rng.chance(if trash.is_on() { 100 } else { 500 }) {
            let keep_s = KEEPS_S[rng.index(KEEPS_S.len())];
            return (UPLOAD_KEY, CallKind::SetTrash { keep_s, may_shorten: rng.chance(600) });
        }

        let (&id, entry) = entries[entries.len() - 1 - rng.index(entries.len().min(CHOSEN_MAX))];
        let ids = [*entries[rng.index(entries.len())].0, id];
        let kind = match rng.index(11) {
            0 => CallKind::Purge { ids, cause: PurgeCause::Asked },
            1 => CallKind::Purge { ids, cause: PurgeCause::Space },
            2..5 => CallKind::Purge { ids, cause: PurgeCause::Due },
            5 => CallKind::Undelete { id, condition: Condition::Absent },
            6 => CallKind::Purge { ids, cause: PurgeCause::ShortLived },
            _ => CallKind::Undelete { id, condition: Condition::Always },
        };
        (if rng.chance(200) { UPLOAD_KEY } else { key_number(&entry.key) }, kind)
    }

    /// Chooses the origin of a call, if it gets one. The origin's time is the number of the call. A restore
    /// always needs that, because its value has the number of an earlier call.
    pub(super) fn origin(&mut self, client: usize, kind: CallKind) -> Option<Origin> {
        let is_sent = self.has_trash_calls()
            && (matches!(kind, CallKind::Undelete { .. }) || self.client_rng.chance(800));
        is_sent.then(|| Origin {
            media: None,
            actor: Actor::Login(client as u64),
            is_admin: self.client_rng.chance(500),
            at: WallTime { ms: self.clock, is_certain: true },
        })
    }
}
