//! Shows the progress of a backup or a restore: a bar, with messages above it.

use std::sync::Arc;

use backup::progress::{FileProgress, Progress};

use super::{
    console::Console,
    files_bar::{FileShare, FilesBar},
};

struct TerminalProgress {
    console: Console,
    bar: FilesBar,
}

/// Adapts a console and a bar to the `Progress` trait of the crate `backup`.
pub fn on_terminal(console: &Console, bar: &FilesBar) -> Arc<dyn Progress> {
    // Tasks may outlive a borrowed console.
    Arc::new(TerminalProgress { console: Console::new(console.format, console.quiet), bar: bar.clone() })
}

impl Progress for TerminalProgress {
    fn message(&self, text: &str) {
        self.bar.print_above(|| self.console.message(text));
    }

    fn warn(&self, text: &str) {
        self.bar.print_above(|| self.console.warn(text));
    }

    fn begin(&self, size: u64) -> Box<dyn FileProgress> {
        Box::new(self.bar.begin(size))
    }
}

impl FileProgress for FileShare {
    fn moved(&mut self, bytes: u64) {
        FileShare::moved(self, bytes);
    }

    fn end(self: Box<Self>) {
        FileShare::end(*self);
    }
}
