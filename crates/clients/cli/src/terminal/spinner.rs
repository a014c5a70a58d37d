//! A line on stderr that says what the program waits for, shown only if a user can see it.

use indicatif::ProgressBar;

use crate::terminal::{bar::shown, console::Console, escape::escape};

pub struct Spinner {
    bar: ProgressBar,
}

impl Spinner {
    pub fn new(console: &Console) -> Spinner {
        Spinner { bar: shown(console, "{spinner} {msg}") }
    }

    pub fn set_message(&self, text: &str) {
        self.bar.set_message(escape(text.as_bytes()));
        self.bar.tick();
    }

    /// Prints something else above the line.
    pub fn print_above(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }
}
