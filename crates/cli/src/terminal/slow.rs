//! Says that a command waits for the cluster, if that takes longer than a user sits still.

use std::time::Duration;

use tokio::time::timeout;

/// An election takes less.
const NOTICE_AFTER: Duration = Duration::from_secs(3);

/// Calls `tell` if the first answer of the cluster takes long. The work goes on all the same.
pub async fn with_notice<T>(work: impl Future<Output = T>, notify: impl FnOnce(&str)) -> T {
    let mut work = std::pin::pin!(work);
    match timeout(NOTICE_AFTER, &mut work).await {
        Ok(done) => done,
        Err(_) => {
            notify("rusty-kv: the cluster does not answer yet; waiting for it");
            work.await
        }
    }
}
