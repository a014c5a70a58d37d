//! Waits for tasks without mistaking the end of the process for a bug.

use std::{future::pending, panic::resume_unwind};

use tokio::task::{JoinError, JoinSet, spawn_blocking};

/// Waits for all tasks, and returns their results in the order of completion.
///
/// [`JoinSet::join_all`] panics if a runtime that is shutting down cancels these tasks before the caller.
/// This function waits to be cancelled too.
pub async fn join_all<T: 'static>(mut tasks: JoinSet<T>) -> Vec<T> {
    let mut results = Vec::new();
    while let Some(joined) = tasks.join_next().await {
        results.push(unless_cancelled(joined).await);
    }
    results
}

/// Runs `work` on a blocking thread. Never returns if the runtime ends first, so work that was not done
/// cannot pass for done.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    unless_cancelled(spawn_blocking(work).await).await
}

/// Returns a task's result, or resumes its panic. Never returns if the task was cancelled.
async fn unless_cancelled<T>(joined: Result<T, JoinError>) -> T {
    match joined {
        Ok(result) => result,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        Err(_) => pending().await,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_cancelled_task_causes_neither_a_panic_nor_a_partial_result() {
        let mut tasks = JoinSet::new();
        tasks.spawn(pending::<()>()).abort();
        assert!(tokio::time::timeout(Duration::from_millis(20), join_all(tasks)).await.is_err());
    }
}
