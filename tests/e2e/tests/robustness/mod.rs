//! The cameras go on, or the owner is told, whatever the cause.
//!
//! A seed chooses a workload and faults (`plan`) for three real boards with full cards. A `run` records what can be
//! seen from outside (`history`), and the `checks` judge only that. The harness helps the cluster as systemd
//! would (`unit`), and types the commands that `status` names (`owner`).
//!
//! Each board runs a node and keepalived in its own network, with the packaged timing, on a 256 MiB card that
//! is full from the start. `site` scales down the low mark (16 MiB), the write buffer (1 MiB), the retained
//! log (2 MiB) and `notify add --after` (10 s).
//!
//! To add an operation, extend `plan::Operation` and `user`; to add a fault, `plan::Fault` and `faults`.
//!
//! Amid faults, any loss of the oldest pictures is accepted. A second test checks how many stay (`space`).

mod board;
mod checks;
mod damage;
mod faults;
mod history;
mod machine;
mod owner;
mod plan;
mod random;
mod run;
mod site;
pub mod space;
mod status;
mod timeline;
mod unit;
mod user;
mod workload;

use std::panic::{AssertUnwindSafe, RefUnwindSafe, catch_unwind};
use std::time::Duration;

use e2e::{Cluster, on_lan, required};

use history::Recorder;
use plan::{BOARDS, Plan};
use run::Run;

/// The seeds to run, such as `7`, `1,4,9` or `1-10`.
const SEEDS_VARIABLE: &str = "RUSTY_KV_ROBUSTNESS_SEEDS";
/// How long the faults of each seed go on.
const SECONDS_VARIABLE: &str = "RUSTY_KV_ROBUSTNESS_SECONDS";
/// How often each seed goes through the operations of `space`.
const ROUNDS_VARIABLE: &str = "RUSTY_KV_ROBUSTNESS_ROUNDS";
/// In two minutes, this seed has damage on every board, a moved camera folder, and a first board that is cut
/// off and fills up.
const DEFAULT_SEEDS: &str = "21";
const DEFAULT_SECONDS: &str = "120";
const DEFAULT_ROUNDS: &str = "1";

#[test]
#[ignore = "end-to-end"]
fn cameras_go_on_or_the_owner_is_told() {
    required("keepalived");
    required("curl");
    let seconds = setting(SECONDS_VARIABLE, DEFAULT_SECONDS).parse().expect(SECONDS_VARIABLE);
    for_each_seed(|seed| run_seed(seed, seconds));
}

#[test]
#[ignore = "end-to-end"]
fn a_full_card_keeps_the_pictures_that_fit() {
    let rounds = setting(ROUNDS_VARIABLE, DEFAULT_ROUNDS).parse().expect(ROUNDS_VARIABLE);
    for_each_seed(|seed| {
        println!("{SEEDS_VARIABLE}={seed} {ROUNDS_VARIABLE}={rounds} cargo xtask test robustness");
        space::run_seed(seed, rounds);
    });
}

fn setting(name: &str, default: &str) -> String {
    std::env::var(name).ok().filter(|value| !value.is_empty()).unwrap_or(default.into())
}

/// Runs every selected seed, and fails at the end if any of them has panicked.
fn for_each_seed(run: impl Fn(u64) + RefUnwindSafe) {
    let mut failed = parse_seeds(&setting(SEEDS_VARIABLE, DEFAULT_SEEDS)).expect(SEEDS_VARIABLE);
    failed.retain(|seed| catch_unwind(|| run(*seed)).is_err());
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}

/// Runs the cameras amid the faults of one seed. Panics if a check is violated, so that the logs are kept.
fn run_seed(seed: u64, seconds: u64) {
    println!("{SEEDS_VARIABLE}={seed} {SECONDS_VARIABLE}={seconds} cargo xtask test robustness");
    on_lan(BOARDS as u8, async |lan| {
        let plan = Plan::new(seed, Duration::from_secs(seconds));
        if !plan.has_ipv6 {
            lan.boards.iter().for_each(|board| board.disable_ipv6());
        }

        let mut cluster = Cluster::on_lan(&format!("robustness-{seed}"), &lan.boards);
        let (site, mut boards) = site::set_up(&mut cluster, &lan).await;

        let recorder = Recorder::start();
        let mut run = Run { site: &site, boards: &mut boards, recorder: &recorder };
        let carry_out = AssertUnwindSafe(|| run.carry_out(seed, &plan, &lan));
        let ended = tokio::task::block_in_place(|| catch_unwind(carry_out));

        let history = recorder.history();
        let mut failures = match ended {
            Ok(()) => checks::violations(&history),
            Err(_) => vec!["the run could not be completed".into()],
        };
        let panicked = boards.iter().filter(|board| board.node.process.count_logged("panicked") > 0);
        failures.extend(panicked.map(|board| format!("{} has panicked", board.name())));

        println!("seed {seed}: {}", timeline::summary(&history));
        println!("{}", timeline::timeline(&history, recorder.began));
        assert!(
            failures.is_empty(),
            "seed {seed} failed:\n{}\nreplay: {SEEDS_VARIABLE}={seed} {SECONDS_VARIABLE}={seconds} cargo xtask test robustness",
            failures.join("\n").replace("\n\n", "\n")
        );
    });
}

fn parse_seeds(list: &str) -> Option<Vec<u64>> {
    let mut seeds = Vec::new();
    for item in list.split(',') {
        let (first, last) = item.split_once('-').unwrap_or((item, item));
        seeds.extend(first.parse::<u64>().ok()?..=last.parse().ok()?);
    }
    Some(seeds).filter(|seeds| !seeds.is_empty())
}

#[test]
fn seeds_are_listed_or_given_as_ranges() {
    assert_eq!(parse_seeds("7,1-3"), Some(vec![7, 1, 2, 3]));
    assert_eq!([parse_seeds("3-1"), parse_seeds("one")], [None, None]);
}
