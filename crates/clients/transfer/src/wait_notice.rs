//! Shows a notice while a command waits for a slow cluster.

use std::time::Duration;

use tokio::time::timeout;

/// How long to wait before the notice. An election takes less time, and so causes none.
pub const NOTICE_AFTER: Duration = Duration::from_secs(3);

/// Awaits `work`. If that takes long, calls `notify` once with a message for the user, and keeps waiting.
pub async fn with_notice<T>(work: impl Future<Output = T>, notify: impl FnOnce(&str)) -> T {
    let mut work = std::pin::pin!(work);
    if let Ok(output) = timeout(NOTICE_AFTER, &mut work).await {
        return output;
    }
    notify("rusty-kv: the cluster does not answer yet; waiting for it");
    work.await
}
