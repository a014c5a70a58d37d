//! Ends or restarts a node's process without running exit handlers.
//!
//! Some threads may still be inside RocksDB at this point: they read, or they close a database, which takes
//! seconds on a full disk. The usual exit destroys the static objects of C++ while such a thread uses them,
//! and the thread then aborts the process. The usual exit also waits for the database's own threads, which
//! may wait for the disk for ever. So the process ends without any of that. Nothing is lost, because what was
//! acknowledged is durable at any time.

use std::{env, ffi::c_int, io, os::unix::process::CommandExt as _, process::Command};

/// Ends the process at once, with this exit code. Its threads stop where they are.
pub fn exit(code: u8) -> ! {
    log::logger().flush();
    exit_at_once(code.into())
}

/// Replaces the process at once by a new run of the same command, so that this works without a service manager too.
/// Returns only if that fails.
pub fn restart() -> io::Error {
    log::logger().flush();
    let mut args = env::args_os();
    match env::current_exe() {
        Ok(program) => Command::new(program).arg0(args.next().unwrap_or_default()).args(args).exec(),
        Err(error) => error,
    }
}

/// The system's `_exit`. It may be called with any number, at any time and from any thread.
#[allow(unsafe_code)]
fn exit_at_once(code: c_int) -> ! {
    unsafe extern "C" {
        safe fn _exit(code: c_int) -> !;
    }
    _exit(code)
}
