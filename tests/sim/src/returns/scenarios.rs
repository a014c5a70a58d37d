//! What owners do to their boards, and what must hold afterwards.

use raft::{Config, DISOWNED_S, NodeId};
use storage::STARTS_MAX;

use super::world::{BoardIndex, Start, World};
use crate::properties::{Property, Verdict};

/// Time enough for several elections.
pub const ELECTIONS_TICKS: u64 = 1_000;
/// Time enough for all streams to open, and for one election.
pub const SETTLE_TICKS: u64 = 60;
/// Time enough for a node to retire that a quorum refuses.
pub const RETIRE_S: u64 = 4;

/// No node is suspect, whatever happens to its starts.
pub fn sound_cards(world: &mut World) -> Verdict {
    for _ in 0..20 {
        let id = world.shuffled_boards()[0];
        world.stop(id);
        match world.rng.index(8) {
            0 => world.boards[id].card.starts = None,
            1 => world.boards[id].card.peer_starts.clear(),
            // A crash loop, of which nobody hears.
            2 => (0..world.rng.index(2 * STARTS_MAX)).for_each(|_| world.start(id, Start::Ordinary)),
            3 => continue,
            _ => {}
        }

        let start =
            [Start::Ordinary, Start::Ordinary, Start::FullDisk, Start::OldVersion][world.rng.index(4)];
        world.start(id, start);
        let ticks = world.rng.between(0, 20);
        world.run(ticks)?;
    }

    start_all(world)?;
    world.run(ticks_of(RETIRE_S))?;
    check_suspects(world, &[])?;
    must_write(world, ELECTIONS_TICKS, "after the restarts")
}

/// One board is recovered. The others elect no leader while it runs, but keep one that they have.
pub fn old_boards(world: &mut World) -> Verdict {
    let ids = world.shuffled_boards();
    let (recovered, old) = (ids[0], &ids[1..]);
    ids.iter().for_each(|id| world.stop(*id));
    world.boards[recovered].is_recovered = true;

    // One old board may not reach the recovered one, and so campaigns whenever another one starts.
    world.cut = world.rng.chance(800).then_some((old[0], recovered));
    for id in old.iter().chain(old.iter().skip(1).cycle().take(60)) {
        world.start(*id, Start::Ordinary);
        let ticks = world.rng.between(0, SETTLE_TICKS);
        let has_written = world.write(ticks)? || world.leader().is_some();
        Property::OneCluster
            .holds(!has_written, || "the old boards serve beside the recovered one".into())?;
    }

    world.boards[recovered].is_recovered = false;
    must_write(world, ticks_of(DISOWNED_S) + ELECTIONS_TICKS, "once the recovered board is off")?;

    world.run(SETTLE_TICKS)?;
    world.boards[recovered].is_recovered = true;
    world.run(SETTLE_TICKS)?;
    world.leader().map(|leader| leader.transfer(None));
    must_write(world, ELECTIONS_TICKS, "in a cluster that had a leader")
}

/// Starts all boards that are not aside, and lets each witness the starts of the others.
pub fn start_all(world: &mut World) -> Verdict {
    world.shuffled_boards().into_iter().for_each(|at| world.start(at, Start::Ordinary));
    world.run(SETTLE_TICKS)
}

pub fn must_write(world: &mut World, ticks: u64, when: &str) -> Verdict {
    Property::Liveness.holds(world.write(ticks)?, || format!("nothing is committed {when}"))
}

/// Checks that exactly these of the boards that are not aside have retired.
pub fn check_suspects(world: &World, expected: &[BoardIndex]) -> Verdict {
    let is_suspect = |at: &BoardIndex| world.boards[*at].is_suspect && !world.boards[*at].is_aside;
    let suspects = Vec::from_iter((0..world.boards.len()).filter(is_suspect));
    Property::HonestDisks.holds(suspects == expected, || {
        format!("the boards {suspects:?} are suspect, instead of {expected:?}")
    })
}

pub fn ticks_of(seconds: u64) -> u64 {
    seconds * Config::with_defaults(NodeId(1), 0, 0).ticks_per_second
}
