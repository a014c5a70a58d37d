//! Remarks and errors about nearly full disks.

use std::time::Duration;

use client::{Client, Error, Kind, Reason};
use proto::v1::{Bucket, StatusResponse};

use crate::{
    bucket_rules::deletes_oldest,
    terminal::{escape::escape, program::program, quote::quote, text::size},
};

/// A disk is nearly full if its free space is below this percentage of its low mark, at which new data is
/// refused. Eviction keeps a camera's card at 150 to 200 percent.
const NEARLY_FULL_PERCENT: u64 = 250;
/// Time limit for asking the nodes. It is short, because the work is done, and the answers only add a remark.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the least free space among the members that are nearly full, or `None` if no responding member is.
pub async fn free_bytes_if_nearly_full(client: &Client) -> Option<u64> {
    let survey = client.survey(SURVEY_TIMEOUT).await;
    let statuses = survey.answers.iter().map(|(_, status)| status);
    let members = statuses.filter(|status| !status.cluster_id.is_empty());
    members.filter(|status| is_nearly_full(status)).map(|status| status.free_bytes).min()
}

fn is_nearly_full(status: &StatusResponse) -> bool {
    status.free_bytes < status.low_mark_bytes.saturating_mul(NEARLY_FULL_PERCENT) / 100
}

/// Explains what a nearly full disk means for the files below `prefix`, which have just entered the trash of
/// `bucket`.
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

/// Extends the error of a repeatable command that has stopped halfway. `progress` says how far it got.
pub fn stopped_halfway_error(mut error: Error, progress: &str) -> Error {
    error.message = format!("{} ({progress} before)", error.message);
    // When a node refuses a second copy of a value, its message already says how to make space.
    if error.kind == Kind::Rejected && error.reason == Reason::NoRoom {
        error.next = "then run the same command again for the rest".into();
    }
    error
}
