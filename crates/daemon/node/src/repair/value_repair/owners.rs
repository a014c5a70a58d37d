//! Finds the owners of lost values: the user's keys by which `status` names them.
//!
//! Several keys and trash entries may share a stored value, so it can outlast the key that was found for it.
//! The search is therefore repeated after writes. It may read the records of all keys, so it gets only a
//! small share of the time.

use std::{collections::BTreeSet, time::Instant};

use replica::state;

use crate::{
    engine::active_state::ActiveState,
    monitoring::events,
    repair::damage::{Damage, OwnerSearch},
};

/// The pause after a search is this many times as long as the search.
const PAUSE_FACTOR: u32 = 50;

/// Records an owner for each value in `lost`, if one lacks an owner or a new search is due. `lost` holds the
/// record keys of the values that no peer has. Blocks on the disk.
pub fn update(state: &ActiveState, damage: &Damage, lost: BTreeSet<Vec<u8>>) -> Result<(), replica::Error> {
    let state = state.get();
    let applied = state.applied()?.index;
    let started_at = Instant::now();
    let last_search = *damage.owner_search.lock().unwrap();
    let is_due = last_search.is_none_or(|last| last.applied != applied && started_at >= last.pause_ends);
    let has_unnamed = lost.iter().any(|record_key| damage.hash_of_lost(record_key).is_none());
    if !is_due && !has_unnamed {
        return Ok(());
    }

    for (record_key, owner) in state::owners(&*state, lost)? {
        let former = damage.values.lock().unwrap().insert(record_key, Some(owner.clone())).flatten();
        if former.as_ref() != Some(&owner) {
            log::error!(
                message_id = events::VALUES_DAMAGED, key:? = String::from_utf8_lossy(&owner.key);
                "a value on this disk is damaged, and no node that responds has an intact copy"
            );
        }
    }

    let pause_ends = Instant::now() + started_at.elapsed() * PAUSE_FACTOR;
    *damage.owner_search.lock().unwrap() = Some(OwnerSearch { applied, pause_ends });
    Ok(())
}
