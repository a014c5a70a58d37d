//! `cargo xtask soak`: simulates one seed after another until the time is up.

use crate::args::SoakArgs;
use crate::shell;
use crate::stage;

pub fn run(args: &SoakArgs) -> Result<(), String> {
    let mut soak = stage::simulator("run");
    soak.args(["--", "soak", "--minutes", &args.minutes.to_string()]);
    if let Some(seed) = args.seed {
        soak.args(["--seed", &seed.to_string()]);
    }
    shell::run(&mut soak)
}
