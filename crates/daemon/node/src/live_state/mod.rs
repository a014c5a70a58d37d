//! In-memory data that several features, or a feature and the status, reach through [`Node`](crate::Node).
//!
//! Nothing here knows the node, and only `relay_stream` spawns a task, to read the leader's responses. Data
//! that only one feature uses belongs in that feature's module.

pub mod active_state;
pub mod alerts;
pub mod damage;
pub mod last_backup;
pub mod last_used;
pub mod leader_contact;
pub mod lost_blob;
pub mod relay;
pub mod relay_stream;
pub mod removal;
pub mod settings;
pub mod shutdown;
pub mod starts;
pub mod unformed;
pub mod uploads;
