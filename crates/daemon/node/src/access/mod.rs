//! Who may use a closed cluster, and how they prove it.
//!
//! - [`security`] identifies this node and its callers, without the Raft log;
//! - [`auth`] changes who is admitted, through the log: joining, tokens, logins and certificates;
//! - [`web`] has the certificates for https, and the browsers' sessions;
//! - [`recent_uses`] collects the logins and access keys that were used at this node.

pub mod auth;
pub mod recent_uses;
pub mod security;
pub mod web;
