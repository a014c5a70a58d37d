//! The standard streams as this program received them.
//!
//! Rust opens `/dev/null` in place of a standard stream that is closed when the program starts. A value read
//! from there would be empty, and data written there would be lost with exit code 0. This module therefore
//! checks beforehand which streams are closed, and reports what the system would have reported: bad file
//! descriptor.

use std::fs::{File, canonicalize, read_link};
use std::io;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::io::{Errno, fcntl_getfd};
use rustix::stdio;

/// The most symbolic links that are followed to find a descriptor. `/dev/stdout` has two.
const LINKS_MAX: usize = 8;

static STDIN_CLOSED: AtomicBool = AtomicBool::new(false);
static STDOUT_CLOSED: AtomicBool = AtomicBool::new(false);

// SAFETY: the C library calls the functions that this section lists before `main`. This one makes two system
// calls and stores two flags, for which Rust's runtime need not be ready.
#[allow(unsafe_code)]
#[used]
#[unsafe(link_section = ".init_array")]
static BEFORE_MAIN: extern "C" fn() = record_closed_streams;

extern "C" fn record_closed_streams() {
    STDIN_CLOSED.store(fcntl_getfd(stdio::stdin()).is_err(), Ordering::Relaxed);
    STDOUT_CLOSED.store(fcntl_getfd(stdio::stdout()).is_err(), Ordering::Relaxed);
}

/// Returns an unbuffered duplicate of stdin. Fails if the program was started with stdin closed.
pub fn stdin() -> io::Result<File> {
    duplicate_if_open(&STDIN_CLOSED, stdio::stdin())
}

/// Returns an unbuffered duplicate of stdout. Fails if the program was started with stdout closed.
pub fn stdout() -> io::Result<File> {
    duplicate_if_open(&STDOUT_CLOSED, stdio::stdout())
}

/// Whether the program was started without a stdout.
pub fn is_stdout_closed() -> bool {
    STDOUT_CLOSED.load(Ordering::Relaxed)
}

/// Returns an unbuffered duplicate of stderr.
pub fn stderr() -> io::Result<File> {
    stdio::stderr().try_clone_to_owned().map(File::from)
}

/// Returns the file descriptor of this process that `path` stands for, such as 1 for `/dev/stdout` and
/// `/dev/fd/1`; `None` for an ordinary path.
pub fn descriptor(path: &Path) -> Option<u32> {
    let fd_directory = canonicalize("/proc/self/fd").ok()?;

    // Follow one link at a time: resolving the whole path would lead past the descriptor, to its file.
    let mut path = path.to_path_buf();
    for _ in 0..LINKS_MAX {
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        let directory = parent.unwrap_or(Path::new("."));
        if canonicalize(directory).ok()? == fd_directory {
            return path.file_name()?.to_str()?.parse().ok();
        }
        path = directory.join(read_link(&path).ok()?);
    }
    None
}

fn duplicate_if_open(closed: &AtomicBool, stream: BorrowedFd<'_>) -> io::Result<File> {
    if closed.load(Ordering::Relaxed) {
        return Err(Errno::BADF.into());
    }
    stream.try_clone_to_owned().map(File::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_that_stand_for_descriptors_are_known() {
        for (path, number) in
            [("/dev/stdin", 0), ("/dev/stdout", 1), ("/dev/fd/2", 2), ("/proc/self/fd/7", 7)]
        {
            assert_eq!(descriptor(Path::new(path)), Some(number), "{path}");
        }
        for path in ["/dev/null", "photo.jpg"] {
            assert_eq!(descriptor(Path::new(path)), None, "{path}");
        }
    }
}
