//! Ends a node's process without running exit handlers.
//!
//! Some threads may still be inside RocksDB at this point: they read, or they close a database, which takes
//! seconds on a full disk. The usual exit destroys the static objects of C++ while such a thread uses them,
//! and the thread then aborts the process. The usual exit also waits for the database's own threads, which
//! may wait for the disk for ever. So the process ends without any of that. Nothing is lost, because what was
//! acknowledged is durable at any time.

use std::ffi::c_int;

/// Ends the process at once, with this exit code. Its threads stop where they are.
pub fn exit(code: u8) -> ! {
    log::logger().flush();
    exit_at_once(code.into())
}

/// The system's `_exit`. It may be called with any number, at any time and from any thread.
#[allow(unsafe_code)]
fn exit_at_once(code: c_int) -> ! {
    unsafe extern "C" {
        safe fn _exit(code: c_int) -> !;
    }
    _exit(code)
}
