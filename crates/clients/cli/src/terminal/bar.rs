//! A progress bar on stderr, shown only if a user can see it.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

use crate::terminal::{console::Console, stall_notice};

/// The progress of a single transfer: a spinner until the size is known, and then a bar.
pub struct TransferBar {
    bar: ProgressBar,
}

impl TransferBar {
    pub fn new(console: &Console) -> TransferBar {
        TransferBar { bar: shown(console, "{spinner} {bytes} {bytes_per_sec}") }
    }

    /// Makes the bar name `awaited` whenever it stands still.
    pub fn waiting_for(self, awaited: &'static str) -> TransferBar {
        stall_notice::show_on(&self.bar, move || awaited);
        self
    }

    /// Shows that `done` bytes have been transferred. `total` is `None` while the size is unknown.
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

/// Creates a progress bar on stderr, hidden unless the console shows progress. It is cleared when dropped.
pub(super) fn shown(console: &Console, template: &str) -> ProgressBar {
    let target =
        if console.shows_progress() { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
    ProgressBar::with_draw_target(None, target)
        .with_style(style(template))
        .with_finish(ProgressFinish::AndClear)
}

/// Returns the style of a template, with room for a `stall_notice` in front.
pub(super) fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(&format!("{{prefix}}{template}")).expect("the template is a constant")
}
