//! Writes to stdout, and closes it once.
//!
//! A network share may report a failed write only at a close, so one close must be checked. A mount of rclone
//! finishes the file at the first close of any descriptor, so no duplicate of stdout may be closed earlier.

use std::fs::File;
use std::io::{self, Write as _};
use std::sync::Mutex;

use client::standard;

/// The duplicate of stdout that is written to; `None` before the first write, and after `close`.
static DUPLICATE: Mutex<Option<File>> = Mutex::new(None);

/// Writes all bytes, without a buffer.
pub fn write(bytes: &[u8]) -> io::Result<()> {
    let mut duplicate = DUPLICATE.lock().expect("a write does not panic");
    let file = match &mut *duplicate {
        Some(file) => file,
        None => duplicate.insert(standard::stdout()?),
    };
    file.write_all(bytes)
}

/// Reports the failures of earlier writes. Does nothing if there was no write since the last call.
pub fn close() -> io::Result<()> {
    let duplicate = DUPLICATE.lock().expect("a write does not panic").take();
    duplicate.map_or(Ok(()), atomic_file::close)
}
