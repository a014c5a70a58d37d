//! Decides what to send, and what counts as proof. [`worker`] sends new files without replacing any, and
//! [`audit`] checks that they have reached the right copy before they count as sent.
//!
//! The *copy* is the mirror's files at the remote, and a *marker* is a small file that identifies it. The
//! cluster stores the *position*, which says which revisions the copy has, and the *proof*: the newest marker
//! and the results of the checks. A board that does not find that marker is *stray*: it may see another copy.

pub mod audit;
pub mod batch;
pub mod bucket;
pub mod check_error;
pub mod compare;
mod http_source;
pub mod names;
pub mod position;
pub mod proof;
pub mod record;
mod space;
pub mod worker;
