//! Holds a pool's login, and renews it while connecting to a node whose status shows that this is due.
//!
//! Invariants:
//! - Only one renewal runs at a time. Other connections continue with the old login, which stays valid long
//!   enough.
//! - A node that cannot renew the login costs only a moment: the next connection tries again.
//! - Root's login lasts only a day, and its board may be cut off for longer. A new login is then fetched from
//!   the local node's socket.

use std::sync::Mutex;
use std::time::Duration;

use proto::v1::RenewRequest;
use tokio::time::timeout;
use trust::KeyPair;

use crate::connection::node::Node;
use crate::error::Kind;
use crate::fault::NodeError;
use crate::login::admission::log_in_locally;
use crate::login::file::Login;

/// How long a node may take to issue a login, besides the time on the link.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(1);

/// The login that a pool presents on new connections.
pub struct ActiveLogin {
    login: Mutex<Login>,
    /// Held for the duration of a renewal.
    renewing: tokio::sync::Mutex<()>,
}

impl ActiveLogin {
    pub fn new(login: Login) -> ActiveLogin {
        ActiveLogin { login: Mutex::new(login), renewing: tokio::sync::Mutex::default() }
    }

    pub fn current(&self) -> Login {
        self.login.lock().unwrap().clone()
    }

    /// Fetches a new login for root from the local socket, after a node has refused the current one.
    ///
    /// Returns `None` if the refusal is final, as it is for any login that did not come from the socket. An
    /// error means that a later attempt may succeed.
    pub async fn replace_local(&self) -> Result<Option<Login>, NodeError> {
        let old = self.current();
        let Some(socket) = &old.socket else { return Ok(None) };

        match log_in_locally(socket, RENEWAL_TIMEOUT).await {
            Ok(new) if new.cluster_id == old.cluster_id => {
                *self.login.lock().unwrap() = new.clone();
                Ok(Some(new))
            }
            // This board's node may be restarting.
            Err(error) if error.kind == Kind::NotExecuted => {
                Err(NodeError::Unreachable(format!("it needs a new login, and {}", error.message)))
            }
            // The board was removed, or has joined another cluster.
            Ok(_) | Err(_) => Ok(None),
        }
    }

    /// Renews the login at `node` if its status shows that this is due. On any failure, the old
    /// login stays in use.
    pub async fn renew_if_due(&self, node: &Node) {
        let Ok(_guard) = self.renewing.try_lock() else { return };
        let old = self.current();
        // A renewal is a write. Without a leader it would only delay commands that diagnose the outage.
        if node.identity.leader_id == 0 || !old.needs_renewal(&node.identity) {
            return;
        }

        let Ok(key) = KeyPair::make() else { return };
        let Ok(csr) = key.csr() else { return };
        let time = RENEWAL_TIMEOUT + 2 * node.round_trip();
        let answer = timeout(time, node.trust().renew(RenewRequest { csr: csr.into() })).await;
        if let Ok(Ok(answer)) = answer
            && let Ok(new) = old.renewed(answer.into_inner(), &key)
        {
            *self.login.lock().unwrap() = new;
        }
    }
}
