//! Scenarios in which a leader must hand over because its card is worn, and those in which it must not.

use raft::{DiskSpace, NodeId};
use sim::{
    Rng,
    cards::{Pauses, Speed, Timing, World},
};

/// The speed of a healthy card.
const SOUND: Speed = Speed { least_ms: 2, most_ms: 30 };
const MINUTE_MS: u64 = 60_000;
const SEEDS: u64 = 20;

#[test]
fn a_worn_leader_hands_over_once() {
    check(worn_leader_hands_over);
}

#[test]
fn a_worn_leader_stays_until_a_successor_has_space() {
    check(successor_needs_space);
}

#[test]
fn nobody_hands_over_if_all_cards_are_slow() {
    check(all_cards_are_slow);
}

#[test]
fn nobody_hands_over_if_each_card_pauses_now_and_then() {
    check(each_card_pauses);
}

#[test]
fn transfers_are_a_minute_apart() {
    check(every_leader_is_slow);
}

fn check(scenario: fn(&mut Rng) -> Result<(), String>) {
    for seed in 0..SEEDS {
        assert_eq!(scenario(&mut Rng::new(seed)), Ok(()), "seed {seed}");
    }
}

/// Returns three or five boards that take writes. Their leader has led for a minute, so it is free to hand over.
fn busy_cluster(rng: &mut Rng) -> Result<(World, NodeId), String> {
    let voters = if rng.chance(700) { 3 } else { 5 };
    let timing = if rng.chance(500) { Timing::BuiltIn } else { Timing::Packaged };
    let mut world = World::new(rng.draw(), timing, voters, SOUND, &[]);
    let leader = world.settle(MINUTE_MS).ok_or("nobody leads")?;
    world.run(MINUTE_MS);
    world.write_every_ms = Some(rng.between(20, 1_000));
    Ok((world, leader))
}

/// Returns the speed of a worn card. Two of its syncs in a row are still shorter than a stall.
fn worn_speed(rng: &mut Rng) -> Speed {
    let least_ms = rng.between(400, 700);
    Speed { least_ms, most_ms: least_ms * 5 / 4 }
}

/// Runs for three minutes, and checks that the term rises by exactly `expected`.
fn expect_elections(world: &mut World, expected: u64) -> Result<(), String> {
    let term = world.term();
    world.run(3 * MINUTE_MS);
    let elections = world.term() - term;
    if elections == expected { Ok(()) } else { Err(format!("{elections} elections instead of {expected}")) }
}

fn worn_leader_hands_over(rng: &mut Rng) -> Result<(), String> {
    let (mut world, leader) = busy_cluster(rng)?;
    world.set_speed(leader, worn_speed(rng));
    // Of five boards, a second one is worn. It must not become the successor.
    if world.ids().len() == 5 {
        world.set_speed(NodeId(leader.0 % 5 + 1), worn_speed(rng));
    }

    let has_successor = |world: &World| world.settled_leader().is_some_and(|now| now != leader);
    world.until(45_000, has_successor).ok_or("it still leads")?;
    let reported = world.slow_disk_successors(leader);
    if reported != world.leader().as_slice() {
        return Err(format!("it reports transfers to {reported:?}, but {:?} leads", world.leader()));
    }
    expect_elections(&mut world, 0)
}

fn successor_needs_space(rng: &mut Rng) -> Result<(), String> {
    let (mut world, leader) = busy_cluster(rng)?;
    world.set_speed(leader, worn_speed(rng));
    let followers: Vec<NodeId> = world.ids().into_iter().filter(|id| *id != leader).collect();
    for id in &followers {
        world.set_disk_space(*id, DiskSpace::Low);
    }
    expect_elections(&mut world, 0)?;

    world.set_disk_space(followers[0], DiskSpace::Enough);
    expect_elections(&mut world, 1)
}

fn all_cards_are_slow(rng: &mut Rng) -> Result<(), String> {
    let (mut world, _) = busy_cluster(rng)?;
    for id in world.ids() {
        world.set_speed(id, worn_speed(rng));
    }
    expect_elections(&mut world, 0)
}

fn each_card_pauses(rng: &mut Rng) -> Result<(), String> {
    let (mut world, _) = busy_cluster(rng)?;
    world.pauses = Some(Pauses { per_mille: rng.between(10, 250), length: worn_speed(rng) });
    expect_elections(&mut world, 0)
}

/// Leading itself makes a card slow, so no transfer helps.
fn every_leader_is_slow(rng: &mut Rng) -> Result<(), String> {
    let (mut world, mut leader) = busy_cluster(rng)?;
    for transfer in 0..4 {
        world.set_speed(leader, worn_speed(rng));
        let has_successor = |world: &World| world.leader().is_some_and(|now| now != leader);
        let led_ms = world.until(2 * MINUTE_MS, has_successor).ok_or("it still leads")?;
        if transfer > 0 && led_ms < MINUTE_MS {
            return Err(format!("two transfers within {led_ms} ms"));
        }

        world.set_speed(leader, SOUND);
        leader = world.leader().expect("it has a successor");
    }
    Ok(())
}
