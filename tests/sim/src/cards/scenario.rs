//! Scenarios with a few boards, each with a limit on how long clients wait.

use raft::{Change, Intent, Membership, NodeId};

use super::{Speed, Timing, World};
use crate::Rng;

/// An event in a working cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// All cards are slow, and nothing else happens. The leader stays, and every write succeeds.
    AllSlow,
    /// The leader dies. Another board leads after one election timeout and the two syncs of an election.
    LeaderDies,
    /// The leader's card hangs, and the leader steps down.
    LeaderHangs,
    /// Like `LeaderHangs`, but the leader cannot reach one of the other boards, and so cannot commit anything
    /// without its own card.
    LeaderHangsApart,
    /// A board with a slow card is added during writes, and becomes a voter.
    SlowNewcomer,
    /// One of three voters is off. A fourth board is added, and dies as soon as it is a voter, or else after
    /// ten seconds. Writes continue.
    NewcomerDies,
    /// Like `NewcomerDies`, but no board dies. The fourth board becomes a voter once the third is back.
    NewcomerWaits,
    /// The leader is replaced during writes.
    LeaderReplaced,
}

const ALL: [Scenario; 8] = [
    Scenario::AllSlow,
    Scenario::LeaderDies,
    Scenario::LeaderHangs,
    Scenario::LeaderHangsApart,
    Scenario::SlowNewcomer,
    Scenario::NewcomerDies,
    Scenario::NewcomerWaits,
    Scenario::LeaderReplaced,
];

const NEWCOMER: NodeId = NodeId(9);
/// Every cluster has a stable leader after this time.
const FIRST_LEADER_MS: u64 = 120_000;
/// The speed of a healthy card.
const FAST: Speed = Speed { least_ms: 2, most_ms: 30 };
/// The longest election timeout of the packaged timing.
const ELECTION_MS: u64 = 2_000;
/// How long a leader's disk may stall with the packaged timing.
const STALL_MS: u64 = 2_000;

impl Scenario {
    /// Runs the scenario that this seed chooses. An error describes what a client would complain about.
    pub fn of_seed(seed: u64) -> Result<(), String> {
        let mut rng = Rng::new(seed);
        let scenario = ALL[rng.index(ALL.len())];
        scenario.play(&mut rng).map_err(|what| format!("{scenario:?}: {what}"))
    }

    pub fn play(self, rng: &mut Rng) -> Result<(), String> {
        match self {
            Scenario::AllSlow => all_slow(rng),
            Scenario::LeaderDies => leader_dies(rng),
            Scenario::LeaderHangs => leader_hangs(rng, false),
            Scenario::LeaderHangsApart => leader_hangs(rng, true),
            Scenario::SlowNewcomer => slow_newcomer(rng),
            Scenario::NewcomerDies => newcomer_with_voter_off(rng, true),
            Scenario::NewcomerWaits => newcomer_with_voter_off(rng, false),
            Scenario::LeaderReplaced => leader_replaced(rng),
        }
    }
}

/// Starts three voters, except those in `off`. Returns the world and its leader, once that is stable.
fn start_cluster(
    rng: &mut Rng,
    timing: Timing,
    speed: Speed,
    off: &[u64],
) -> Result<(World, NodeId), String> {
    let mut world = World::new(rng.draw(), timing, 3, speed, off);
    let leader = world.settle(FIRST_LEADER_MS).ok_or("nobody leads")?;
    Ok((world, leader))
}

fn all_slow(rng: &mut Rng) -> Result<(), String> {
    const WATCHED_MS: u64 = 60_000;
    let least_ms = rng.between(300, 1_200);
    let speed = Speed { least_ms, most_ms: least_ms * 3 / 2 };
    let (mut world, _) = start_cluster(rng, Timing::Packaged, speed, &[])?;

    let term = world.term();
    world.write_every_ms = Some(500);
    world.run(WATCHED_MS);
    world.write_every_ms = None;
    world.run(4 * speed.most_ms);

    let done = world.answered.len() as u64;
    let tried = world.tried;
    let terms = world.term() - term;
    if done == tried && terms == 0 {
        Ok(())
    } else {
        Err(format!("{done} of {tried} writes and {terms} new terms with syncs of {speed:?}"))
    }
}

/// Runs `LeaderDies`, and repeats it once if it fails. Sometimes both remaining boards become candidates at
/// the same moment and neither wins, but not twice in a row.
fn leader_dies(rng: &mut Rng) -> Result<(), String> {
    leader_dies_once(rng).or_else(|_| leader_dies_once(rng))
}

fn leader_dies_once(rng: &mut Rng) -> Result<(), String> {
    // A sync either hardly matters, or takes longer than a candidate waits.
    let least_ms = if rng.chance(300) { rng.between(10, 800) } else { rng.between(1_800, 2_500) };
    let speed = Speed { least_ms, most_ms: least_ms * 5 / 4 };
    let (mut world, leader) = start_cluster(rng, Timing::Packaged, speed, &[])?;
    // Waits until all syncs are done.
    world.run(4 * speed.most_ms);

    world.switch_off(leader);
    let bound = ELECTION_MS + 2 * speed.most_ms + 200;
    let took = world.until(bound, |world| world.leader().is_some());
    took.map(drop).ok_or(format!("nobody leads {bound} ms after the leader died, with syncs of {speed:?}"))
}

