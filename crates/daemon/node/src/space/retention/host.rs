//! Everything that the retention task takes from its surroundings. `node_host` implements it for a running
//! node, and the property tests for a simulated board.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use raft::{Index, NodeId};
use replica::{Input, state::BucketChange};
use tokio::time::Instant;

use super::{choice::Chooser, deletion::Choice, peak::SavedPeak, planner::Quota, view::StateView};
use crate::{Error, blobs::local::arriving::StoredBlobs, engine::EngineStatus, space::disk::Disk};

/// A member's report on its disk.
pub type Report = proto::v1::TellRoomResponse;
/// The reports of members, each with the time at which it was requested.
pub type Reports = BTreeMap<NodeId, (Instant, Report)>;
/// The members that are asked to measure their capacity, each with whether all data fits on its disk (see
/// `MemberDisk::fits_backlog`).
pub type CapacityRequests = BTreeMap<NodeId, Option<bool>>;

/// The member on which the task runs.
pub trait Host {
    // Its role, and the time.

    fn status(&self) -> Arc<EngineStatus>;
    fn is_stopping(&self) -> bool;
    fn now(&self) -> Instant;
    async fn sleep(&mut self, time: Duration);

    // The replicated state.

    /// Returns whether stored contents have changed that the last view has not counted.
    fn has_dirty_shards(&self) -> bool;
    async fn read_view(&mut self) -> Result<StateView, Error>;
    async fn read_applied_index(&mut self) -> Result<Index, Error>;
    /// Runs [`Chooser::next`] on the state.
    async fn choose(
        &mut self,
        chooser: &mut Chooser,
        view: &StateView,
        quota: Quota,
    ) -> Result<Option<Choice>, Error>;
    /// Returns once every write that was acknowledged before the call is applied here.
    async fn read_barrier(&mut self) -> Result<(), Error>;
    /// Proposes a change, and returns once it is applied here. A write that fails may still take effect.
    async fn write(&mut self, change: BucketChange) -> Result<(), Error>;
    /// Aborts a multipart upload, like `write`.
    async fn abort_upload(&mut self, upload: u64) -> Result<(), Error>;
    /// Passes a request, such as one for a collection, to the replica.
    fn notify_replica(&mut self, input: Input);

    // The disks.

    /// Returns this member's disk, where the task publishes its limits and findings.
    fn disk(&self) -> &Disk;
    fn stored_blobs(&self) -> StoredBlobs;
    /// Returns the running total of the bytes that were written to the Raft log.
    fn logged_bytes(&self) -> u64;
    fn own_report(&self) -> Report;
    /// Has this member's capacity measured for its later reports.
    fn request_capacity(&mut self);
    /// Asks the members in `ids` for their reports, and returns those that arrive in time.
    async fn request_reports(&mut self, ids: &[NodeId], to_measure: CapacityRequests) -> Reports;
    /// Saves the peak for the next start. The task goes on if that fails.
    async fn save_peak(&mut self, peak: SavedPeak);
}
