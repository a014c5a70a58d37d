//! Collects how long each test took from the output of cargo's test binaries, to show where the time of a run
//! goes.

use std::time::Duration;

/// How many tests the report lists.
const SLOWEST: usize = 10;
/// The report leaves out tests that are faster than this.
const THRESHOLD: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub struct Times(Vec<(Duration, String)>);

impl Times {
    /// Processes one line of output. Lines about a test look like `test a::b ... ok <1.234s>`.
    pub fn read(&mut self, line: &str) {
        let parts = line.strip_prefix("test ").and_then(|rest| rest.split_once(" ... "));
        let Some((test, outcome)) = parts else { return };
        let seconds = outcome.rsplit_once('<').and_then(|(_, time)| time.strip_suffix("s>")?.parse().ok());
        if let Some(took) = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) {
            self.0.push((took, test.to_owned()));
        }
    }

    pub fn add(&mut self, other: Times) {
        self.0.extend(other.0);
    }

    /// The slowest tests, one line for each.
    pub fn lines(mut self) -> impl Iterator<Item = String> {
        self.0.retain(|(took, _)| *took >= THRESHOLD);
        self.0.sort_by(|a, b| b.cmp(a));
        self.0.into_iter().take(SLOWEST).map(|(took, test)| format!("{:>6.1} s  {test}", took.as_secs_f64()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_the_slowest_tests() {
        let mut times = Times::default();
        for line in [
            "test quick ... ok <0.002s>",
            "test a::slow ... ok <1.500s>",
            "test b::slower - should panic ... FAILED <12.000s>",
            "test left_out ... ignored, runs the cluster",
            "test result: ok. 2 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 13.50s",
        ] {
            times.read(line);
        }
        let lines: Vec<String> = times.lines().collect();
        assert_eq!(lines, ["  12.0 s  b::slower - should panic", "   1.5 s  a::slow"]);
    }

    #[test]
    fn list_is_limited() {
        let mut times = Times::default();
        (1..=2 * SLOWEST).for_each(|seconds| times.read(&format!("test t{seconds} ... ok <{seconds}.000s>")));
        let lines: Vec<String> = times.lines().collect();
        assert_eq!((lines.len(), lines[0].as_str()), (SLOWEST, "  20.0 s  t20"));
    }
}
