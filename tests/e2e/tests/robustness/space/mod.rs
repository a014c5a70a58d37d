//! A full card keeps the pictures that fit.
//!
//! A seed chooses operations (`plan`) for three real `boards`. A `run` gives each of them to an ideal store
//! too (`space_model`), and the `checks` compare what is left. It ends at the first violation, because the two stores
//! differ from then on.
//!
//! A node evicts ahead of need by a multiple of the last minute's uploads. At the speed of a test, that would excuse
//! the loss of half the card. So a day's uploads arrive in *time lapse*: the other files on the card make way for them,
//! the node restarts and thus forgets the rate, and the other files grow back while it evicts.
//!
//! The storage settings are scaled down as in the parent module, and there is no thumbnail cache. Other files
//! leave space for 96 MB of pictures. A refused upload or command fails the test too, and so does a node that
//! does not free space within 90 s.

mod boards;
mod checks;
mod plan;
mod run;

use e2e::Namespace;
use tokio::runtime::Runtime;

pub use boards::{Boards, FULL_FREE_BYTES};
use plan::Plan;
use run::Run;

/// Runs the operations of one seed. Panics if a check is violated, so that the log is kept.
pub fn run_seed(seed: u64, rounds: usize) {
    on_boards(&format!("space-{seed}"), async |boards| {
        let plan = Plan::new(seed, rounds);
        Run::new(boards, seed, plan.large_bytes).carry_out(&plan).await;
    });
}

/// Runs `test` on new boards. They get a network of their own, whose speed can be limited, and where no other
/// test takes the ports during a restart.
pub fn on_boards(name: &str, test: impl AsyncFnOnce(Boards) + Send) {
    Namespace::create()
        .run(|| Runtime::new().unwrap().block_on(async { test(Boards::start(name).await).await }));
}
