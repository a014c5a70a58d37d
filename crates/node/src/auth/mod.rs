//! This node's part in a closed cluster: its credentials, the admission of others, and cluster time.
//!
//! Invariants:
//! - the node's key is generated on the board and never leaves it; only a certificate signing request does;
//! - no wall clock is used to validate a certificate: expiry is checked against cluster time, which only the log
//!   advances.

mod admission;
mod belonging;
mod charged;
mod cluster_time;
mod creation;
mod guesses;
mod joining;
mod local_login;
mod logins;
mod renewal;
mod rotation;
mod saved_authority;
mod tokens;

pub use admission::{Admissions, admit, renew};
pub use cluster_time::keep_time;
pub use creation::{create, found};
pub use joining::join;
pub use local_login::local_login;
pub use logins::{
    LOCAL_ID_MAX, list_logins, log_out, note_login, parse_logins, restore_logins, revoke_login, who_am_i,
};
pub use renewal::keep_renewed;
pub use rotation::rotate;
pub use saved_authority::{SavedAuthority, save_authority};
pub use tokens::{list_tokens, new_token, revoke_token};
