//! The result of a playbook.

use std::process::Command;

use crate::output::output_text;

/// The output and the outcome of a playbook that has ended.
pub struct PlaybookRun {
    /// Standard output, followed by standard error.
    pub text: String,
    succeeded: bool,
}

impl PlaybookRun {
    /// Runs the command until it ends.
    pub(super) fn of(mut playbook: Command) -> PlaybookRun {
        let output = playbook.output().expect("Ansible starts");
        let text = output_text(&output);
        PlaybookRun { text, succeeded: output.status.success() }
    }

    /// The steps that changed something, each as `STEP: BOARD`.
    pub fn steps_that_changed(&self) -> Vec<String> {
        let mut step = "";
        let mut changed = Vec::new();
        for line in self.text.lines() {
            match (line.strip_prefix("TASK ["), line.strip_prefix("changed: [")) {
                (Some(task), _) => step = task.split(']').next().unwrap_or_default(),
                (_, Some(board)) => {
                    changed.push(format!("{step}: {}", board.split([']', ' ']).next().unwrap_or_default()))
                }
                _ => {}
            }
        }
        changed
    }

    /// The output from the last task on.
    pub fn last_task(&self) -> &str {
        self.text.rsplit("TASK [").next().unwrap_or_default()
    }

    /// Asserts that the playbook failed before any change, and that its last task printed all of `words`.
    #[track_caller]
    pub fn assert_refusal(self, words: &[&str]) {
        assert!(words.iter().all(|word| self.last_task().contains(word)), "{words:?}: {}", self.text);
        assert_eq!(self.assert_failure(&[]).steps_that_changed(), [""; 0]);
    }

    #[track_caller]
    pub fn assert_success(self) -> PlaybookRun {
        assert!(self.succeeded, "{}", self.text);
        self
    }

    /// Asserts that the playbook failed, and that its output contains all of `words`, which should name the
    /// reason and the remedy.
    #[track_caller]
    pub fn assert_failure(self, words: &[&str]) -> PlaybookRun {
        assert!(
            !self.succeeded && words.iter().all(|word| self.text.contains(word)),
            "{words:?}: {}",
            self.text
        );
        self
    }
}