/// Runs `LeaderHangs`, or `LeaderHangsApart` if `cut_link` is set.
fn leader_hangs(rng: &mut Rng, cut_link: bool) -> Result<(), String> {
    let (mut world, leader) = start_cluster(rng, Timing::Packaged, FAST, &[])?;
    world.write_every_ms = Some(rng.between(20, 500));
    world.run(5_000);

    if cut_link {
        let other = NodeId(leader.0 % 3 + 1);
        world.cut = Some((leader.min(other), leader.max(other)));
    }
    let hung_at = world.now;
    world.hang(leader);

    // A leader that reaches too few others gets five times as long. Then another board notices and is
    // elected.
    let bound = if cut_link { 5 * STALL_MS + 3 * ELECTION_MS } else { STALL_MS + ELECTION_MS };
    world.run(bound + 5_000);
    let gap = world.longest_gap(hung_at, world.now);
    if gap <= bound {
        Ok(())
    } else {
        Err(format!("no write is done for {gap} ms after the leader's disk hangs"))
    }
}

fn slow_newcomer(rng: &mut Rng) -> Result<(), String> {
    const BOUND_MS: u64 = 30_000;
    let timing = if rng.chance(500) { Timing::BuiltIn } else { Timing::Packaged };
    let (mut world, _) = start_cluster(rng, timing, FAST, &[])?;
    world.write_every_ms = Some(rng.between(5, 100));

    let least_ms = rng.between(300, 1_000);
    let speed = Speed { least_ms, most_ms: least_ms * 5 / 4 };
    world.start(NEWCOMER, Membership::default(), speed);
    add_newcomer(&mut world, Intent::Promote)?;

    let took = world
        .until(BOUND_MS, |world| world.members().is_some_and(|members| members.voters.contains(&NEWCOMER)));
    took.map(drop)
        .ok_or(format!("still a learner after {BOUND_MS} ms, with {timing:?} timing and syncs of {speed:?}"))
}

/// Runs `NewcomerDies` if `dies` is set, and `NewcomerWaits` otherwise.
fn newcomer_with_voter_off(rng: &mut Rng, dies: bool) -> Result<(), String> {
    const WATCHED_MS: u64 = 10_000;
    let (mut world, _) = start_cluster(rng, Timing::Packaged, FAST, &[3])?;
    world.write_every_ms = Some(100);

    world.start(NEWCOMER, Membership::default(), FAST);
    add_newcomer(&mut world, Intent::Promote)?;
    let is_voter = |world: &World| world.members().is_some_and(|members| members.voters.contains(&NEWCOMER));
    world.until(WATCHED_MS, is_voter);

    if dies {
        world.switch_off(NEWCOMER);
        let died_at = world.now;
        world.run(WATCHED_MS);
        let gap = world.longest_gap(died_at, world.now);
        return if gap < ELECTION_MS {
            Ok(())
        } else {
            Err(format!("no write for {gap} ms after the newcomer died"))
        };
    }

    world.start(NodeId(3), Membership::of_voters([1, 2, 3].map(NodeId)), FAST);
    let took = world.until(WATCHED_MS, |world| {
        is_voter(world) && world.members().is_some_and(|members| !members.is_joint())
    });
    took.map(drop).ok_or("everybody is up, and the newcomer is still a learner".into())
}

fn leader_replaced(rng: &mut Rng) -> Result<(), String> {
    /// The longest allowed gap between writes. It is below the shortest election timeout, because clients
    /// must not have to wait until the boards notice that there is no leader.
    const BOUND_MS: u64 = 700;

    let (mut world, leader) = start_cluster(rng, Timing::Packaged, FAST, &[])?;
    world.write_every_ms = Some(rng.between(3, 30));
    world.run(2_000);

    let started_at = world.now;
    world.start(NEWCOMER, Membership::default(), FAST);
    add_newcomer(&mut world, Intent::Replace(leader))?;
    let is_replaced = |world: &World| {
        let members = world.members();
        members.is_some_and(|members| {
            members.voters.contains(&NEWCOMER) && !members.is_joint() && !members.contains(leader)
        })
    };
    world.until(20_000, is_replaced).ok_or("it was never replaced")?;
    world.run(4_000);

    let gap = world.longest_gap(started_at, world.now);
    if gap <= BOUND_MS {
        Ok(())
    } else {
        Err(format!("no write is done for {gap} ms while the leader is replaced"))
    }
}

/// Adds the newcomer as a learner, retrying for up to ten seconds until a leader accepts the change.
fn add_newcomer(world: &mut World, intent: Intent) -> Result<(), String> {
    for _ in 0..100 {
        match world.change(Change::AddLearner(NEWCOMER, intent)) {
            Ok(_) => return Ok(()),
            Err(_) => world.run(100),
        }
    }
    Err("the change was never taken".into())
}
