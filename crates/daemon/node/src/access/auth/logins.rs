//! The list of logins (users' client certificates), and their revocation. The gRPC listener enforces
//! revocations; see `security::revocations`.
//!
//! Invariants:
//! - a login is in the log before a certificate for it is sent, also at a renewal. So the log orders each
//!   certificate against a revocation, and a login that outlasts a rotation of the authority is listed;
//! - such a certificate lasts until it is revoked, and its record lasts as long;
//! - *local* logins, from a node's own socket, are not recorded: root makes one for every command. They last
//!   a day.

use std::{net::IpAddr, sync::Arc};

use proto::v1::{self as wire, Reason};
use replica::{
    Operation, WallTime,
    state::{
        self, LOGIN_NAME_MAX_BYTES, LOGINS_MAX, Login, LoginChange, ObjectOutcome, Outcome, UsedCredential,
    },
};
use trust::{Grant, RECORDED_CLIENT_LIFE_S, Role, UnixSecs};

use super::{cluster_time, tokens};
use crate::{
    Error, Node,
    access::security::caller::{Caller, ProvenIdentity, revoked},
    clock,
    convert::logins as convert,
    data::objects,
    engine::requests::{read_barrier, read_current, read_state},
    error::{not_admitted, rejected},
};

/// The lifetime of a login from a node's own socket.
pub const LOCAL_LIFE_S: u64 = 86_400;
/// The highest id of a local login. The id marks a login as local even after a renewal.
pub const LOCAL_ID_MAX: u64 = u32::MAX as u64;
/// The most logins in one log entry of a restore.
const RESTORED_AT_ONCE: usize = 256;

/// Builds the record of a login that is about to get a certificate. Apply fills in its `authority`.
pub fn record(node: &Node, id: u64, name: &str, grant: &Grant) -> Login {
    Login {
        id,
        name: name[..name.floor_char_boundary(LOGIN_NAME_MAX_BYTES)].into(),
        role: match grant.role {
            Role::Read => 0,
            Role::Write => 1,
            Role::Admin => 2,
        },
        prefix: grant.prefix.clone(),
        created: clock::now(),
        revoked: None,
        token: None,
        valid_until: valid_until(node),
        authority: [0; 32],
    }
}

/// Returns the cluster time by which all certificates issued so far expire. It assumes the longest lifetime,
/// because after a restore or a recovery a login may have certificates that no record knows.
fn valid_until(node: &Node) -> u64 {
    cluster_time::now(node).saturating_add(RECORDED_CLIENT_LIFE_S)
}

/// Like `record`, for a login that may be from an earlier version, which kept no names. The login is named
/// after its address, which is the only hint.
pub fn unnamed(node: &Node, id: u64, grant: &Grant, from: Option<IpAddr>) -> Login {
    let name = from.map_or("unnamed".into(), |from| format!("unnamed@{from}"));
    record(node, id, &name, grant)
}

/// Records in memory that a login has connected with the certificate `leaf`. Ignores local logins, and never
/// waits.
pub fn record_login(node: &Node, id: u64, grant: &Grant, leaf: &[u8], from: IpAddr) {
    let (Ok(UnixSecs(issued)), Ok(UnixSecs(expires))) = (trust::issued(leaf), trust::expires(leaf)) else {
        return;
    };

    // Earlier versions gave local logins any id, so the lifetime is checked too.
    if id > LOCAL_ID_MAX && expires.saturating_sub(issued) > LOCAL_LIFE_S {
        let created = WallTime { ms: issued.saturating_mul(1_000), is_certain: false };
        node.uses.record(UsedCredential::Login(Login { created, ..unnamed(node, id, grant, Some(from)) }));
    }
}

/// Issues a certificate for this login, unless the login is revoked. If the login has to be recorded, returns
/// only once it is in the log. `sign` makes a certificate with the given lifetime in seconds.
pub async fn issue(
    node: &Arc<Node>,
    login: Login,
    sign: impl FnOnce(u64) -> Result<Vec<u8>, Error>,
) -> Result<Vec<u8>, Error> {
    if login.id <= LOCAL_ID_MAX {
        if node.revocations.contains(login.id) {
            return Err(revoked());
        }
        return sign(LOCAL_LIFE_S);
    }

    // Signed first, so that a malformed request leaves no record, and the record names the certificate's authority
    // or a newer one.
    let certificate = sign(RECORDED_CLIENT_LIFE_S)?;
    match change(node, LoginChange::Issue(login)).await? {
        ObjectOutcome::Changed => Ok(certificate),
        ObjectOutcome::SourceChanged => {
            Err(not_admitted("this token was revoked; `rusty-kv token new --client` makes another"))
        }
        _ => Err(revoked()),
    }
}

