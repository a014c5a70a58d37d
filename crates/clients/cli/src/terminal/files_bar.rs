//! One progress bar over many files, shown only if a user can see it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::ProgressBar;

use crate::terminal::{
    bar::{shown, style},
    console::Console,
    stall_notice,
    text::counted,
};

/// A progress bar that counts files and bytes. Clones share the same bar.
#[derive(Clone)]
pub struct FilesBar {
    bar: ProgressBar,
    counts: Arc<FileCounts>,
}

#[derive(Default)]
struct FileCounts {
    done: AtomicU64,
    /// The number of all files; 0 until they have been counted.
    total: AtomicU64,
    /// The number of local files that are being read ahead of their transfer.
    reading: AtomicU64,
}

/// One file's contribution to a `FilesBar`. Its bytes are taken back if the transfer starts again.
pub struct FileShare {
    files: FilesBar,
    size: u64,
    moved: u64,
}

impl FilesBar {
    /// Creates a bar that names `awaited` whenever it stands still.
    pub fn new(console: &Console, awaited: &'static str) -> FilesBar {
        let bar = shown(console, "{spinner} {msg} {bytes} {bytes_per_sec}");
        let files = FilesBar { bar, counts: Arc::default() };

        let counts = files.counts.clone();
        stall_notice::show_on(&files.bar, move || {
            if counts.reading.load(Ordering::Relaxed) > 0 { stall_notice::DISK } else { awaited }
        });
        files
    }

    /// Creates a bar that is never drawn, for files that are reported individually.
    pub fn hidden() -> FilesBar {
        FilesBar { bar: ProgressBar::hidden(), counts: Arc::default() }
    }

    pub fn is_shown(&self) -> bool {
        !self.bar.is_hidden()
    }

    /// Sets the totals once all files are counted, which turns the spinner into a bar.
    pub fn expect(&self, files: u64, bytes: u64) {
        self.counts.total.store(files, Ordering::Relaxed);
        self.bar.set_style(style("{msg} {bytes}/{total_bytes} {bytes_per_sec} {eta} {wide_bar}"));
        self.bar.set_length(bytes);
        self.update_message();
    }

    /// Begins a file of this size.
    pub fn begin(&self, size: u64) -> FileShare {
        FileShare { files: self.clone(), size, moved: 0 }
    }

    /// Prints something above the bar.
    pub fn print_above<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    pub fn clear(&self) {
        self.bar.finish_and_clear();
    }

    fn update_message(&self) {
        let done = self.counts.done.load(Ordering::Relaxed);
        let total = self.counts.total.load(Ordering::Relaxed);
        self.bar.set_message(match total {
            0 => counted(done, "file"),
            total => format!("{done}/{total} files"),
        });
    }
}

impl FileShare {
    /// Awaits a read of the local file. Meanwhile, a bar that stands still names the disk.
    pub async fn while_reading<T>(&self, read: impl Future<Output = T>) -> T {
        self.files.counts.reading.fetch_add(1, Ordering::Relaxed);
        let result = read.await;
        self.files.counts.reading.fetch_sub(1, Ordering::Relaxed);
        result
    }

    /// Sets the number of bytes transferred, counted from the beginning of the file.
    pub fn moved(&mut self, moved: u64) {
        match moved.checked_sub(self.moved) {
            Some(more) => self.files.bar.inc(more),
            None => self.files.bar.dec(self.moved - moved),
        }
        self.moved = moved;
    }

    /// Counts the file and all its bytes as done. A file that has failed must not be counted.
    pub fn end(mut self) {
        self.moved(self.size);
        self.files.counts.done.fetch_add(1, Ordering::Relaxed);
        self.files.update_message();
    }
}
