//! The output of `benchmark` with `-o json`. Fields are only ever added.

use serde::Serialize;

/// One measurement of `benchmark`.
#[derive(Serialize)]
pub struct Measurement {
    /// `write`, `read` (linearizable), `upload` or `download`.
    pub operation: &'static str,
    pub value_bytes: usize,
    /// Number of requests in flight.
    pub clients: usize,
    pub requests: usize,
    pub requests_per_s: f64,
    pub median_ms: f64,
    pub p99_ms: f64,
}
