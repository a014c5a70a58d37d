//! What commands say about the disks when these are nearly full.

use std::time::Duration;

use client::{Client, Error, Kind, Reason};
use proto::v1::{Bucket, StatusResponse};

use crate::{
    bucket_rules::deletes_oldest,
    terminal::{escape::escape, program::program, quote::quote, text::size},
};

/// A disk is nearly full below this share of its low mark. Eviction keeps a camera's card at 150 to 200 percent.
const NEARLY_FULL_PERCENT: u64 = 250;
/// Longest wait for the nodes. The work is done, and their answers only add a remark.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);

/// The least free space among the members that are nearly full, if any is.
pub async fn free_bytes_if_nearly_full(client: &Client) -> Option<u64> {
    let survey = client.survey(SURVEY_TIMEOUT).await;
    let statuses = survey.answers.iter().map(|(_, status)| status);
    let members = statuses.filter(|status| !status.cluster_id.is_empty());
    members.filter(|status| is_nearly_full(status)).map(|status| status.free_bytes).min()
}

fn is_nearly_full(status: &StatusResponse) -> bool {
    status.free_bytes < status.low_mark_bytes.saturating_mul(NEARLY_FULL_PERCENT) / 100
}

/// What becomes of the files below `prefix` that have just entered the trash of `bucket`, on a nearly full disk.
pub fn trash_remark(bucket: &Bucket, buckets: &[Bucket], prefix: &[u8], free_bytes: u64) -> String {
    let outlook = if deletes_oldest(bucket) {
        "they will not last there: new data purges them by age, together with the bucket's oldest files"
    } else if buckets.iter().any(deletes_oldest) {
        "keeping them costs pictures: buckets with delete-oldest lose their oldest files first, and then this trash is purged"
    } else {
        "they will not last there if new data needs the space"
    };
    format!(
        "a disk is nearly full ({} free), and the deleted files still take their space in the trash\n  {outlook}\n  \
         to free the space now, for good: {} trash empty {}",
        size(free_bytes),
        program(),
        quote(&escape(prefix))
    )
}

/// The error of a command that has stopped halfway, and can be repeated. `progress` says how far it got.
pub fn stopped_halfway_error(mut error: Error, progress: &str) -> Error {
    error.message = format!("{} ({progress} before)", error.message);
    // A node that refuses a second copy says itself how to make space.
    if error.kind == Kind::Rejected && error.reason == Reason::NoRoom {
        error.next = "then run the same command again for the rest".into();
    }
    error
}
