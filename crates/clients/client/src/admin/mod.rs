//! The administrative methods of `Client`, with one module per subject.
//!
//! Most use `send_admin`, which stops at an attempt whose outcome is unknown, or `send_change`, which retries
//! an idempotent change even then.

pub mod alerts;
pub mod cameras;
mod change;
pub mod logins;
pub mod members;
pub mod mirrors;
pub mod notifications;
pub mod objects;
pub mod scrub;
mod settings;
pub mod tokens;
pub mod trash;
