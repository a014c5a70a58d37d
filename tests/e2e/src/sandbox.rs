//! Runs a test that changes system files. It gets a private `/etc` and `/run`, and a network with only loopback.
//! The machine sees none of the changes, and the kernel discards them when the test's processes have ended.

use std::process::Command;

use rustix::thread::UnshareFlags;

use crate::lan::Namespace;
use crate::output::run_tool;

/// The script that mounts the private `/run` and `/etc`. Its last line hides the settings of an installed
/// rusty-kv.
const MOUNTS: &str = "
    mount --make-rprivate /
    mount -t tmpfs -o mode=755 run /run
    mkdir /run/etc /run/etc-work
    mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/etc-work etc /etc
    mkdir -p /etc/rusty-kv
    mount -t tmpfs -o mode=755 settings /etc/rusty-kv";

/// Runs `test` in a new sandbox, on its own runtime. Needs root.
pub fn in_sandbox(test: impl AsyncFnOnce() + Send) {
    Namespace::create().run(|| {
        unshare_mounts();
        run_tool(Command::new("sh").args(["-ec", MOUNTS])).expect("root may mount file systems");
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
        runtime.expect("threads start").block_on(test());
    });
}

/// Moves this thread into a new mount namespace, which the threads and processes that it starts inherit.
#[allow(unsafe_code)]
fn unshare_mounts() {
    // SAFETY: only a new table of file descriptors could be dangerous to other threads, and none is requested.
    let result = unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNS) };
    result.expect("a mount namespace needs root");
}
