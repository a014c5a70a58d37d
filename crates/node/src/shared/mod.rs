//! The in-memory data that the tasks of a node share: the fields of [`Node`](crate::Node).
//!
//! Nothing here starts work or knows the node. The tasks that use this data are in the higher layers.

pub mod alerts;
pub mod allowance;
pub mod backup_snapshots;
pub mod board_hint;
pub mod camera_refusals;
pub mod charged;
pub mod custom_certificate;
pub mod damage;
pub mod disk;
pub mod downlink;
pub mod expiry_clock;
pub mod feature_level;
pub mod forecast;
pub mod full_reads;
pub mod guesses;
pub mod hardware;
pub mod headroom;
pub mod holdings;
pub mod inventory;
pub mod last_backup;
pub mod locks;
pub mod lost_blob;
pub mod push_links;
pub mod refill;
pub mod relay;
pub mod removal;
pub mod scrub;
pub mod settings;
pub mod shutdown;
pub mod sources;
pub mod thumbnail_cache;
pub mod timekeeper;
pub mod tls;
pub mod touched;
pub mod traffic;
pub mod turns;
pub mod uncollected;
pub mod unformed;
pub mod upload_outcomes;
pub mod uploads;
pub mod uses;
