//! If a formation cannot finish, every board reports it, names the nodes whose promise is missing, and says
//! what to do. Following this advice on one board after the other completes the formation.

use sim::{
    Rng,
    formation::{Scenario, World},
    seeds,
};

const SEEDS: u64 = 2_000;
/// The duration of the faults.
const STORM_TICKS: u64 = 300;
const SETTLED_WITHIN_TICKS: u64 = 200;
/// The flag that a stuck board advises its operator to use.
const FORGET: &str = "--forget-formation";

#[test]
fn each_board_starts_or_explains_why_not() {
    seeds::each(SEEDS, |seed| {
        let mut rng = Rng::new(seed);
        let mut scenario = Scenario::any(&mut rng);
        // A board with another plan may not ask the nodes any more to which it has made its promise.
        scenario.fault_rates.replan = 0;

        let mut world = World::new(scenario, rng);
        world.run(STORM_TICKS)?;
        world.calm_down();
        world.run(SETTLED_WITHIN_TICKS)?;
        (0..world.boards.len()).try_for_each(|board| check(&world, board))
    });
}

#[test]
fn following_the_advice_ends_a_stuck_formation() {
    seeds::each(SEEDS, |seed| {
        let mut rng = Rng::new(seed);
        let scenario = Scenario::exact_with_wipes(&mut rng);
        let mut world = World::new(scenario, rng);
        world.run(STORM_TICKS)?;
        world.calm_down();
        world.run(SETTLED_WITHIN_TICKS)?;
        if world.boards.iter().any(|board| board.disk().started.is_some()) {
            return Ok(());
        }

        for board in 0..world.boards.len() {
            if world.boards[board].disk().promised.is_some() && world.boards[board].waits().contains(FORGET) {
                world.wipe(board);
                world.run(SETTLED_WITHIN_TICKS)?;
            }
        }

        if world.all_formed() {
            Ok(())
        } else {
            Err(format!(
                "still stuck: {:?}",
                world.boards.iter().map(|board| board.waits()).collect::<Vec<_>>()
            ))
        }
    });
}

/// Checks that a board has started, or says why it waits. After a promise, it must be unable to start, name
/// exactly the nodes that it waits for, and give the advice.
fn check(world: &World, board: usize) -> Result<(), String> {
    let record = world.boards[board].disk();
    let waits = world.boards[board].waits();
    if record.started.is_some() {
        return Ok(());
    }
    if waits.is_empty() {
        return Err(format!("board {board} waits without a word: {record:?}"));
    }

    let Some(list) = &record.promised else { return Ok(()) };
    let present = |id| world.boards.iter().any(|other| other.id() == id);
    if list.iter().all(|id| present(*id) && world.ledger.has_promised(*id, list)) {
        return Err(format!("board {board} has every promise and does not start: {waits}"));
    }
    if list
        .iter()
        .any(|id| present(*id) && world.ledger.has_promised(*id, list) && world.ledger.has_started(*id))
    {
        return Err(format!("board {board} is called by a started node and does not start: {waits}"));
    }

    let awaited = |id| !world.ledger.has_promised(id, list) || !present(id);
    if list.iter().all(|id| awaited(*id) == waits.contains(&id.to_string())) && waits.contains(FORGET) {
        Ok(())
    } else {
        Err(format!("board {board} does not name exactly those it waits for: {waits}"))
    }
}
