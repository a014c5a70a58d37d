//! Collects the failed tests and their reasons from the output of cargo's test binaries, to repeat them at
//! the end of a long run.

/// Maximum length of a reason in the summary. The full text is further up in the output.
const REASON_CHARS: usize = 300;

#[derive(Debug, Default)]
pub struct Failures {
    section: Section,
    found: Vec<Failure>,
}

#[derive(Debug, Default, PartialEq)]
enum Section {
    /// Outside the part of the output that describes failed tests.
    #[default]
    Elsewhere,
    /// In the output of a failed test.
    Output,
    /// In the failure message of a test.
    Reason,
}

#[derive(Debug)]
struct Failure {
    test: String,
    reason: String,
}

impl Failures {
    /// Processes one line of output.
    pub fn read(&mut self, line: &str) {
        if line.starts_with("test result: ") {
            self.section = Section::Elsewhere;
        } else if line == "failures:" {
            self.section = Section::Output;
        } else if self.section != Section::Elsewhere {
            self.read_failure(line);
        }
    }

    fn read_failure(&mut self, line: &str) {
        if let Some(test) = line.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" stdout ----")) {
            self.found.push(Failure { test: test.into(), reason: String::new() });
            self.section = Section::Output;
            return;
        }
        let Some(failure) = self.found.last_mut() else { return };
        if self.section == Section::Reason {
            if line.is_empty() || line.starts_with("note: ") || line == "stack backtrace:" {
                self.section = Section::Output;
            } else {
                failure.reason += &format!(" {}", line.trim());
            }
        } else if let Some(reason) = beginning_of_reason(line).filter(|_| failure.reason.is_empty()) {
            failure.reason = reason.into();
            self.section = Section::Reason;
        }
    }

    /// One line for each failure.
    pub fn lines(self) -> impl Iterator<Item = String> {
        self.found.into_iter().map(|Failure { test, reason }| {
            let reason: String = reason.chars().take(REASON_CHARS).collect();
            format!("FAILED {test}: {reason}").trim_end_matches(": ").to_owned()
        })
    }
}

/// Returns the start of the failure message if the line reports a panic or a returned error.
fn beginning_of_reason(line: &str) -> Option<&str> {
    match line.strip_prefix("thread '") {
        Some(panic) => panic.split_once(" panicked at ").map(|(_, location)| location),
        None => line.strip_prefix("Error: "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines_of(output: &str) -> Vec<String> {
        let mut failures = Failures::default();
        output.lines().for_each(|line| failures.read(line));
        failures.lines().collect()
    }

    #[test]
    fn lists_failed_tests_with_their_messages() {
        let output = "test a::b ... FAILED\n\nsuccesses:\n\n---- c stdout ----\nthread 'c' (7) panicked at \
                      x.rs:1:1:\nas it should\n\n\
                      successes:\n    c\n\nfailures:\n\n---- a::b stdout ----\nhaving begun\n\n\
                      thread 'a::b' (8) panicked at tests/b.rs:5:9:\nassertion `left == right` failed\n  \
                      left: 1\n right: 2\n\
                      note: run with `RUST_BACKTRACE=1`\n\n---- d stdout ----\nError: \"no power\"\n\n---- e \
                      stdout ----\n\n\
                      failures:\n    a::b\n    d\n    e\n\ntest result: FAILED. 1 passed; 3 failed;\nError: \
                      of another program\n";
        assert_eq!(
            lines_of(output),
            [
                "FAILED a::b: tests/b.rs:5:9: assertion `left == right` failed left: 1 right: 2",
                "FAILED d: \"no power\"",
                "FAILED e"
            ]
        );
    }

    #[test]
    fn truncates_long_messages() {
        let output = format!("failures:\n---- a stdout ----\nError: {}\n", "é".repeat(2 * REASON_CHARS));
        assert_eq!(lines_of(&output)[0].chars().count(), "FAILED a: ".len() + REASON_CHARS);
    }
}
