//! A network namespace: its interfaces, addresses, routes and ports are invisible from outside.
//!
//! It has no name, so that nothing has to be removed. The kernel deletes it with all its contents once its
//! last process has ended and the last [`Namespace`] is dropped, even when this program is killed.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::thread;

use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space};

use crate::prerequisites::{require_root, required};

#[derive(Clone, Debug)]
pub struct Namespace {
    file: Arc<File>,
}

impl Namespace {
    /// Creates a namespace that contains only a loopback interface, which is up. Needs root.
    pub fn create() -> Namespace {
        require_root();
        required("ip");
        Namespace::new().expect("a network namespace needs root")
    }

    /// Like [`create`](Namespace::create), but returns an error, for callers that can do without a namespace.
    pub fn new() -> io::Result<Namespace> {
        // A separate thread enters the new namespace, so that the caller stays in its own.
        let creator = thread::spawn(|| -> io::Result<File> {
            unshare_network()?;
            File::open("/proc/thread-self/ns/net")
        });
        let namespace = Namespace { file: Arc::new(creator.join().expect("it does not panic")?) };
        namespace.ip("link set lo up")?;
        Ok(namespace)
    }

    /// Runs `work` inside the namespace on a separate thread. Sockets, threads and processes that it creates
    /// belong to the namespace.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let inside = || {
            move_into_link_name_space(self.file.as_fd(), Some(LinkNameSpaceType::Network))
                .expect("root may enter its own namespace");
            work()
        };
        thread::scope(|scope| scope.spawn(inside).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// A path by which `ip` can name this namespace.
    pub(super) fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.file.as_raw_fd())
    }

    /// The number of TCP connections that were attempted from this namespace, successful or not.
    pub fn connections_begun(&self) -> u64 {
        let counters =
            self.run(|| std::fs::read_to_string("/proc/thread-self/net/snmp")).expect("the kernel counts");
        let mut tcp = counters.lines().filter_map(|line| line.strip_prefix("Tcp: "));
        let (names, values) = tcp.next().zip(tcp.next()).expect("names, then values");
        let active_opens = names.split(' ').zip(values.split(' ')).find(|(name, _)| *name == "ActiveOpens");
        active_opens.and_then(|(_, value)| value.parse().ok()).expect("it is among them")
    }

    /// Runs `ip` with one command per line. All of them must succeed.
    pub fn ip(&self, commands: &str) -> io::Result<()> {
        self.run(|| {
            let mut command = Command::new("ip");
            let mut ip = command
                .args(["-batch", "-"])
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(Stdio::piped())
                .spawn()?;
            ip.stdin.take().expect("piped").write_all(commands.as_bytes())?;
            let output = ip.wait_with_output()?;

            let failure = || {
                io::Error::other(format!(
                    "ip: {commands}: {}",
                    String::from_utf8_lossy(&output.stderr).trim()
                ))
            };
            if output.status.success() { Ok(()) } else { Err(failure()) }
        })
    }
}

/// Moves the calling thread into a new network namespace.
#[allow(unsafe_code)]
fn unshare_network() -> io::Result<()> {
    // SAFETY: only a new table of file descriptors could be dangerous to other threads, and none is
    // requested.
    unsafe { rustix::thread::unshare_unsafe(UnshareFlags::NEWNET) }.map_err(io::Error::from)
}
