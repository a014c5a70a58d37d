//! The login for which the running task serves a request.
//!
//! Only the leader knows all revocations, so every write carries its login to the leader. The gRPC listener
//! sets the login around each request, so that no service has to pass it on. A service that writes from a
//! task of its own uses [`inherit`].

tokio::task_local! {
    static LOGIN: Option<u64>;
}

/// Returns the id of the current login; `None` for the node's own work, for access keys, over the local
/// socket, and in an open cluster.
pub fn get() -> Option<u64> {
    LOGIN.try_with(|login| *login).ok().flatten()
}

/// Runs `work` with `login` as the current login.
pub fn scope<F: Future>(login: Option<u64>, work: F) -> impl Future<Output = F::Output> {
    LOGIN.scope(login, work)
}

/// Keeps the current login for work that is about to be spawned.
pub fn inherit<F: Future>(work: F) -> impl Future<Output = F::Output> {
    scope(get(), work)
}
