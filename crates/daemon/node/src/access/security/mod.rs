//! Who this node is, and who its callers are. [`auth`](crate::access::auth) builds on this, and contains the
//! operations that need the Raft log.
//!
//! - This node: its [`credentials`], the [`tls`] configurations made from them, and the owner's
//!   [`custom_certificate`] for https.
//! - Others: the [`caller`] of a connection, the [`current_login`] of a task, and the [`revocations`] of logins.

pub mod caller;
pub mod credentials;
pub mod current_login;
pub mod custom_certificate;
pub mod revocations;
pub mod tls;
