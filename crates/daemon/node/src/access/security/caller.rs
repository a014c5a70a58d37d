//! The caller of a connection: the identity that it has proven, and what that identity may do.
//!
//! Invariants:
//! - what a caller says about itself never extends what its connection has proven;
//! - in a closed cluster a caller without a certificate may ask to be admitted, and nothing else;
//! - only nodes may use the peers' service, and each only in its own name.

use std::net::SocketAddr;

use proto::v1::Reason;
use raft::NodeId;
use replica::Actor;
use tonic::Request;
use trust::{Grant, Role};

use crate::{
    Error,
    error::{forbidden, not_admitted, rejected},
};

/// The error message for a caller that has no certificate in a closed cluster.
pub const WITHOUT_LOGIN: &str = "this cluster is closed: log in with a token first, `rusty-kv login TOKEN`, \
                                 or as root on one of its boards";

/// One connection's caller.
#[derive(Clone, Debug)]
pub struct Caller {
    /// The caller's address; `None` over the local socket.
    pub remote: Option<SocketAddr>,
    pub proven: ProvenIdentity,
}

/// The identity that a connection has proven.
#[derive(Clone, Debug)]
pub enum ProvenIdentity {
    /// No proof is needed: this node's cluster is open, or the node belongs to none.
    Open,
    /// Root, or the user that the node runs as, on this board. The operating system confirms this.
    Local,
    /// A caller that uses TLS without a certificate. `exporter` is keying material that only the two ends of
    /// this connection know.
    Unauthenticated {
        exporter: [u8; 32],
    },
    Node(NodeId),
    Client {
        id: u64,
        grant: Grant,
    },
    /// A login that was revoked before it connected. The connection is accepted only to tell the user so.
    Revoked,
}

impl Caller {
    /// Returns the caller that sent this request. Panics if the listener has not attached one.
    pub fn of<T>(request: &Request<T>) -> Caller {
        request.extensions().get::<Caller>().cloned().expect("every connection of ours says who called")
    }

    /// Returns the id of the caller's login; `None` if the caller is not a logged-in client.
    pub fn login(&self) -> Option<u64> {
        match self.proven {
            ProvenIdentity::Client { id, .. } => Some(id),
            _ => None,
        }
    }

    /// Returns the actor to record as the origin of this caller's writes.
    pub fn actor(&self) -> Actor {
        match self.proven {
            ProvenIdentity::Local => Actor::Board,
            ProvenIdentity::Client { id, .. } => Actor::Login(id),
            ProvenIdentity::Open
            | ProvenIdentity::Unauthenticated { .. }
            | ProvenIdentity::Node(_)
            | ProvenIdentity::Revoked => Actor::Unknown,
        }
    }

    /// Checks that the caller has this role. `key` is the key concerned, a listing's prefix, or `None`.
    pub fn may(&self, needed: Role, key: Option<&[u8]>) -> Result<(), Error> {
        match &self.proven {
            ProvenIdentity::Open | ProvenIdentity::Local => Ok(()),
            // A node may do more than any client on the peer service, but needs only the status from the client
            // services.
            ProvenIdentity::Node(_) if needed == Role::Read && key.is_none() => Ok(()),
            ProvenIdentity::Node(_) => Err(forbidden(
                "a node certificate is valid only between nodes; get a client certificate with `rusty-kv \
                 login TOKEN`",
            )),
            ProvenIdentity::Client { grant, .. } if grant.allows(needed, key) => Ok(()),
            ProvenIdentity::Client { grant, .. } if grant.allows(needed, None) || grant.role >= needed => {
                Err(forbidden(format!(
                    "this login is bound to keys that begin with \"{0}\"; use only keys or prefixes that \
                     begin with it",
                    grant.prefix.escape_ascii()
                )))
            }
            ProvenIdentity::Client { .. } => Err(forbidden(format!(
                "this needs the role {}: on a board `sudo rusty-kv token new --client --role {}` prints the \
                 login command to run here",
                name(needed),
                name(needed)
            ))),
            ProvenIdentity::Unauthenticated { .. } => Err(forbidden(WITHOUT_LOGIN)),
            ProvenIdentity::Revoked => Err(revoked()),
        }
    }

    /// Checks that the caller has this role for at least one key.
    pub fn may_somewhere(&self, needed: Role) -> Result<(), Error> {
        match &self.proven {
            ProvenIdentity::Client { grant, .. } => self.may(needed, Some(&grant.prefix)),
            _ => self.may(needed, Some(b"")),
        }
    }

    /// Checks that the caller may speak for node `id`.
    pub fn is_node(&self, id: NodeId) -> Result<(), Error> {
        match &self.proven {
            ProvenIdentity::Open => Ok(()),
            ProvenIdentity::Node(proven) if *proven == id => Ok(()),
            ProvenIdentity::Node(proven) => {
                Err(rejected(Reason::Permission, format!("node {proven} speaks for node {id}")))
            }
            _ => Err(rejected(Reason::Permission, "this call requires a node certificate of this cluster")),
        }
    }

    /// Checks that the caller is on this board and could read the node's files anyway.
    pub fn require_local(&self) -> Result<(), Error> {
        match self.proven {
            ProvenIdentity::Local => Ok(()),
            _ => Err(rejected(
                Reason::LocalOnly,
                "this request is accepted only on the node's local socket: run it as root on the board",
            )),
        }
    }
}

/// Returns the error for a request from a revoked login.
pub fn revoked() -> Error {
    not_admitted("this login was revoked; log in again with a new token: `rusty-kv login TOKEN`")
}

/// Returns the role's name as `--role` spells it.
pub fn name(role: Role) -> &'static str {
    match role {
        Role::Read => "read",
        Role::Write => "write",
        Role::Admin => "admin",
    }
}
