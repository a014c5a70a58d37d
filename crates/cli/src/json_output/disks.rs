//! The boards' disks.

use serde::Serialize;

/// The disk of a member. The numbers are absent if it does not answer.
#[derive(Serialize)]
pub struct Disk {
    pub name: String,
    pub node_id: String,
    /// Absent for a node of version 0.2 or older.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub free_bytes: Option<u64>,
    /// The free space above the low mark, which the store may still fill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub available_bytes: Option<u64>,
    /// Time until that is used up, at the rate of the last hours; absent if that is unknown or years away.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub full_in_s: Option<u64>,
    /// What the trashes hold. It is not free, but makes way for new data. Absent without a trash or a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trash_bytes: Option<u64>,
}
