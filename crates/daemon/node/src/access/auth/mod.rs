//! This node's part in a closed cluster: its credentials, the admission of others, and cluster time.
//!
//! Invariants:
//! - the node's key is generated on the board and never leaves it; only a certificate signing request does;
//! - no wall clock is used to validate a certificate: expiry is checked against cluster time, which only the log
//!   advances.
//!
//! Modules:
//! - Becoming a member: `creation`, perhaps with a `saved_authority`; `joining`, or `membership_check` if repeated.
//! - Moving to another cluster: `leaving`, which shows a `summary` of both.
//! - Admitting others: `admission`, with `proof_limiter` and `token_uses`; `local_login` for root.
//! - Replicated records: `tokens`, `logins`, `last_used` and `cluster_time`, with `trust_state` as a helper.
//! - Replacing certificates: `renewal` of the node's own, and `rotation` of the authority.

mod admission;
mod cluster_time;
mod creation;
mod joining;
pub(crate) mod last_used;
mod leaving;
mod local_login;
mod logins;
mod membership_check;
mod proof_limiter;
mod renewal;
mod rotation;
mod saved_authority;
mod summary;
mod token_uses;
mod tokens;
mod trust_state;

pub use admission::{Admissions, admit, renew};
pub use cluster_time::advance_cluster_time;
pub use creation::{create, store_founder_authority};
pub use joining::join;
pub use leaving::leave;
pub use local_login::local_login;
pub use logins::{
    LOCAL_ID_MAX, list_logins, log_out, parse_logins, record_login, restore_logins, revoke_login, who_am_i,
};
pub use renewal::renew_when_due;
pub use rotation::rotate;
pub use saved_authority::{SavedAuthority, save_authority};
pub use tokens::{list_tokens, new_token, revoke_token};
