//! Counts tests, based on the output of cargo's test binaries. The simulator's seeds and planted bugs are counted
//! apart, and never as tests.

/// A test that finds at run time that it cannot run on this machine prints a line that begins with this,
/// followed by the reason.
const SKIP_MARK: &str = "SKIPPED: ";

#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub struct Tally {
    pub passed: u64,
    pub failed: u64,
    pub skipped: u64,
    /// Ignored in this run. The stage or test that does run them counts them.
    pub ignored: u64,
    /// Tests that skipped themselves in the current binary. Its result line, which is still to come, counts
    /// them as passed.
    unsettled: u64,
    seeds_run: u64,
    seeds_failed: u64,
    bugs_found: u64,
    bugs_missed: u64,
}

impl Tally {
    /// Processes one line of output. Returns the reason if the line says that a test was skipped.
    pub fn read<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        if let Some(reason) = line.strip_prefix(SKIP_MARK) {
            self.skipped += 1;
            self.unsettled += 1;
            return Some(reason);
        }
        if let Some(counts) = line.strip_prefix("test result: ") {
            self.passed += count(counts, "passed").saturating_sub(self.unsettled);
            self.unsettled = 0;
            self.failed += count(counts, "failed");
            self.ignored += count(counts, "ignored");
        } else if let Some(counts) = line.strip_prefix("simulator seeds: ") {
            self.seeds_run += count(counts, "run");
            self.seeds_failed += count(counts, "failed");
        } else if let Some(counts) = line.strip_prefix("planted bugs: ") {
            self.bugs_found += count(counts, "found");
            self.bugs_missed += count(counts, "missed");
        }
        None
    }

    pub fn one_skipped() -> Tally {
        Tally { skipped: 1, ..Tally::default() }
    }

    /// Whether no test was run or skipped.
    pub fn is_blank(&self) -> bool {
        (self.passed, self.failed, self.skipped) == (0, 0, 0)
    }

    pub fn is_success(&self, no_skips: bool) -> bool {
        self.failed == 0 && !(no_skips && self.skipped > 0)
    }

    pub fn add(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.skipped += other.skipped;
        self.ignored += other.ignored;
        self.seeds_run += other.seeds_run;
        self.seeds_failed += other.seeds_failed;
        self.bugs_found += other.bugs_found;
        self.bugs_missed += other.bugs_missed;
    }

    pub fn tests(&self) -> String {
        format!("{} passed, {} failed, {} skipped", self.passed, self.failed, self.skipped)
    }

    /// `None` if the simulator did not run.
    pub fn simulation(&self) -> Option<String> {
        let Tally { seeds_run, seeds_failed, bugs_found, bugs_missed, .. } = *self;
        (seeds_run > 0).then(|| {
            format!(
                "{seeds_run} seeds, {seeds_failed} of them failed; {bugs_found} of {} planted bugs found",
                bugs_found + bugs_missed
            )
        })
    }
}

/// The number before `what` in "ok. 5 passed; 0 failed; 1 ignored; ...".
fn count(counts: &str, what: &str) -> u64 {
    let words: Vec<&str> = counts.split([' ', ';', ',', '.']).filter(|word| !word.is_empty()).collect();
    let number = words.windows(2).find(|pair| pair[1] == what).map(|pair| pair[0]);
    number.and_then(|number| number.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_all(lines: &[&str]) -> Tally {
        let mut tally = Tally::default();
        for line in lines {
            tally.read(line);
        }
        tally
    }

    #[test]
    fn results_of_several_binaries_add_up() {
        let tally = read_all(&[
            "running 6 tests",
            "test passed::failed ... ok",
            "test result: ok. 5 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.00s",
            "test result: FAILED. 2 passed; 3 failed; 0 ignored; 0 measured; 7 filtered out; finished in \
             1.20s",
        ]);
        assert_eq!(tally, Tally { passed: 7, failed: 3, ignored: 1, ..Tally::default() });
    }

    #[test]
    fn seeds_and_planted_bugs_are_not_tests() {
        let mut total = read_all(&["test result: ok. 10 passed; 0 failed"]);
        assert_eq!(total.simulation(), None);
        total.add(read_all(&[
            "simulator seeds: 5000 run, 3 failed",
            "planted bugs: 71 found, 1 missed",
            "test result: FAILED. 2 passed; 2 failed; 0 ignored",
        ]));
        assert_eq!(total.tests(), "12 passed, 2 failed, 0 skipped");
        assert_eq!(total.simulation().unwrap(), "5000 seeds, 3 of them failed; 71 of 72 planted bugs found");
    }

    #[test]
    fn a_test_that_skips_itself_did_not_pass() {
        let tally = read_all(&[
            "SKIPPED: needs root",
            "test result: ok. 2 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out",
        ]);
        assert_eq!(tally, Tally { passed: 1, skipped: 1, ..Tally::default() });
        assert!(tally.is_success(false) && !tally.is_success(true));
    }
}
