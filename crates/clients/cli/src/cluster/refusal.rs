//! Explains refusals whose cause is on this board, or is a wrong port.
//!
//! Root gets access through the board's own node. That fails if the node is stopped, hangs or has joined no
//! cluster, and it is not tried if root has a stored login. The nodes that refuse root cannot know any of this.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use client::{Error, Kind, Login, Logins, Reason, admission, web_port_error};
use rustix::fs::{Access, access};

use crate::{input::settings::Settings, local_node::socket};

/// How long a message waits for this board's node.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Replaces `NODE_TIMEOUT` if nothing has answered, so that a command hardly exceeds its timeout.
const SILENT_TIMEOUT: Duration = Duration::from_millis(200);

const JOIN: &str = "run `sudo rusty-kv token new` on a member, and here the line that it prints: \
                    sudo rusty-kv cluster join TOKEN";

const CHECK_NODE: &str = "check it with `systemctl status rusty-kv`, and restart it if it hangs";

/// Whether this board's node has left the last request for a login unanswered. Asking it again for the message
/// would take the command beyond its time limit.
static IS_OWN_NODE_SILENT: AtomicBool = AtomicBool::new(false);

/// Records how this board's node has responded to a request for a login, to explain a later refusal by the others.
pub fn record_local_login(socket: &Path, login: &Result<Login, Error>) {
    // A node gives a reason for each refusal. A user who may not open the socket does need sudo.
    let is_unanswered = login.as_ref().is_err_and(|error| error.reason == Reason::Unspecified);
    IS_OWN_NODE_SILENT.store(is_unanswered && access(socket, Access::WRITE_OK).is_ok(), Ordering::Relaxed);
}

/// Replaces an error that no node has explained, if the given addresses lead to web servers.
pub async fn explain_port(error: Error, settings: &Settings) -> Error {
    let time = match (error.kind, error.reason) {
        (Kind::Rejected, Reason::Permission) => NODE_TIMEOUT,
        (Kind::NotExecuted, Reason::Unspecified) => SILENT_TIMEOUT,
        _ => return error,
    };
    web_port_error(settings.peers.as_deref().unwrap_or_default(), time).await.unwrap_or(error)
}

/// Rewords a refusal if its real cause is the port, or is on this board. Returns any other error unchanged.
pub async fn explain_refusal(error: Error, settings: &Settings) -> Error {
    let error = explain_port(error, settings).await;
    if !matches!(error.reason, Reason::Permission | Reason::NotAdmitted) {
        return error;
    }

    if Logins::of_user().is_some_and(|logins| !logins.load().is_empty()) {
        let Some(advice) = logout_advice().await else { return error };
        return Error { next: format!("{}\n  {advice}", error.next).trim_start().into(), ..error };
    }
    if error.reason != Reason::Permission {
        return error;
    }

    if settings.peers.is_none() && socket::is_missing_service() {
        let message =
            format!("the node of this board is stopped, and root logs in through it ({})", error.message);
        return Error { message, next: socket::START.into(), ..error };
    }
    if IS_OWN_NODE_SILENT.load(Ordering::Relaxed) {
        let message = format!(
            "the node of this board does not answer, and root logs in through it ({})",
            error.message
        );
        return Error { message, next: CHECK_NODE.into(), ..error };
    }
    if is_in_no_cluster().await {
        let message = format!("this board has not joined a cluster ({})", error.message);
        return Error { message, next: JOIN.into(), ..error };
    }
    error
}

/// Returns the advice for a user whose stored login hides the admin role that this board's node would give
/// them. Returns `None` if it would give none, or if the socket is named, which no login hides.
pub async fn logout_advice() -> Option<String> {
    if socket::is_named() {
        return None;
    }
    admission::log_in_locally(&socket::present()?, NODE_TIMEOUT).await.ok()?;

    let (user, sudo) =
        if rustix::process::geteuid().is_root() { ("root", "sudo ") } else { ("this user", "") };
    Some(format!(
        "on this board, {user} is an admin without a login, but a stored login takes precedence; \
         `{sudo}rusty-kv logout` removes it"
    ))
}

async fn is_in_no_cluster() -> bool {
    let Some(socket) = socket::present() else { return false };
    admission::local_status(&socket, NODE_TIMEOUT).await.is_ok_and(|status| status.cluster_id.is_empty())
}
