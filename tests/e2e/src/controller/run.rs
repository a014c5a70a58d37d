//! The result of a playbook.

use std::process::Command;

use crate::output::output_text;

pub struct Run {
    pub text: String,
    succeeded: bool,
}

impl Run {
    pub(super) fn of(mut playbook: Command) -> Run {
        let output = playbook.output().expect("Ansible starts");
        let text = output_text(&output);
        Run { text, succeeded: output.status.success() }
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

    #[track_caller]
    pub fn assert_success(self) -> Run {
        assert!(self.succeeded, "{}", self.text);
        self
    }

    /// The playbook must have failed, and its message must contain the reason and the remedy.
    #[track_caller]
    pub fn assert_failure(self, words: &[&str]) -> Run {
        assert!(
            !self.succeeded && words.iter().all(|word| self.text.contains(word)),
            "{words:?}: {}",
            self.text
        );
        self
    }
}
