//! Boards that return from the past: on a restored image, or after another board was recovered (safety rule 9).
//!
//! In the main simulation ([`crate::run`]), messages need no stream, and disks never go back in time. This world
//! has streams that are opened and refused, with the shipped Raft core and [`storage::Witness`]. In exchange, its
//! syncs take no time, and it has no state machine.

mod copies;
mod scenarios;
mod world;

use self::{
    copies::{restored_image, restored_majority, spare_cards},
    scenarios::{ELECTIONS_TICKS, must_write, old_boards, sound_cards, start_all},
    world::World,
};
use crate::{Rng, properties::Verdict};

type Scenario = fn(&mut World) -> Verdict;

/// Runs the scenario of this seed.
pub fn run(seed: u64) -> Verdict {
    let mut rng = Rng::new(seed);
    let scenarios: [(Scenario, &[u64]); _] = [
        (sound_cards, &[3, 3, 5]),
        (old_boards, &[3, 3, 5]),
        (restored_image, &[3, 3, 5]),
        (restored_majority, &[3, 3, 5]),
        (spare_cards, &[1, 2, 3, 3, 3, 5]),
    ];
    let (scenario, sizes) = scenarios[rng.index(scenarios.len())];
    let voters = sizes[rng.index(sizes.len())];

    let mut world = World::new(rng, voters);
    start_all(&mut world)?;
    must_write(&mut world, ELECTIONS_TICKS, "at first")?;
    scenario(&mut world)
}
