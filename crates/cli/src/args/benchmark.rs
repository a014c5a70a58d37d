//! The arguments of `benchmark`.

use std::time::Duration;

use super::parse_duration;

#[derive(clap::Args)]
pub struct Benchmark {
    /// The longest time for each of the six measurements
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "3s")]
    pub time: Duration,
}
