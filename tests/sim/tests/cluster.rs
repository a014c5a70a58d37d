//! A small part of the stage `sim` that takes only seconds: no property is violated under any fault, the same
//! seed produces the same run, and each class of faults takes effect.

use sim::{Rng, run::Plan, runner, seeds, summary::Summary};

const SEEDS: u64 = 120;
const TWICE_SEEDS: u64 = 12;

#[test]
fn no_property_is_violated() {
    seeds::each(SEEDS, |seed| match runner::run(Plan::of(seed)).broken {
        None => Ok(()),
        Some(broken) => Err(broken.to_string()),
    });
}

#[test]
fn runs_are_deterministic() {
    let mut traces = std::collections::BTreeSet::new();
    for seed in 0..TWICE_SEEDS {
        let (first, second) = (runner::run(Plan::of(seed)), runner::run(Plan::of(seed)));
        assert_eq!(first, second, "seed {seed}");
        traces.insert(first.report.trace);
    }
    assert_eq!(traces.len() as u64, TWICE_SEEDS);
}

#[test]
fn every_fault_and_property_is_exercised() {
    let mut summary = Summary::default();
    let first = Rng::new(1).between(0, 1 << 40);
    let mut answers = [0; 12];
    let mut moved = 0;
    let mut commands = 0;

    for seed in first..first + SEEDS {
        let outcome = runner::run(Plan::of(seed));
        let seen = outcome.report.answers;
        let of_objects = [seen.copied, seen.completed, seen.relayed, seen.retired, seen.restored];
        moved += seen.moved;
        commands |= seen.commands;
        let of_transactions = [seen.transacted, seen.untrue, seen.ended, seen.locked];
        let of_watchers = [seen.watched, seen.watched_on, seen.watch_restarts];
        let counts = of_objects.into_iter().chain(of_transactions).chain(of_watchers);
        answers.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        summary.take(Plan::of(seed), &outcome);
    }

    assert_eq!((summary.failed, summary.gaps()), (0, vec![]));
    assert!(answers.iter().all(|sum| *sum > SEEDS / 2), "{answers:?} events of each kind prove little");
    assert!(moved > SEEDS / 10, "{moved} moves prove little");
    let missing: Vec<_> =
        samples::Kind::ALL.iter().filter(|kind| commands & 1 << **kind as u32 == 0).collect();
    assert!(missing.is_empty(), "never committed: {missing:?}");
}
