//! Adds up the summary lines of the test runners, for the last line of a run.

use std::fmt;

#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct TestTotals {
    pub passed: u64,
    pub failed: u64,
    /// The number of tests that this machine cannot run.
    pub skipped: u64,
}

impl TestTotals {
    /// Parses the summary line of nextest's output, and counts timeouts as failures. The `test result` lines
    /// are ignored, because nextest repeats them for each test that failed.
    pub fn of_nextest(output: &str) -> TestTotals {
        let summary = output.lines().rfind(|line| line.trim_start().starts_with("Summary [")).unwrap_or("");
        TestTotals {
            passed: count(summary, "passed"),
            failed: count(summary, "failed") + count(summary, "timed"),
            skipped: 0,
        }
    }

    /// Adds up the result lines of `cargo test`, or of a script that imitates it. These must work without
    /// root, so a few tests print `SKIPPED: ` and pass. Such tests count as skipped instead.
    pub fn of_cargo(output: &str) -> TestTotals {
        let results = || output.lines().filter(|line| line.starts_with("test result: "));
        let sum = |label| results().map(|line| count(line, label)).sum::<u64>();
        let skipped = output.lines().filter(|line| line.contains("SKIPPED: ")).count() as u64;
        TestTotals { passed: sum("passed").saturating_sub(skipped), failed: sum("failed"), skipped }
    }

    pub fn add(&mut self, other: TestTotals) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
    }
}

impl fmt::Display for TestTotals {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }
}

/// Returns the number before `label` in a line such as "ok. 5 passed; 0 failed", or 0 if there is none.
fn count(line: &str, label: &str) -> u64 {
    let words: Vec<&str> = line.split([' ', ';', ',']).filter(|word| !word.is_empty()).collect();
    words.windows(2).find(|pair| pair[1] == label).and_then(|pair| pair[0].parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binaries_add_up_and_a_test_that_skips_itself_did_not_pass() {
        let output = "test mounts ... SKIPPED: needs root\ntest result: ok. 5 passed; 0 failed; 1 ignored\n\
                      test result: FAILED. 2 passed; 3 failed; 0 ignored";
        assert_eq!(TestTotals::of_cargo(output), TestTotals { passed: 6, failed: 3, skipped: 1 });
    }

    #[test]
    fn a_timeout_is_a_failure_and_other_stages_are_not_skipped() {
        let output = "test result: FAILED. 0 passed; 1 failed\n     \
                      Summary [  61.2s] 7 tests run: 4 passed (1 slow), 2 failed, 1 timed out, 400 skipped";
        assert_eq!(TestTotals::of_nextest(output), TestTotals { passed: 4, failed: 3, skipped: 0 });
    }
}
