//! Creation of a closed cluster by one node, which becomes its first voter.
//!
//! The steps are ordered so that a node can resume after an interruption at any point:
//!
//! 1. The node's credentials, with the authority's key, are written to its disk.
//! 2. The formation record is written.
//! 3. Once this node is the leader, it writes the authority to the log.
//! 4. The key is removed from the credentials, because the replicated state now holds it.

use std::{sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason};
use raft::{Membership, RoleName};
use replica::{
    Command, Operation,
    state::{self, AuthorityRecord, TrustChange},
};
use storage::{DataDir, Started};
use tokio::task::spawn_blocking;
use trust::{Authority, Credentials, KeyPair, NODE_LIFE_S, Principal, Subject, UnixSecs};

use super::{SavedAuthority, tokens};
use crate::{
    Error, Node,
    access::security::credentials::{FounderKeys, NodeCredentials},
    clock,
    engine::requests::write,
    error::{malformed, not_executed, rejected},
};

const VOTERS_DEFAULT: u8 = 3;
const VOTERS_MAX: u32 = 7;
/// Lifetime of the token that `cluster create` prints.
const FIRST_TOKEN_TTL_S: u64 = 86_400;
/// Limit for the first election and the first write. It exceeds the command line's default timeout, because a
/// repeated `cluster create` returns no token.
const FOUNDING_TIMEOUT: Duration = Duration::from_secs(300);

/// Makes this node the first voter of a new closed cluster, or reports that it already belongs to one.
///
/// `voters` is the number of voters to grow to; 0 means the default. If the authorities of an `earlier`
/// cluster are given, the new one reuses them.
pub async fn create(
    node: &Arc<Node>,
    voters: u32,
    earlier: Option<SavedAuthority>,
) -> Result<wire::CreateClusterResponse, Error> {
    let _guard = node.tls.entering.lock().await;
    let voters = match voters {
        0 => VOTERS_DEFAULT,
        1..=VOTERS_MAX => voters as u8,
        _ => {
            return Err(malformed(format!(
                "{voters} voters are too many: a cluster must have 1 to {VOTERS_MAX}"
            )));
        }
    };

    if let (Some(earlier), Some(tls_configs)) = (&earlier, node.tls.current())
        && !tls_configs.credentials.tls.authorities.contains(&earlier.authority.cert)
    {
        return Err(rejected(
            Reason::OtherCluster,
            "this board belongs to a cluster with another authority already; only a new cluster can go on with a \
             saved one",
        ));
    }

    if let Some(member) = node.member() {
        if node.tls.current().is_none() {
            return Err(rejected(
                Reason::OtherCluster,
                "this node belongs to an open cluster, formed by --peers or --expect; a closed one is made \
                 by a node that belongs to none",
            ));
        }
        if let Some(earlier) = &earlier {
            earlier.restore(node).await?;
        }
        return Ok(wire::CreateClusterResponse {
            cluster_id: member.cluster_id.to_vec().into(),
            cluster_name: node.config.cluster_name.to_string(),
            created: false,
            token: String::new(),
        });
    }

    if DataDir::has_set_aside(&node.config.data_dir).unwrap_or(true) {
        return Err(rejected(
            Reason::OtherCluster,
            format!(
                "this board's disk has lost the state of its previous node, and a new cluster would delete \
                 the remaining files. Join the old cluster with `sudo rusty-kv cluster join TOKEN`, or stop the \
                 node and run `sudo rusty-kv cluster recover --accept-loss`; to start \
                 over anyway, stop the node and move {} away",
                node.config.data_dir.display()
            ),
        ));
    }
    if node.unformed.has_promised() {
        return Err(rejected(
            Reason::OtherCluster,
            "this node has promised to form a cluster with others; `sudo rusty-kvd --forget-formation` \
             takes that back",
        ));
    }

    let cluster_id = match node.tls.current() {
        // An earlier attempt was interrupted after it wrote the credentials and before the formation record.
        Some(tls_configs) if tls_configs.credentials.founding.is_some() => tls_configs.credentials.formed_id,
        Some(_) => return Err(rejected(Reason::OtherCluster, "this node is just joining a cluster")),
        None => {
            if let Some(earlier) = &earlier {
                earlier.check_unused(node).await?;
                earlier.refuse_revoked(node);
            }
            make_credentials(node, voters, earlier.as_ref()).await?
        }
    };

    node.unformed.start_as(Started { cluster_id, membership: Membership::of_voters([node.id]) });
    let mut formed = node.formed();
    let _ = formed.wait_for(|formed| *formed).await;
    until_founded(node).await?;
    if let Some(earlier) = &earlier {
        earlier.restore(node).await?;
    }

    let token = tokens::issue(node, replica::state::TokenGrant::Node, FIRST_TOKEN_TTL_S, 0).await?;
    Ok(wire::CreateClusterResponse {
        cluster_id: cluster_id.to_vec().into(),
        cluster_name: node.config.cluster_name.to_string(),
        created: true,
        token,
    })
}

