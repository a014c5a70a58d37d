//! A progress bar on stderr, shown only if a user can see it.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

use crate::terminal::console::Console;

pub struct TransferBar {
    bar: ProgressBar,
}

impl TransferBar {
    pub fn new(console: &Console) -> TransferBar {
        TransferBar { bar: shown(console, "{spinner} {bytes} {bytes_per_sec}") }
    }

    /// Called as bytes move.
    pub fn moved(&self, done: u64, total: Option<u64>) {
        if let Some(total) = total.filter(|total| self.bar.length() != Some(*total)) {
            self.bar.set_style(style("{bytes}/{total_bytes} {bytes_per_sec} {eta} {wide_bar}"));
            self.bar.set_length(total);
        }
        self.bar.set_position(done);
    }

    /// Prints something above the bar.
    pub fn print_above(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }
}

/// A progress bar on stderr that is only drawn on a terminal. It is cleared when it is dropped.
pub(super) fn shown(console: &Console, template: &str) -> ProgressBar {
    let target =
        if console.shows_progress() { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
    ProgressBar::with_draw_target(None, target)
        .with_style(style(template))
        .with_finish(ProgressFinish::AndClear)
}

pub(super) fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template).expect("the template is a constant")
}
