//! What owners do to their boards, and what must hold afterwards.

use raft::{Config, DISOWNED_S, NodeId};
use storage::STARTS_MAX;

use super::world::{Start, World};
use crate::{
    Rng,
    properties::{Property, Verdict},
};

/// Time enough for several elections.
const ELECTIONS_TICKS: u64 = 1_000;
/// Time enough for all streams to open, and for one election.
const SETTLE_TICKS: u64 = 60;

/// Runs the scenario of this seed.
pub fn run(seed: u64) -> Verdict {
    let mut rng = Rng::new(seed);
    let scenario = [sound_cards, restored_image, old_boards][rng.index(3)];
    let voters = [3, 3, 5][rng.index(3)];

    let mut world = World::new(rng, voters);
    start_all(&mut world)?;
    must_write(&mut world, ELECTIONS_TICKS, "at first")?;
    scenario(&mut world)
}

/// No node is suspect, whatever happens to its starts.
fn sound_cards(world: &mut World) -> Verdict {
    for _ in 0..20 {
        let id = world.shuffled_ids()[0];
        world.stop(id);
        match world.rng.index(8) {
            0 => world.board(id).card.starts = None,
            1 => world.board(id).card.peer_starts.clear(),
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
    check_suspects(world, &[])?;
    must_write(world, ELECTIONS_TICKS, "after the restarts")
}

/// A card returns as an image that lacks a write, together with boards that have missed that write.
fn restored_image(world: &mut World) -> Verdict {
    let ids = world.shuffled_ids();
    let restored = ids[0];
    world.stop(restored);
    let image = world.board(restored).card.clone();
    for _ in 0..world.rng.between(1, 3) {
        world.start(restored, Start::Ordinary);
        world.run(SETTLE_TICKS)?;
    }

    let (holders, lagging) = ids[1..].split_at(ids.len() / 2);
    lagging.iter().for_each(|id| world.stop(*id));
    must_write(world, ELECTIONS_TICKS, "without the lagging boards")?;
    ids.iter().for_each(|id| world.stop(*id));

    world.board(restored).card = image;
    for _ in 0..world.rng.between(1, 5) {
        let start = [Start::Ordinary, Start::FullDisk][world.rng.index(2)];
        world.start(restored, start);
    }
    lagging.iter().for_each(|id| world.start(*id, Start::Ordinary));
    world.run(3 * SETTLE_TICKS)?;

    holders.iter().for_each(|id| world.start(*id, Start::Ordinary));
    must_write(world, ELECTIONS_TICKS, "with the holders of the write")?;
    check_suspects(world, &[restored])
}

/// One board is recovered. The others elect no leader while it runs, but keep one that they have.
fn old_boards(world: &mut World) -> Verdict {
    let ids = world.shuffled_ids();
    let (recovered, old) = (ids[0], &ids[1..]);
    ids.iter().for_each(|id| world.stop(*id));
    world.board(recovered).is_recovered = true;

    // One old board may not reach the recovered one, and so campaigns whenever another one starts.
    world.cut = world.rng.chance(500).then_some((old[0], recovered));
    for id in old.iter().chain(old.iter().skip(1).cycle().take(10)) {
        world.start(*id, Start::Ordinary);
        let ticks = world.rng.between(0, SETTLE_TICKS);
        let has_written = world.write(ticks)? || world.leader().is_some();
        Property::OneCluster
            .holds(!has_written, || "the old boards serve beside the recovered one".into())?;
    }

    world.board(recovered).is_recovered = false;
    let claim_ticks = DISOWNED_S * Config::with_defaults(recovered, 0, 0).ticks_per_second;
    must_write(world, claim_ticks + ELECTIONS_TICKS, "once the recovered board is off")?;

    world.run(SETTLE_TICKS)?;
    world.board(recovered).is_recovered = true;
    world.run(SETTLE_TICKS)?;
    world.leader().map(|leader| leader.transfer(None));
    must_write(world, ELECTIONS_TICKS, "in a cluster that had a leader")
}

fn start_all(world: &mut World) -> Verdict {
    world.shuffled_ids().into_iter().for_each(|id| world.start(id, Start::Ordinary));
    world.run(SETTLE_TICKS)
}

fn must_write(world: &mut World, ticks: u64, when: &str) -> Verdict {
    Property::Liveness.holds(world.write(ticks)?, || format!("nothing is committed {when}"))
}

fn check_suspects(world: &World, expected: &[NodeId]) -> Verdict {
    let suspects: Vec<NodeId> =
        world.boards.iter().filter(|(_, board)| board.is_suspect).map(|(id, _)| *id).collect();
    Property::HonestDisks
        .holds(suspects == expected, || format!("{suspects:?} are suspect, instead of {expected:?}"))
}
