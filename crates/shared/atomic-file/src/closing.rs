//! Closes written files, and reports the errors that dropping a `File` ignores.
//!
//! A network share may accept a write, and report its failure only at the next `close`. It does so once, to
//! whichever duplicate of the descriptor is closed first, so the close of a duplicate must be checked too.
//! Closing waits for the share, but is no sync.

use std::{
    fs::File,
    io::{self, Write as _},
    os::fd::IntoRawFd as _,
    path::Path,
};

/// Closes a file. After an error the file is closed too, but may lack any of the bytes written to it.
#[allow(unsafe_code)]
pub fn close(file: File) -> io::Result<()> {
    // SAFETY: `into_raw_fd` gives up the ownership of the descriptor, so nothing else uses or closes it.
    let status = unsafe { libc::close(file.into_raw_fd()) };
    if status == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Reports the errors that [`close`] would report now, but leaves the file open, and its `flock` held.
pub fn close_duplicate(file: &File) -> io::Result<()> {
    close(file.try_clone()?)
}

/// Like `std::fs::write`, but checks the close. It is neither atomic nor durable.
pub fn write(path: impl AsRef<Path>, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes.as_ref())?;
    close(file)
}
