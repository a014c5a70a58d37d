//! Measures how a cluster of three performs on cards of different speeds. The result is for people to read.

use super::{Speed, Timing, World, world::WRITE_TIMEOUT_MS};

/// The mean duration of a sync, for each row of the table.
const SYNCS_MS: [u64; 8] = [5, 50, 200, 500, 800, 1_000, 1_500, 2_500];
const RUNS: u64 = 20;
const WATCHED_MS: u64 = 100_000;
const WRITE_EVERY_MS: u64 = 500;
/// The time that is counted for a cluster that still has no leader.
const TIMEOUT_MS: u64 = 120_000;

/// Returns a Markdown table of writes, terms, gaps and failover time for each sync duration, which varies by
/// a quarter. The values are means of several runs.
pub fn table() -> String {
    let mut lines = vec![
        format!(
            "three boards, the packaged timing, a write every {WRITE_EVERY_MS} ms for {} s; means of {RUNS} \
             runs",
            WATCHED_MS / 1_000
        ),
        "| sync | writes done | new terms | longest gap | leader dies: next one leads after |".into(),
        "|---:|---:|---:|---:|---:|".into(),
    ];

    for sync_ms in SYNCS_MS {
        let speed = Speed { least_ms: sync_ms * 3 / 4, most_ms: sync_ms * 5 / 4 };
        let runs: Vec<ScenarioRun> = (0..RUNS).map(|seed| ScenarioRun::measure(seed, speed)).collect();
        let mean = |value: fn(&ScenarioRun) -> u64| runs.iter().map(value).sum::<u64>() as f64 / RUNS as f64;
        lines.push(format!(
            "| {} ms | {:.0} of {} | {:.1} | {:.1} s | {:.1} s |",
            sync_ms,
            mean(|run| run.writes_done),
            WATCHED_MS / WRITE_EVERY_MS,
            mean(|run| run.new_terms),
            mean(|run| run.gap_ms) / 1_000.0,
            mean(|run| run.failover_ms) / 1_000.0,
        ));
    }
    lines.join("\n")
}

/// The measurements of one run: a period of writes, and then the leader's death.
struct ScenarioRun {
    writes_done: u64,
    new_terms: u64,
    /// The longest time without an acknowledged write.
    gap_ms: u64,
    failover_ms: u64,
}

impl ScenarioRun {
    fn measure(seed: u64, speed: Speed) -> ScenarioRun {
        let mut world = World::new(seed, Timing::Packaged, 3, speed, &[]);
        world.settle(TIMEOUT_MS);

        let started_at = world.now;
        let term = world.term();
        world.write_every_ms = Some(WRITE_EVERY_MS);
        world.run(WATCHED_MS);
        let new_terms = world.term() - term;
        let gap_ms = world.longest_gap(started_at, world.now);

        // Let the writes in flight finish or time out before counting them.
        world.write_every_ms = None;
        world.run(WRITE_TIMEOUT_MS);
        let writes_done = world.answered.len() as u64;

        // Whatever happened before, wait for a leader and then switch it off.
        world.until(TIMEOUT_MS, |world| world.settled_leader().is_some());
        if let Some(leader) = world.leader() {
            world.switch_off(leader);
        }
        let failover_ms = world.until(TIMEOUT_MS, |world| world.leader().is_some()).unwrap_or(TIMEOUT_MS);

        ScenarioRun { writes_done, new_terms, gap_ms, failover_ms }
    }
}
