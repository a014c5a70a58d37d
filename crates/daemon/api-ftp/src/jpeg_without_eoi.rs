//! Checks whether a JPEG without an end marker (EOI, "end of image") is complete. Some cameras never write
//! the marker.

use store::{Handle, UploadedValue};
use thumbnails::Coverage;
use tokio::{sync::Semaphore, task::spawn_blocking};
use tokio_stream::StreamExt as _;

/// The largest file that is checked, because the check reads it into memory. A larger one cannot be judged.
const WITHOUT_EOI_MAX_BYTES: u64 = 16 << 20;
/// How many files are checked at once. Further ones wait.
const CONCURRENT_FILES_MAX: usize = 1;

static PERMITS: Semaphore = Semaphore::const_new(CONCURRENT_FILES_MAX);

/// Reads an uploaded JPEG back, and returns whether it has all its pixels.
pub async fn coverage(store: &Handle, uploaded: &UploadedValue) -> store::Result<Coverage> {
    if uploaded.size() > WITHOUT_EOI_MAX_BYTES {
        return Ok(Coverage::Unknown);
    }

    let _permit = PERMITS.acquire().await.expect("the semaphore is never closed");
    let mut download = store.reread(uploaded, uploaded.size()).await?;
    let mut file = Vec::with_capacity(uploaded.size() as usize);
    while let Some(chunk) = download.next().await.transpose()? {
        file.extend_from_slice(&chunk);
    }

    // The task is cancelled if the node stops.
    Ok(spawn_blocking(move || thumbnails::coverage(&file)).await.unwrap_or(Coverage::Unknown))
}
