//! Compares the checker with another one, that of stateright, on small random histories. Half of them are
//! executed by a correct or faulty register, the other half are invented. Long histories are too much for the
//! other checker, so they are made invalid in a way that needs no comparison.

mod real;
mod reference;
mod scene;

use std::collections::BTreeMap;

use fastrand::Rng;
use linearizability::{Action, History, Operation, STEPS_MAX, Verdict, check};

use real::Fault;
use scene::{Scene, Size, Source};

const HISTORIES: u64 = 120_000;
const SMALL: Size = Size { clients_max: 4, operations_min: 2, operations_max: 8 };
/// The least share that the accepted and the rejected histories must each have.
const SHARE_MIN_PERCENT: u64 = 20;

const LONG_HISTORIES: u64 = 200;
const LONG: Size = Size { clients_max: 6, operations_min: 80, operations_max: 160 };
const LONG_STEPS_MAX: u64 = 20_000;

const SOURCES: [Source; 12] = [
    Source::Sound,
    Source::Faulty(Fault::LostWrite),
    Source::Faulty(Fault::StaleRead),
    Source::Faulty(Fault::StaleCondition),
    Source::SwappedRead,
    Source::Reordered,
    Source::Invented,
    Source::Invented,
    Source::Invented,
    Source::Invented,
    Source::Invented,
    Source::Invented,
];

#[test]
fn two_checkers_that_share_nothing_agree_on_every_history() {
    // For each source: the numbers of accepted and rejected histories.
    let mut counts: BTreeMap<String, [u64; 2]> = BTreeMap::new();
    let mut rejected = 0;
    for seed in 0..HISTORIES {
        let source = SOURCES[(seed % SOURCES.len() as u64) as usize];
        let scene = Scene::play(Rng::with_seed(seed), SMALL, source);
        let history = History::from(scene.operations.clone());
        let verdict = check(&history, STEPS_MAX);

        let shown = || format!("seed {seed}, {source:?}:\n{}", format_operations(&scene));
        let accepted = match verdict {
            Verdict::Ok => true,
            Verdict::Violation(_) => false,
            Verdict::NoVerdict { .. } => panic!("{verdict:?} on so short a history; {}", shown()),
        };
        assert!(
            accepted == reference::accepts(&scene.operations),
            "the other checker says otherwise than {verdict:?}; {}",
            shown()
        );
        assert!(accepted || scene.is_corrupted, "nothing was done wrong, yet {verdict:?}; {}", shown());

        counts.entry(format!("{source:?}")).or_default()[usize::from(!accepted)] += 1;
        rejected += u64::from(!accepted);
    }

    println!("accepted and rejected: {counts:?}");
    let rejected_percent = rejected * 100 / HISTORIES;
    assert!(
        (SHARE_MIN_PERCENT..=100 - SHARE_MIN_PERCENT).contains(&rejected_percent),
        "too one-sided to prove anything: {counts:?}"
    );
    for (source, [_, rejected]) in &counts {
        assert!(
            *rejected > 0 || *source == format!("{:?}", Source::Sound),
            "what {source} does wrong was never found out: {counts:?}"
        );
    }
}

/// About one in ten operations has an unknown outcome. A stale read after them makes the search try
/// everything else first.
#[test]
fn long_histories_get_no_wrong_verdict() {
    let mut found_out = 0;
    for seed in 0..LONG_HISTORIES {
        let sound = Scene::play(Rng::with_seed(seed), LONG, Source::Sound).operations;
        assert_eq!(check(&History::from(sound.clone()), LONG_STEPS_MAX), Verdict::Ok, "seed {seed}");

        let end = sound
            .iter()
            .map(|operation| operation.returned.unwrap_or(operation.called))
            .max()
            .unwrap_or_default();
        let at_end = |action, after| Operation {
            client: u64::MAX,
            key: 1,
            action,
            called: end + after,
            returned: Some(end + after + 1),
        };
        let (first, second) = (u64::MAX - 1, u64::MAX);
        let stale = [
            at_end(Action::Write { value: first }, 1),
            at_end(Action::Write { value: second }, 3),
            at_end(Action::Read { found: Some(first) }, 5),
        ];

        match check(&History::from([&sound[..], &stale[..]].concat()), LONG_STEPS_MAX) {
            Verdict::Ok => panic!("seed {seed}: a stale read was accepted"),
            Verdict::Violation(_) => found_out += 1,
            Verdict::NoVerdict { .. } => {}
        }
    }

    println!("found out: {found_out} of {LONG_HISTORIES}");
    assert!(
        found_out >= LONG_HISTORIES / 2,
        "only {found_out} of {LONG_HISTORIES} stale reads were found out"
    );
}

fn format_operations(scene: &Scene) -> String {
    scene.operations.iter().map(|operation| format!("  {operation}   {operation:?}\n")).collect()
}
