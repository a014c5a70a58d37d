//! Fuzzes the anchor file, which records in two slots how far the log once reached.

use std::cell::OnceCell;

use raft::LogId;
use storage::{Anchor, AnchorRecord};

use super::sealed;
use crate::{scratch::Scratch, script::Script};

const SLOT_BYTES: usize = 4096;

thread_local! {
    static SCRATCH: OnceCell<Scratch> = const { OnceCell::new() };
}

/// Checks that an anchor that can be opened can also be written, and then returns the new record.
pub fn anchor_slots(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let mut file = Vec::new();
    for _ in 0..2 {
        file.extend(slot(&mut script));
    }
    file.extend(script.rest());
    let path = SCRATCH.with(|scratch| scratch.get_or_init(Scratch::new).put("anchor", &file));

    let Ok(mut anchor) = Anchor::open(&path) else { return };
    let before = anchor.read().clone();
    let Some(index) = before.reached.index.checked_add(1) else { return };
    let next = AnchorRecord { reached: LogId { index, ..before.reached }, ..before };
    anchor.write(&next).expect("memory can be written");

    assert_eq!(
        Anchor::open(&path).expect("just written").read(),
        &next,
        "the newest record is not read back"
    );
}

/// Builds one slot from arbitrary bytes: with a correct length and checksum, with only the length, or with
/// neither.
fn slot(script: &mut Script<'_>) -> Vec<u8> {
    let format = script.below(4);
    let data = script.bytes();
    let mut slot = match format {
        0..=1 => {
            let sealed = sealed(data);
            [&(sealed.len() as u16).to_le_bytes()[..], &sealed].concat()
        }
        2 => [&(data.len() as u16).to_le_bytes()[..], data].concat(),
        _ => data.to_vec(),
    };
    slot.resize(SLOT_BYTES, 0);
    slot
}
