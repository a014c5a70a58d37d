//! Copies of cards that are booted, and what must hold for the others: a sound majority keeps its ids and its writes, and
//! serves again within the delay.

use raft::{Change, Intent, LogId, NodeId, REFUSED_DELAY_S};

use super::{
    scenarios::{ELECTIONS_TICKS, RETIRE_S, SETTLE_TICKS, check_suspects, must_write, start_all, ticks_of},
    world::{BoardIndex, Card, Start, World},
};
use crate::properties::{Property, Verdict, Violation};

/// A card returns as an image that lacks a write, together with boards that have missed that write. Those may have been
/// off since the image was made, and then cannot recognize it.
pub fn restored_image(world: &mut World) -> Verdict {
    let boards = world.shuffled_boards();
    let restored = boards[0];
    let (holders, lagging) = boards[1..].split_at(boards.len() / 2);
    let is_recognized = world.rng.chance(500);
    if !is_recognized {
        stop(world, lagging);
    }

    world.stop(restored);
    let image = world.boards[restored].card.clone();
    for _ in 0..world.rng.between(1, 3) {
        world.start(restored, Start::Ordinary);
        world.run(SETTLE_TICKS)?;
    }
    stop(world, lagging);
    must_write(world, ELECTIONS_TICKS, "without the lagging boards")?;
    stop(world, &boards);

    world.boards[restored].card = image;
    for _ in 0..world.rng.between(1, 5) {
        let start = [Start::Ordinary, Start::FullDisk][world.rng.index(2)];
        world.start(restored, start);
    }

    // If only the holders can recognize the image, they must be up first. The others may take longer than the delay.
    let (first, last) = if is_recognized { (lagging, holders) } else { (holders, lagging) };
    start(world, first);
    let is_slow = world.rng.chance(if is_recognized { 200 } else { 700 });
    let ticks = if is_slow { ticks_of(REFUSED_DELAY_S + 1) } else { 3 * SETTLE_TICKS };
    world.run(ticks)?;
    start(world, last);
    must_write(world, ELECTIONS_TICKS, "with the holders of the write")?;

    world.run(ticks_of(RETIRE_S))?;
    check_suspects(world, if is_recognized { &boards[..1] } else { &[] })
}

/// Most boards are restored, and go on without the others. Those return with a higher term.
pub fn restored_majority(world: &mut World) -> Verdict {
    let boards = world.shuffled_boards();
    let (returning, restored) = boards.split_at(boards.len() / 2);
    let images = Vec::from_iter(restored.iter().map(|at| world.boards[*at].card.clone()));
    for _ in 0..world.rng.between(2, 5) {
        start_all(world)?;
        must_write(world, ELECTIONS_TICKS, "before the restore")?;
    }

    stop(world, &boards);
    restored.iter().zip(images).for_each(|(at, image)| world.boards[*at].card = image);
    returning.iter().for_each(|at| world.boards[*at].is_aside = true);
    world.committed = LogId::ZERO;
    start_all(world)?;
    must_write(world, ELECTIONS_TICKS, "on the images")?;

    for _ in 0..world.rng.between(1, 3) {
        start(world, returning);
        world.run(ticks_of(RETIRE_S))?;
    }
    must_write(world, ticks_of(REFUSED_DELAY_S) + ELECTIONS_TICKS, "beside the boards that have returned")?;
    check_suspects(world, &[])
}

/// Any cards are copied at any time, and some copies are tried together. A board may be replaced. Later the copies are
/// booted in place of a minority, or beside their originals.
pub fn spare_cards(world: &mut World) -> Verdict {
    let mut spares = Vec::new();
    for _ in 0..world.rng.between(1, 3) {
        spares.extend(make_spares(world)?);
    }
    if world.shuffled_boards().len() >= 3 && world.rng.chance(300) {
        replace_board(world)?;
    }

    let originals = world.shuffled_boards();
    let dead = world.rng.index(originals.len().div_ceil(2));
    let (dead, alive) = originals.split_at(dead);
    let stopped = if world.rng.chance(500) { &originals } else { dead };
    stop(world, stopped);

    // Spares of a quorum of ids beside the originals would be a second cluster, to which the originals' streams may lead.
    let may_double = world.rng.chance(300);
    spares.retain(|spare| {
        may_double || alive.iter().all(|at| world.boards[*at].card.id != world.boards[*spare].card.id)
    });
    spares.retain(|_| world.rng.chance(800));
    start(world, &spares);
    alive.iter().for_each(|at| world.start_if_off(*at));
    world.run(ticks_of(RETIRE_S))?;
    if may_double {
        stop(world, &spares);
    }

    must_write(world, ticks_of(REFUSED_DELAY_S) + ELECTIONS_TICKS, "beside the spare cards")?;
    check_suspects(world, &[])
}

/// Copies some cards, with the boards running or off, and may try the copies. Returns them, once the originals have
/// started again.
fn make_spares(world: &mut World) -> Result<Vec<BoardIndex>, Violation> {
    let originals = world.shuffled_boards();
    let copied = if world.rng.chance(500) { originals.len() } else { 1 + world.rng.index(originals.len()) };
    let mut spares = Vec::new();
    for at in &originals[..copied] {
        let spare = world.add_board(world.boards[*at].card.clone());
        world.boards[spare].is_aside = true;
        spares.push(spare);
        if world.rng.chance(200) {
            must_write(world, ELECTIONS_TICKS, "between two copies")?;
        }
    }

    stop(world, &originals);
    for _ in 0..world.rng.index(3) {
        start(world, &spares);
        world.run(SETTLE_TICKS)?;
    }
    stop(world, &spares);

    start_all(world)?;
    must_write(world, ELECTIONS_TICKS, "on the original cards")?;
    Ok(spares)
}

/// Replaces a voter by a board with a new id, and waits until all members know that.
fn replace_board(world: &mut World) -> Verdict {
    let boards = world.shuffled_boards();
    let (old, new) = (world.boards[boards[0]].card.id, NodeId(boards.len() as u64 + 1));
    world.stop(boards[0]);
    world.boards[boards[0]].is_aside = true;
    world.add_board(Card::blank(new));
    start_all(world)?;

    for _ in 0..ELECTIONS_TICKS {
        match world.leader() {
            Some(leader) if !leader.membership().contains(new) => {
                let _asked_again = leader.change(Change::AddLearner(new, Intent::Replace(old)));
            }
            Some(leader) if !leader.membership().contains(old) && !leader.is_changing() => {
                return world.run(SETTLE_TICKS);
            }
            _ => {}
        }
        world.run(1)?;
    }
    Property::Liveness.holds(false, || format!("{new:?} does not replace {old:?}"))
}

fn start(world: &mut World, boards: &[BoardIndex]) {
    boards.iter().for_each(|at| world.start(*at, Start::Ordinary));
}

fn stop(world: &mut World, boards: &[BoardIndex]) {
    boards.iter().for_each(|at| world.stop(*at));
}
