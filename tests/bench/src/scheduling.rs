//! The scheduling policy for clients that share the processors with the servers they measure.

/// Makes this thread wait for a free processor when it wakes up.
///
/// Otherwise each answer lets a client take the processor from a server that has more answers to send.
/// Neither the programs nor the threads that this thread starts inherit the policy.
#[allow(unsafe_code)]
pub fn use_batch_scheduling() {
    let priority = libc::sched_param { sched_priority: 0 };
    // SAFETY: the kernel only reads the parameter, which outlives the call.
    let result =
        unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH | libc::SCHED_RESET_ON_FORK, &priority) };
    assert_eq!(result, 0, "{}", std::io::Error::last_os_error());
}
