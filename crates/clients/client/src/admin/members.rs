//! Requests of an operator: changing the members, transferring leadership, compacting a log.
//!
//! - Changes are sent to the leader, wherever it is. Like a write, a change that is known not to have been
//!   executed is sent again.
//! - An accepted change may take some time: a learner becomes a voter only once it has caught up.
//!   [`Changed::next`] says what is still to come, and [`crate::ClusterView`] shows the progress.
//! - Requesting a state that already holds changes nothing and is not an error.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use discovery::Peer;
use proto::v1::change_member_request::Change as WireChange;
use proto::v1::{self, ChangeStage};
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::connection::attempt::call_until;
use crate::connection::dialing::{DIAL_PATIENCE, Dial};
use crate::connection::liveness::Patience;
use crate::connection::node::Node;
use crate::connection::retry::Retry;
use crate::error::{Error, Kind};
use crate::explain;
use crate::fault::{Effect, Fault};
use crate::wording::wording;

/// How often `node_at` looks at a dial that is overdue.
const DIAL_POLL_PERIOD: Duration = Duration::from_millis(50);

/// One change of the membership; nodes are named by their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds a node as a learner. With `as_voter`, it becomes a voter once it has caught up. `address` is a
    /// hint for reaching the node.
    Add {
        node_id: u64,
        as_voter: bool,
        address: Option<String>,
    },
    /// A learner becomes a voter once it has caught up.
    Promote {
        node_id: u64,
    },
    /// The new node replaces the old one once it has caught up; the old one need not be up.
    Replace {
        old_id: u64,
        new_id: u64,
        address: Option<String>,
    },
    Remove {
        node_id: u64,
    },
}

/// The result of a change so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changed {
    pub stage: Stage,
    /// The steps that the cluster will still take by itself, as text for the user; empty if there are none.
    pub next: String,
}

/// How far a membership change has progressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Done,
    /// The requested state already held.
    Unchanged,
    /// The node is a learner that is catching up.
    CatchingUp,
    /// The old and the new voters each need a quorum of their own.
    Joint,
}

/// The result of compacting a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compacted {
    /// The log now begins after this index.
    pub mark_index: u64,
    pub freed_entries: u64,
}

impl Client {
    /// Changes the membership. Returns once the change is committed, which may be before it is complete.
    pub async fn change_member(&self, change: &Change) -> Result<Changed, Error> {
        let request = v1::ChangeMemberRequest { change: Some(to_wire(change)) };
        let mut retry = Retry::for_admin(&self.pool, self.options.timeout);
        loop {
            let node = retry.next_node().await?;
            let call = async { node.admin().change_member(request.clone()).await };
            let answer = retry.attempt(&node, Patience::LongPoll, 0).call(Effect::Possible, call).await;
            match answer.and_then(parse_change) {
                Ok(changed) => return Ok(self.remember_leader(&node.peer, changed)),
                Err(fault) => retry.record_failure(&node, fault).await?,
            }
        }
    }

    /// Asks the leader to transfer leadership to a voter (`None`: the most suitable one). Returns the id of
    /// the voter that was asked to stand for election, possibly before it leads.
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<u64, Error> {
        let request = v1::TransferLeaderRequest { node_id: to.unwrap_or(0) };
        let response = self.send_admin(Effect::Possible, request, async |node, request| {
            node.admin().transfer_leader(request).await
        });
        response.await.map(|response| response.node_id)
    }

    /// Asks the node at one of these addresses, and no other node, to compact its log.
    pub async fn compact(&self, addresses: &[String]) -> Result<Compacted, Error> {
        let deadline = Instant::now() + self.options.timeout;
        let node = self.node_at(addresses, deadline).await?;

        let call = async { node.admin().compact(v1::CompactRequest {}).await };
        // Compacting twice has the same effect as compacting once.
        match call_until(&self.pool, &node, deadline, Patience::LongPoll, call).await {
            Ok(response) => {
                Ok(Compacted { mark_index: response.mark_index, freed_entries: response.freed_entries })
            }
            Err(fault) => {
                self.pool.disconnect(&node);
                Err(explain::refusal(&node.peer, &fault))
            }
        }
    }

    /// Connects to one particular node by trying its addresses in order. If all fail, returns the last error.
    pub(crate) async fn node_at(&self, addresses: &[String], deadline: Instant) -> Result<Arc<Node>, Error> {
        let mut last_error = Error::new(
            Kind::NotExecuted,
            "no address of it is known",
            format!("name it with {}", wording().addr_host),
        );
        let peers = addresses.iter().filter_map(|address| address.parse::<Peer>().ok());
        let mut queue: VecDeque<(Peer, Option<Dial>)> = peers.map(|peer| (peer, None)).collect();

        while let Some((peer, dial)) = queue.pop_front() {
            let dial = dial.unwrap_or_else(|| self.pool.dial(&peer, 0));
            let why = match timeout_at(deadline, dial.result_unless_overdue(DIAL_PATIENCE)).await {
                Ok(Some(Ok(node))) => return Ok(node),
                Ok(Some(Err(failure))) => failure,
                // A slow dial goes on while the other addresses are tried.
                Ok(None) if Instant::now() < deadline => {
                    queue.push_back((peer, Some(dial)));
                    sleep(DIAL_POLL_PERIOD).await;
                    continue;
                }
                Ok(None) | Err(_) => dial.no_answer(),
            };
            let next = "check power and network of that node";
            last_error = Error::new(Kind::NotExecuted, format!("{peer}: {why}"), next);
        }
        Err(last_error)
    }
}

fn to_wire(change: &Change) -> WireChange {
    let address = |address: &Option<String>| address.clone().unwrap_or_default();
    match change {
        Change::Add { node_id, as_voter, address: hint } => {
            WireChange::Add(v1::AddMember { node_id: *node_id, as_voter: *as_voter, address: address(hint) })
        }
        Change::Promote { node_id } => WireChange::Promote(v1::PromoteMember { node_id: *node_id }),
        Change::Replace { old_id, new_id, address: hint } => WireChange::Replace(v1::ReplaceMember {
            old_id: *old_id,
            new_id: *new_id,
            address: address(hint),
        }),
        Change::Remove { node_id } => WireChange::Remove(v1::RemoveMember { node_id: *node_id }),
    }
}

/// Parses the response to a change. An unknown stage may mean "done", so the outcome is then unknown.
fn parse_change(response: v1::ChangeMemberResponse) -> Result<Changed, Fault> {
    let stage = match response.stage() {
        ChangeStage::Done => Stage::Done,
        ChangeStage::Unchanged => Stage::Unchanged,
        ChangeStage::CatchingUp => Stage::CatchingUp,
        ChangeStage::Joint => Stage::Joint,
        ChangeStage::Unspecified => return Err(Fault::not_understood("no stage of the change").of_write()),
    };
    Ok(Changed { stage, next: response.next })
}
