//! The sandbox that the decoder process enters, irreversibly, before it reads a picture.
//!
//! A seccomp filter leaves the process its pipes and its memory: it cannot touch files, sockets or other
//! processes. Resource limits bound its memory and CPU time by the needs of the largest picture, and forbid
//! core dumps. When memory is short, the kernel kills this process first.

use std::{env::consts::ARCH, fs, io};

use rustix::process::{Resource, Rlimit, getrlimit, setpriority_process, setrlimit};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};

/// The limit on CPU time: several times what the largest pictures take on a PC.
const CPU_MAX_S: u64 = 20;
const NICENESS_MAX: i32 = 19;
/// The `oom_score_adj` that makes the OOM killer choose this process first.
const OOM_SCORE_MAX: &str = "1000";

/// The system calls that the decoder may make. All others fail with `EPERM`.
const ALLOWED_SYSCALLS: [libc::c_long; 17] = [
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_brk,
    libc::SYS_mmap,
    libc::SYS_mremap,
    libc::SYS_munmap,
    libc::SYS_madvise,
    libc::SYS_mprotect,
    // Rust's runtime: locks, hash tables, and the handler for stack overflows.
    libc::SYS_futex,
    libc::SYS_getrandom,
    libc::SYS_sigaltstack,
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_exit,
    libc::SYS_exit_group,
];

/// Sandboxes this process, which must have only one thread. After an error, it must not decode anything.
pub fn enter(memory_bytes: usize) -> io::Result<()> {
    // These two may fail: on a system that forbids them, the limits below still apply.
    let _ = setpriority_process(None, NICENESS_MAX);
    let _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE_MAX);

    for (resource, limit) in [
        (Resource::Data, memory_bytes as u64),
        (Resource::Cpu, CPU_MAX_S),
        (Resource::Nofile, 0),
        (Resource::Fsize, 0),
        (Resource::Core, 0),
    ] {
        let limit = Some(getrlimit(resource).maximum.map_or(limit, |hard_limit| hard_limit.min(limit)));
        setrlimit(resource, Rlimit { current: limit, maximum: limit })?;
    }

    // The filter comes last, because it forbids the calls above.
    restrict_system_calls().map_err(io::Error::other)
}

/// Lets the process run only when a core has nothing else to do. Where that is forbidden, it has only the
/// niceness from `enter`. Call this before `enter`, whose filter would block it.
#[allow(unsafe_code)]
pub fn use_idle_priority() {
    // SAFETY: the parameters are valid during the call, and may be all zero.
    unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &std::mem::zeroed()) };
}

/// Installs the seccomp filter on the calling thread.
fn restrict_system_calls() -> seccompiler::Result<()> {
    let rules = ALLOWED_SYSCALLS.into_iter().map(|call| (call, Vec::new())).collect();
    let filter = SeccompFilter::new(
        rules,
        SeccompAction::Errno(libc::EPERM as u32),
        SeccompAction::Allow,
        ARCH.try_into()?,
    )?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}

#[cfg(test)]
mod tests {
    use std::{net::UdpSocket, process::Command, thread};

    use rustix::process::{getpid, test_kill_process};

    use super::*;

    #[test]
    fn files_sockets_and_processes_are_out_of_reach() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let process = getpid();
        let attempts = || {
            [
                fs::read(&file).is_ok(),
                fs::rename(&file, &file).is_ok(),
                UdpSocket::bind("127.0.0.1:0").is_ok(),
                Command::new("true").status().is_ok(),
                test_kill_process(process).is_ok(),
            ]
        };

        let restricted = || restrict_system_calls().map(|()| attempts()).unwrap();
        assert_eq!(thread::scope(|scope| scope.spawn(restricted).join().unwrap()), [false; 5]);
        assert_eq!(attempts(), [true; 5]);
    }
}
