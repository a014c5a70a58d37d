//! Stops the tasks that are left when a command has ended, in bounded time and without further output.

use std::panic;
use std::time::Duration;

use tokio::runtime::Runtime;

/// How long the exit waits for threads. One may be blocked forever in a read of stdin.
const EXIT_GRACE: Duration = Duration::from_millis(100);

pub fn shut_down(runtime: Runtime) {
    // A task that is still being polled finds its subtasks cancelled, and its `expect` fails. That only unwinds a
    // task that was to be dropped anyway, so it is not reported.
    let previous_hook = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if !panic.payload_as_str().is_some_and(|message| message.contains("JoinError::Cancelled")) {
            previous_hook(panic);
        }
    }));

    // Not `shutdown_background`: it detaches threads while they exit, which can crash in glibc 2.36.
    runtime.shutdown_timeout(EXIT_GRACE);
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::thread;

    use tokio::runtime::Builder;
    use tokio::task::spawn_blocking;

    use super::*;

    #[test]
    fn cancelled_subtask_is_not_reported_but_a_bug_is() {
        const THREAD: &str = "shutdown-test";
        let (report, reported) = channel();
        let other_tests = panic::take_hook();
        panic::set_hook(Box::new(move |panic| match thread::current().name() {
            Some(THREAD) => drop(report.send(panic.payload_as_str().unwrap_or_default().to_owned())),
            _ => other_tests(panic),
        }));

        for has_bug in [false, true] {
            let runtime = Builder::new_multi_thread().worker_threads(1).thread_name(THREAD).build().unwrap();
            let (running, task_state) = channel();
            let (resume, resumed) = channel();
            runtime.spawn(async move {
                running.send(()).unwrap();
                resumed.recv().unwrap();
                assert!(!has_bug, "a bug");
                spawn_blocking(|| ()).await.expect("it does not panic");
            });

            task_state.recv().unwrap();
            shut_down(runtime);
            resume.send(()).unwrap();
            task_state.recv().expect_err("the task has ended");
        }
        assert_eq!(Vec::from_iter(reported.try_iter()), ["a bug"]);
    }
}
