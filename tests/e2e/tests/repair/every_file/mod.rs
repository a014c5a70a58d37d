//! Whichever file of a data directory is damaged, neither a start nor `cluster recover` makes things worse.
//!
//! A *cell* is one `Layout` of boards, with one or two faults on the first board. Each cell runs on a copy of a
//! stopped, closed cluster (`original`), in a network of its own:
//!
//! 1. The files are damaged (`faults`). They are found by walking the directory, so a new kind is tested too.
//! 2. The owner starts the node twice, recovers, and takes the next step of each refusal (`owner`).
//! 3. After a collection, every value must be served, unless the output has named its loss (`checks`).
//!
//! A failed cell keeps its directory. `commands.log` there has the owner's commands and their output.

mod checks;
mod faults;
mod original;
mod owner;

use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use e2e::{Namespace, require_root};

use faults::Fault;
use original::Original;
use owner::{Outcome, Owner};

const CELLS_AT_ONCE: usize = 3;
/// The files that decide how far a board reaches. `AloneAfterStop` and `LaggingNeighbour` damage only these,
/// and the kinds that `Alone` lacks.
const DECISIVE_FILES: [&str; 6] = ["anchor", "raft", "papers", "state.N ", "MANIFEST", ".sst WrongBit"];

/// The boards beside the damaged one. In a cluster of three, the third board is gone.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Layout {
    Alone,
    /// The only node was stopped before the last writes. In the other layouts, the node was killed after them.
    AloneAfterStop,
    /// The neighbour has every value.
    IntactNeighbour,
    /// The neighbour has missed the last writes.
    LaggingNeighbour,
}

struct Cell<'a> {
    original: &'a Original,
    layout: Layout,
    faults: Vec<Fault>,
}

#[test]
#[ignore = "end-to-end"]
fn all_cells() {
    let selection = std::env::var("RUSTY_KV_TEST_CELLS").unwrap_or_default();
    run_cells(&selection.split(',').collect::<Vec<_>>());
}

#[test]
#[ignore = "end-to-end"]
fn sample() {
    run_cells(&[
        "Alone: papers.toml Zeros.",
        "Alone: raft/formation WrongBit.",
        "Alone: raft/log.N WrongBit.",
        "Alone: state.N/CURRENT Missing.",
        "IntactNeighbour: state.N Missing.",
        "LaggingNeighbour: anchor Empty.",
    ]);
}

/// Runs the cells whose names contain one of the patterns, and reports all that fail.
fn run_cells(patterns: &[&str]) {
    require_root();
    let [one_board, three_boards] = [1, 3]
        .map(|boards| thread::spawn(move || Original::create(boards)))
        .map(|creation| creation.join().expect("the cluster is filled"));

    let mut cells = Vec::new();
    for (layout, original) in [
        (Layout::Alone, &one_board),
        (Layout::AloneAfterStop, &one_board),
        (Layout::IntactNeighbour, &three_boards),
        (Layout::LaggingNeighbour, &three_boards),
    ] {
        let combinations = faults::combinations(&original.data_dir(layout));
        cells.extend(combinations.into_iter().map(|faults| Cell { original, layout, faults }));
    }
    let faults_after_kill: Vec<String> =
        cells.iter().filter(|cell| cell.layout == Layout::Alone).map(Cell::fault_names).collect();
    cells.retain(|cell| {
        let names = cell.fault_names();
        matches!(cell.layout, Layout::Alone | Layout::IntactNeighbour)
            || DECISIVE_FILES.iter().any(|file| names.contains(file))
            || !faults_after_kill.contains(&names)
    });

    for pattern in patterns {
        assert!(cells.iter().any(|cell| cell.name().contains(pattern)), "no cell is called {pattern:?}");
    }
    cells.retain(|cell| patterns.iter().any(|pattern| cell.name().contains(pattern)));

    let queue = Mutex::new(cells.iter());
    let next_cell = || queue.lock().unwrap().next();
    let failures: Vec<String> = thread::scope(|scope| {
        let work =
            || std::iter::from_fn(next_cell).filter_map(|cell| cell.try_run().err()).collect::<Vec<_>>();
        let workers: Vec<_> = (0..CELLS_AT_ONCE).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    assert!(
        failures.is_empty(),
        "{} of {} cells fail:\n{}",
        failures.len(),
        cells.len(),
        failures.join("\n")
    );
}

impl Cell<'_> {
    fn name(&self) -> String {
        format!("{:?}: {}.", self.layout, self.fault_names())
    }

    fn fault_names(&self) -> String {
        self.faults.iter().map(Fault::to_string).collect::<Vec<_>>().join(" and ")
    }

    /// Runs the cell in a new network, where its nodes have their original ports. A panic becomes the error.
    fn try_run(&self) -> Result<(), String> {
        let start = Instant::now();
        let result = thread::scope(|scope| scope.spawn(|| Namespace::create().run(|| self.run())).join());
        match result {
            Ok(outcome) => {
                println!("ok {} {outcome:?} after {} s", self.name(), start.elapsed().as_secs());
                Ok(())
            }
            Err(panic) => {
                println!("FAILED {}", self.name());
                Err(format!("{} {}", self.name(), panic.downcast_ref::<String>().map_or("", String::as_str)))
            }
        }
    }

    fn run(&self) -> Outcome {
        let mut owner = Owner::new(self.original, self.layout);
        for fault in &self.faults {
            fault.inflict(owner.nodes[0].data_dir());
        }
        let files_before = checks::Files::read(owner.nodes[0].data_dir());

        let outcome = owner.rescue();
        match outcome {
            Outcome::Restarted | Outcome::Recovered => {
                checks::assert_values_kept(self, &owner, &files_before)
            }
            Outcome::NeedsBackup => {
                checks::assert_backup_is_justified(self);
                checks::assert_nothing_erased(self, &owner, &files_before);
                owner.restore_backup();
            }
        }
        owner.nodes.iter().for_each(e2e::Node::assert_no_panic);
        outcome
    }

    /// Whether a fault has hit a path that begins with `prefix`.
    fn damages(&self, prefix: &str) -> bool {
        self.faults.iter().any(|fault| fault.path.to_string_lossy().starts_with(prefix))
    }
}
