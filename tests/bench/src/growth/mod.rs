//! Measures the cost of a node's routine work as the pictures of two cameras accumulate. No cost may grow
//! with the number of pictures.
//!
//! - `camera_node` is the node under measurement, and `cameras` and `page` are its clients.
//! - `costs` measures the CPU time of each task.
//! - `busy` measures the peak memory while everything happens at once.
//! - `catch_up` measures a new node in a cluster of three, and `refill` does so on models of SD cards.
//!   `new_node` has the steps that both take.
//!
//! The node skips its syncs while it is filled, but not while it is measured. With `--beside-build`, that
//! program writes the pictures, and both builds take turns on the same data directory.

mod busy;
mod camera_node;
mod cameras;
mod catch_up;
mod costs;
mod new_node;
mod page;
mod refill;

use std::{
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use e2e::binary;

pub use self::catch_up::catch_up;
use self::{camera_node::CameraNode, costs::Figure};
use super::{Scale, Table};

/// A size just large enough for a picture to be stored as a blob.
const PICTURE_BYTES: usize = 66_000;
/// The two numbers of pictures that are compared.
const PICTURES: [u64; 2] = [10_000, 100_000];
const TINY_BYTES: usize = 400;
const TINY_PICTURES: u64 = 1_000_000;
const BUSY_S: u64 = 150;

/// Prints the costs at two sizes of one data directory. If there is another build, it writes all pictures, and
/// the two builds take turns on its data.
pub async fn growth(scale: Scale, other_build: Option<&Path>) {
    let this_build = binary("server");
    let builds: Vec<&Path> = other_build.into_iter().chain([this_build.as_path()]).collect();
    let mut node = CameraNode::open(builds[0], PICTURE_BYTES, None).await;

    // Indexed by build, and then by size.
    let mut figures: Vec<Vec<Vec<Figure>>> = vec![Vec::new(); builds.len()];
    for pictures in PICTURES {
        node.use_program(builds[0]);
        node.fill(scale.of(pictures)).await;
        for (program, figures) in builds.iter().zip(&mut figures) {
            node.use_program(program);
            figures.push(costs::measure(&mut node).await);
        }
    }

    for (program, figures) in builds.iter().zip(figures) {
        println!("\none node, pictures of {} KB: {}", PICTURE_BYTES / 1_000, program.display());
        let mut table = Table::new("large", "usual");
        for (usual, large) in figures[0].iter().zip(&figures[1]) {
            table.add(large.what, large.value, Some(usual.value));
        }
        table.print();
    }
}

/// Prints the peak memory of a node with a million tiny blobs and, if `with_costs`, the same costs as
/// `growth`. The data in `persistent_dir` stays for the next run.
pub async fn million(scale: Scale, persistent_dir: Option<&Path>, with_costs: bool) {
    let mut node = CameraNode::open(&binary("server"), TINY_BYTES, persistent_dir).await;
    node.fill(scale.of(TINY_PICTURES)).await;

    if with_costs {
        let figures = costs::measure(&mut node).await;
        println!("\none node, blobs of {TINY_BYTES} bytes");
        let mut table = Table::new("rusty-kv", "-");
        for figure in figures {
            table.add(figure.what, figure.value, None);
        }
        table.print();
    }

    busy::measure(&mut node, Duration::from_secs(scale.of(BUSY_S).max(BUSY_S / 10))).await;
}

fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

/// Sorts `times`, which must not be empty, and returns the given percentile.
fn percentile(times: &mut [Duration], percent: usize) -> Duration {
    times.sort_unstable();
    times[(times.len() - 1) * percent / 100]
}

/// A command that runs beside a measurement. It is killed when this is dropped.
struct Background(Child);

impl Background {
    fn start(mut command: Command) -> Background {
        Background(command.stdout(Stdio::null()).spawn().expect("the binary starts"))
    }

    /// Returns whether the command has exited. Panics if it has failed.
    fn is_done(&mut self) -> bool {
        let status = self.0.try_wait().expect("it can be waited for");
        status.inspect(|status| assert!(status.success(), "a command has failed: {status}")).is_some()
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
