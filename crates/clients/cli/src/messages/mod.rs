//! The remarks, warnings and hints that several commands print.
//!
//! - `undo`: tells the user how to get back replaced or deleted keys;
//! - `bucket_hint`: warns of pictures stored outside a bucket, or under a deletion rule;
//! - `alerts`, `disk_space`, `failover`: the texts about alerts, nearly full disks, and the shared address;
//! - `shown_address`: chooses the address that a table shows for a member;
//! - `ipv6_hint`: warns of an IPv6 address at which nothing listens.

pub mod alerts;
pub mod bucket_hint;
pub mod disk_space;
pub mod failover;
pub mod ipv6_hint;
pub mod shown_address;
pub mod undo;
