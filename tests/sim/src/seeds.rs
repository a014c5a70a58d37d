//! Runs a property with many seeds.

use std::{
    env,
    panic::{AssertUnwindSafe, catch_unwind},
    thread,
};

/// Runs `property` for each seed in `0..count`, or only for the one in the environment variable `SIM_SEED`.
///
/// # Panics
/// Panics at the first seed whose run violates the property or panics.
pub fn each(count: u64, mut property: impl FnMut(u64) -> Result<(), String>) {
    let seeds = match env::var("SIM_SEED") {
        Ok(seed) => {
            let seed: u64 = seed.parse().expect("SIM_SEED is a number");
            seed..seed + 1
        }
        Err(_) => 0..count,
    };

    for seed in seeds {
        let broken = match catch_unwind(AssertUnwindSafe(|| property(seed))) {
            Ok(Ok(())) => continue,
            Ok(Err(broken)) => broken,
            Err(_) => "panicked (see above)".into(),
        };

        // The test harness names each thread after its test.
        let test = thread::current().name().unwrap_or_default().to_owned();
        panic!("seed {seed}: {broken}\nreplay: SIM_SEED={seed} cargo test -p sim {test}");
    }
}