pub async fn list_logins(node: &Arc<Node>) -> Result<Vec<wire::Login>, Error> {
    require_current_logins(node).await?;
    read_state(node, convert::current).await
}

/// Revokes a login and its token, which would let the holder log in again. Returns false if there is no such
/// login.
pub async fn revoke_login(node: &Arc<Node>, caller: &Caller, id: u64) -> Result<bool, Error> {
    require_current_logins(node).await?;
    // This node may have learned of the caller's own revocation only now.
    if matches!(caller.proven, ProvenIdentity::Client { id, .. } if node.revocations.contains(id)) {
        return Err(revoked());
    }

    let Some(login) = read_state(node, move |state| state::login(state, id)).await? else { return Ok(false) };
    // A login from an earlier version may have certificates that were never recorded.
    revoke(node, Login { valid_until: valid_until(node), ..login }, true).await.map(|()| true)
}

/// Revokes the caller's own login, but not its token.
pub async fn log_out(node: &Arc<Node>, caller: &Caller) -> Result<(), Error> {
    let ProvenIdentity::Client { id, grant } = &caller.proven else {
        return Err(rejected(Reason::Malformed, "this caller has no login"));
    };
    require_current_logins(node).await?;
    revoke(node, unnamed(node, *id, grant, caller.remote.map(|remote| remote.ip())), false).await
}

async fn revoke(node: &Arc<Node>, login: Login, with_token: bool) -> Result<(), Error> {
    let node = node.clone();
    let id = format!("{:016x}", login.id);
    // In a task of its own, because a login that revokes itself ends the request.
    let task = tokio::spawn(crate::access::security::current_login::inherit(async move {
        change(&node, LoginChange::Revoke { login, at: clock::now(), with_token }).await?;
        log::info!(login = id.as_str(); "a login was revoked");
        Ok(())
    }));
    task.await.unwrap_or_else(|_| Err(crate::engine::requests::fate_unknown()))
}

/// Returns the record of the caller's login, or reports that the caller is local.
pub async fn who_am_i(node: &Arc<Node>, caller: &Caller) -> Result<wire::WhoAmIResponse, Error> {
    let id = match caller.proven {
        ProvenIdentity::Client { id, .. } if id > LOCAL_ID_MAX => id,
        ProvenIdentity::Client { .. } | ProvenIdentity::Local => {
            return Ok(wire::WhoAmIResponse { login: None, local: true });
        }
        _ => return Ok(wire::WhoAmIResponse::default()),
    };

    let login = read_current(node, move |state| {
        state::login(state, id)?.map(|login| convert::to_wire(state, login)).transpose()
    });
    Ok(wire::WhoAmIResponse { login: login.await?, local: false })
}

pub fn parse_logins(logins: Vec<wire::Login>) -> Result<Vec<Login>, Error> {
    let parsed: Result<_, _> = logins.into_iter().map(convert::from_wire).collect();
    parsed.map_err(|error| rejected(Reason::Malformed, error.to_string()))
}

/// Adds logins and revocations from a backup to the cluster's list.
pub async fn restore_logins(node: &Arc<Node>, mut logins: Vec<Login>) -> Result<(), Error> {
    require_current_logins(node).await?;
    // If the table fills up, the revocations matter more.
    logins.sort_by_key(|login| login.revoked.is_none());
    for batch in logins.chunks(RESTORED_AT_ONCE) {
        change(node, LoginChange::Restore(batch.to_vec())).await?;
    }
    Ok(())
}

/// Waits until this node's state is up to date. Fails unless the cluster is closed and records logins.
async fn require_current_logins(node: &Arc<Node>) -> Result<(), Error> {
    tokens::require_closed(node)?;
    read_barrier(node).await
}

/// Writes a change of the logins to the log. A full list of logins is an error.
async fn change(node: &Arc<Node>, change: LoginChange) -> Result<ObjectOutcome, Error> {
    match objects::write(node, Operation::Login(change), None).await? {
        Outcome::Object(ObjectOutcome::TooMany) => Err(rejected(
            Reason::Permission,
            format!(
                "the cluster has its maximum of {LOGINS_MAX} logins, including revoked ones; `rusty-kv ca \
                 rotate` and later its --finish end all that are not used in between"
            ),
        )),
        Outcome::Object(outcome) => Ok(outcome),
        _ => Err(crate::engine::requests::fate_unknown()),
    }
}
