//! The result of a playbook.

use std::process::Command;

pub struct Run {
    pub said: String,
    succeeded: bool,
}

impl Run {
    pub(super) fn of(mut playbook: Command) -> Run {
        let output = playbook.output().expect("Ansible starts");
        let said =
            [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
        Run { said, succeeded: output.status.success() }
    }

    /// The steps that changed something, each as `STEP: BOARD`.
    pub fn steps_that_changed(&self) -> Vec<String> {
        let mut step = "";
        let mut changed = Vec::new();
        for line in self.said.lines() {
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
    pub fn went_well(self) -> Run {
        assert!(self.succeeded, "{}", self.said);
        self
    }

    /// The playbook must have failed, and its message must contain the reason and the remedy.
    #[track_caller]
    pub fn stopped_with(self, words: &[&str]) -> Run {
        assert!(
            !self.succeeded && words.iter().all(|word| self.said.contains(word)),
            "{words:?}: {}",
            self.said
        );
        self
    }
}
