//! If exactly the wanted boards exist and none of them is wiped, they form one cluster once the network has
//! recovered and all boards are running.

use sim::{
    Rng,
    formation::{Scenario, World},
    seeds,
};

const SEEDS: u64 = 3_000;
/// The longest duration of the faults.
const STORM_TICKS: u64 = 300;
/// The time limit after the faults end. It allows for late answers (60 ticks), their expiry (30), two writes,
/// and a few rounds of questions.
const FORMED_WITHIN_TICKS: u64 = 200;

#[test]
fn exactly_the_wanted_boards_become_one_cluster() {
    seeds::each(SEEDS, |seed| {
        let mut rng = Rng::new(seed);
        let scenario = Scenario::exact(&mut rng);
        let storm = rng.between(0, STORM_TICKS);
        let mut world = World::new(scenario, rng);

        world.run(storm)?;
        world.calm_down();
        world.run(FORMED_WITHIN_TICKS)?;

        if world.all_formed() && world.ledger.clusters("home") == 1 {
            Ok(())
        } else {
            Err(format!(
                "not formed: {:?}",
                world.boards.iter().map(|board| board.waits()).collect::<Vec<_>>()
            ))
        }
    });
}