/// Creates and installs the founder's credentials, including the authority's key (step 1). Returns the id of
/// the new cluster.
async fn make_credentials(
    node: &Arc<Node>,
    voters: u8,
    earlier: Option<&SavedAuthority>,
) -> Result<[u8; 16], Error> {
    // Cluster time must not go backwards, or expired logins would become valid again.
    let now = clock::now_s().max(earlier.map_or(0, |earlier| earlier.time_s));
    let generate = || -> Result<NodeCredentials, trust::Error> {
        let mut formed_id = [0; 16];
        getrandom::fill(&mut formed_id).map_err(|error| trust::Error::NoRandomness(error.to_string()))?;
        let authority = match earlier {
            Some(earlier) => Authority::from_der(&earlier.authority.cert, &earlier.authority.key)?,
            None => Authority::make(formed_id, node.config.cluster_name.as_str(), UnixSecs(now))?,
        };

        let key = KeyPair::make()?;
        let subject = Subject { cluster_id: authority.cluster_id(), who: Principal::Node(node.id.0) };
        let leaf = authority.sign(&key.csr()?, &subject, UnixSecs(now), NODE_LIFE_S)?;
        let credentials = Credentials {
            leaf,
            key: key.key_der().to_vec(),
            authorities: vec![authority.cert_der().to_vec()],
        };
        let founding = FounderKeys { authority_key: authority.key_der().to_vec(), voters };
        Ok(NodeCredentials { tls: credentials, formed_id, time_s: now, founding: Some(founding) })
    };
    let credentials = generate().map_err(|error| not_executed(Reason::Unformed, error.to_string()))?;

    let node = node.clone();
    let cluster_id = credentials.formed_id;
    match spawn_blocking(move || node.tls.install(credentials)).await {
        Ok(Ok(())) => Ok(cluster_id),
        Ok(Err(error)) => Err(not_executed(Reason::Unformed, error.to_string())),
        Err(_) => Err(not_executed(Reason::Stopping, "this node is shutting down")),
    }
}

/// Writes the authority to the log as soon as the node that made it becomes the leader. Returns when that is
/// done, or at once if there is nothing to do.
pub async fn store_founder_authority(node: Arc<Node>) {
    let Some(member) = node.member() else { return };
    let mut statuses = member.engine.watch();
    loop {
        let Some(tls_configs) = node.tls.current() else { return };
        let Some(founding) = &tls_configs.credentials.founding else { return };

        if state::trust(&*node.state.get()).is_ok_and(|trust| trust.is_some()) {
            let credentials = NodeCredentials { founding: None, ..tls_configs.credentials.clone() };
            let node = node.clone();
            if let Ok(Err(error)) = spawn_blocking(move || node.tls.install(credentials)).await {
                log::error!(error:%; "could not take the authority's key out of this node's credentials");
            }
            return;
        }

        let is_leader = statuses.borrow_and_update().role == RoleName::Leader;
        if is_leader {
            let cert = tls_configs.credentials.tls.authorities[0].clone();
            let authority = match Authority::from_der(&cert, &founding.authority_key) {
                Ok(authority) => {
                    AuthorityRecord { hash: authority.hash(), cert, key: founding.authority_key.clone() }
                }
                Err(error) => return log::error!(error:%; "this node's credentials hold no authority"),
            };

            let voters_wanted = founding.voters;
            let at = tls_configs.credentials.time_s;
            let operation = Operation::Trust(TrustChange::Found { authority, voters_wanted, at });
            if let Err(error) = write(&node, Command { session: None, operation, origin: None }, None).await {
                log::debug!(reason = error.message(); "the authority is not in the log yet");
            } else {
                log::info!(cluster:% = node.config.cluster_name; "made a closed cluster");
                continue;
            }
        }

        if statuses.changed().await.is_err() {
            return;
        }
    }
}

/// Waits until the authority is in the replicated state, and its key no longer in this node's credentials.
async fn until_founded(node: &Arc<Node>) -> Result<(), Error> {
    let mut credentials = node.tls.watch();
    let founded = credentials
        .wait_for(|configs| configs.as_ref().is_some_and(|configs| configs.credentials.founding.is_none()));
    match tokio::time::timeout(FOUNDING_TIMEOUT, founded).await {
        Ok(Ok(_)) => Ok(()),
        _ => Err(not_executed(Reason::TimedOut, "the new cluster is not up yet; run the command again")),
    }
}
