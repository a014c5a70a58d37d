//! Membership changes that an operator asks for. One that would leave the cluster without a quorum is
//! rejected.

use std::{future::pending, sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason, change_member_request::Change as MemberRequest};
use raft::{Change, Intent, Membership, NodeId, RoleName};
use replica::{Failure, Reply, state};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    features::{LevelGuard, leader_changed, no_op},
    newcomers::{LevelSource, check_newcomer},
    pending::is_pending,
};
use crate::{
    Error, Node,
    access::security::current_login,
    engine::{
        self, EngineStatus, HandOverError, ReplyTo,
        requests::{member, not_leader, refused},
    },
    error::{not_executed, rejected, unknown},
    peers::address_book::{Address, Origin},
};

/// A change whose entry is not committed after this time has an unknown outcome.
pub(crate) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a leader that was just elected, or for another change to end.
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
const BUSY_PAUSE: Duration = Duration::from_millis(50);

/// Adds a node that has just reported its feature level to the cluster. This node must be the leader.
pub async fn add_learner(
    node: &Arc<Node>,
    id: NodeId,
    level: u32,
    as_voter: bool,
    address: &Address,
) -> Result<(), Error> {
    let level_guard = check_newcomer(node, id, LevelSource::Reported(level)).await?;
    let add = wire::AddMember { node_id: id.0, as_voter, address: address.to_string() };
    change(node, &MemberRequest::Add(add), Some(&level_guard)).await.map(drop)
}

/// This node's status if it is the leader; otherwise an error.
pub(crate) fn leader_status(node: &Node) -> Result<Arc<EngineStatus>, Error> {
    let status = member(node)?.engine.status();
    match status.role {
        RoleName::Leader => Ok(status),
        _ => Err(not_leader(node, status.leader)),
    }
}

/// Returns the node that the request is about. For a replacement, that is the new one.
fn subject_of(request: &MemberRequest) -> NodeId {
    match request {
        MemberRequest::Add(add) => NodeId(add.node_id),
        MemberRequest::Promote(promote) => NodeId(promote.node_id),
        MemberRequest::Replace(replace) => NodeId(replace.new_id),
        MemberRequest::Remove(remove) => NodeId(remove.node_id),
    }
}

/// Returns the next change that the request needs; `None` if the membership is as requested, or will be.
fn next_step(membership: &Membership, request: &MemberRequest) -> Result<Option<Change>, Error> {
    let id = subject_of(request);
    let intent = membership.learners.get(&id).copied();

    let step = match request {
        MemberRequest::Add(_) if membership.is_voter(id) => None,
        MemberRequest::Add(add) => {
            let wanted = if add.as_voter { Intent::Promote } else { Intent::Stay };
            // A request for a learner does not stop a learner that is being promoted to voter.
            let is_settled = intent.is_some_and(|intent| intent == wanted || !add.as_voter);
            (!is_settled).then_some(Change::AddLearner(id, wanted))
        }
        MemberRequest::Promote(_) if membership.is_voter(id) || intent == Some(Intent::Promote) => None,
        MemberRequest::Promote(_) => Some(Change::Promote(id)),
        MemberRequest::Replace(replace) => {
            let old = NodeId(replace.old_id);
            match (membership.voters.contains(&old), membership.is_voter(id)) {
                // The replacement is complete or in progress.
                (false, true) => None,
                (true, true) => {
                    return Err(rejected(
                        Reason::NotAMember,
                        "its replacement is a voter already; remove the old one instead",
                    ));
                }
                (false, false) => {
                    return Err(rejected(Reason::NotAMember, "the one to be replaced is not a voter"));
                }
                (true, false) => (intent != Some(Intent::Replace(old)))
                    .then_some(Change::AddLearner(id, Intent::Replace(old))),
            }
        }
        MemberRequest::Remove(_)
            if !membership.contains(id)
                || (membership.outgoing.contains(&id) && !membership.voters.contains(&id)) =>
        {
            None
        }
        MemberRequest::Remove(_) => Some(Change::Remove(id)),
    };
    Ok(step)
}

/// Describes how far the change has come. `index` is its log entry, or 0 if none was needed. `final_stage` is
/// reported unless the node is still to become a voter, or the membership is in a joint phase.
fn response(
    membership: &Membership,
    request: &MemberRequest,
    index: u64,
    final_stage: wire::ChangeStage,
) -> wire::ChangeMemberResponse {
    use wire::ChangeStage::{CatchingUp, Joint};
    let id = subject_of(request);
    let (stage, next) = match membership.learners.get(&id) {
        Some(Intent::Promote) => (
            CatchingUp,
            "it is a learner, and becomes a voter once it has caught up and enough of the voters are up"
                .into(),
        ),
        Some(Intent::Replace(old)) => {
            (CatchingUp, format!("it is a learner, and replaces {old} once it has caught up"))
        }
        _ if membership.is_joint() => (
            Joint,
            "writes need a quorum of both the old and the new voters until the new ones have caught \
                     up"
            .into(),
        ),
        _ => (final_stage, String::new()),
    };
    wire::ChangeMemberResponse { stage: stage.into(), index, next }
}

/// Returns the last index on a member's disk, as far as the leader `me` knows; `None` if it is unknown, or
/// the member has lost acknowledged entries.
pub(crate) fn durable(status: &EngineStatus, me: NodeId, id: NodeId) -> Option<u64> {
    let peer = || status.peers.iter().find(|peer| peer.id == id && !peer.forgot);
    if id == me { Some(status.durable) } else { peer()?.durable }
}

/// Returns why no voter may be added now; `None` if one may.
///
/// With one more voter, the responding voters must still be a majority if the new one fails at once. If not
/// even all present voters would be one, as with a single voter, waiting gains nothing and the change is
/// allowed.
fn why_not_add(status: &EngineStatus, node: &Node, is_working: impl Fn(NodeId) -> bool) -> Option<String> {
    let (up, down): (Vec<NodeId>, Vec<NodeId>) =
        status.membership.voters.iter().copied().partition(|id| is_working(*id));
    let is_majority = |count: usize| 2 * count > status.membership.voters.len() + 1;
    (!is_majority(up.len()) && is_majority(up.len() + down.len())).then(|| {
        format!(
            "the cluster would stop if the new voter failed, because these voters are off or cannot write to \
             their disks: {}; until they are back or replaced, a node can join only as a learner \
             (`rusty-kv member add --learner`)",
            node.book.nodes.names(down)
        )
    })
}

/// Returns why the voter `id` may not be removed now; `None` if it may. `is_working` says whether a voter is
/// up and its disk accepts writes.
fn why_not_remove(
    status: &EngineStatus,
    node: &Node,
    id: NodeId,
    is_working: impl Fn(NodeId) -> bool,
) -> Option<String> {
    let (up, down): (Vec<NodeId>, Vec<NodeId>) =
        status.membership.voters.iter().copied().partition(|other| is_working(*other));
    let names = |ids: &[NodeId]| {
        format!("down, or unable to write to disk: {}", node.book.nodes.names(ids.iter().copied()))
    };
    if !status.membership.has_quorum(&is_working) {
        return Some(format!(
            "fewer than a quorum of the voters are working, and removing a member needs a quorum; {}",
            names(&down)
        ));
    }

    let others = |ids: &[NodeId]| ids.iter().copied().filter(|other| *other != id).collect::<Vec<_>>();
    let up = others(&up);
    let down = others(&down);
    (up.len() <= down.len()).then(|| {
        let left = up.len() + down.len();
        format!(
            "without it only {} of {left} voters would be working, and the cluster would stop; {}",
            up.len(),
            names(&down)
        )
    })
}

/// Checks and makes a membership change. This node must be the leader. If it is to be removed itself, it
/// hands over the lead, and returns an error that sends the client to the new leader.
pub async fn change_member(
    node: &Arc<Node>,
    request: MemberRequest,
) -> Result<wire::ChangeMemberResponse, Error> {
    let status = leader_status(node)?;

    if let MemberRequest::Remove(remove) = &request {
        // Removals are serialized, because each is checked against the voters that the previous one has left.
        let guard = timeout(BUSY_TIMEOUT, node.removal.of_another.lock()).await;
        let _guard =
            guard.map_err(|_| not_executed(Reason::Busy, "another member is being removed; try again"))?;
        check_removal(node, NodeId(remove.node_id)).await?;
        if remove.node_id == node.id.0 && leader_status(node)?.membership.voters.len() > 1 {
            return Err(hand_over_for_removal(node).await);
        }
        return change(node, &request, None).await;
    }

    let (MemberRequest::Add(wire::AddMember { address, .. })
    | MemberRequest::Replace(wire::ReplaceMember { address, .. })) = &request
    else {
        return add_or_promote(node, &request).await;
    };
    if !address.is_empty() {
        node.book.suggest(Address::from(address.clone()), Origin::Heard);
    }

    let new = subject_of(&request);
    check_not_removed(node, new).await?;
    if node.tls.current().is_some() && !status.membership.contains(new) {
        // No member would connect to it, and the membership would wait for it for ever.
        let message = "the cluster is closed, and a board needs a token to join: run `rusty-kv token new` \
                       here, then run the command that it prints on that board";
        return Err(rejected(Reason::NotAdmitted, message));
    }
    // A mistyped id would stay in the membership for ever, although no such node exists.
    if !status.membership.contains(new) && address.is_empty() && !is_pending(node, new) {
        let message = format!("no node {new} is in sight; `rusty-kv discover` shows who is");
        return Err(rejected(Reason::UnknownNode, message));
    }

    add_or_promote(node, &request).await
}

/// Rejects the id of a removed node. The check passes if the state cannot be read.
pub(crate) async fn check_not_removed(node: &Arc<Node>, id: NodeId) -> Result<(), Error> {
    let state = node.state.get();
    let removed = spawn_blocking(move || state::is_removed(&*state, id)).await;
    if matches!(removed, Ok(Ok(true))) {
        let message = format!(
            "node {id} was removed from this cluster, and its id cannot be reused; wipe the board: it \
             then has a new one"
        );
        return Err(rejected(Reason::Removed, message));
    }
    Ok(())
}

/// Refuses to remove a voter if the others would not be a quorum without it: they could no longer commit
/// anything, not even to reverse the removal. If the voters that are up now already fall short of a quorum,
/// nothing can be changed, and the removal would happen at some later time, when others are back.
///
/// Recent contact with a voter is not enough, because it may have died since. Nor is a response, which a node
/// also sends while its disk hangs. So the check writes an entry now and waits until it is on the voters'
/// disks.
async fn check_removal(node: &Arc<Node>, id: NodeId) -> Result<(), Error> {
    let before = leader_status(node)?;
    if !before.membership.voters.contains(&id) || before.membership.voters.len() == 1 {
        return Ok(());
    }
    check_working_voters(node, before, |status, is_working| why_not_remove(status, node, id, is_working))
        .await
}

/// Makes the change, unless the node is too old, or it adds a voter while others are down: the Raft core
/// would keep the new node waiting until they are back, and the operator would not know why.
async fn add_or_promote(
    node: &Arc<Node>,
    request: &MemberRequest,
) -> Result<wire::ChangeMemberResponse, Error> {
    let before = leader_status(node)?;
    if next_step(&before.membership, request)?.is_none() {
        return change(node, request, None).await;
    }

    let adds_voter = matches!(
        request,
        MemberRequest::Add(wire::AddMember { as_voter: true, .. }) | MemberRequest::Promote(_)
    );
    if adds_voter {
        check_working_voters(node, before, |status, is_working| why_not_add(status, node, is_working))
            .await?;
    }

    let given_address = match request {
        MemberRequest::Add(wire::AddMember { address, .. })
        | MemberRequest::Replace(wire::ReplaceMember { address, .. }) => Some(address.clone()),
        _ => None,
    };
    let given_address = given_address.filter(|address| !address.is_empty()).map(Address::from);
    let level_guard = check_newcomer(node, subject_of(request), LevelSource::ToProbe(given_address)).await?;
    change(node, request, Some(&level_guard)).await
}

/// Writes a no-op entry to find out which voters work: those that get it onto their disks. Fails if `why_not`
/// still gives a reason after `BUSY_TIMEOUT`. `before` is the leader's status before the entry.
async fn check_working_voters(
    node: &Arc<Node>,
    before: Arc<EngineStatus>,
    why_not: impl Fn(&EngineStatus, &dyn Fn(NodeId) -> bool) -> Option<String>,
) -> Result<(), Error> {
    let engine = &member(node)?.engine;
    let write =
        engine.request(|reply| engine::Request::Write { command: no_op(), acks: None, login: None, reply });
    let write = write.map_err(|_| refused(node, Failure::Overloaded))?;
    let refusal = async {
        match write.await {
            Ok(Reply::NotExecuted(failure)) => failure,
            _ => pending().await,
        }
    };

    let has_entry =
        |status: &EngineStatus, other: NodeId| durable(status, node.id, other) > Some(before.last.index);
    let why_not = |status: &EngineStatus| why_not(status, &|other| has_entry(status, other));
    let mut statuses = engine.watch();
    let written = statuses.wait_for(|status| status.term != before.term || why_not(status).is_none());
    tokio::select! {
        _ = timeout_at(Instant::now() + BUSY_TIMEOUT, written) => {}
        failure = refusal => return Err(refused(node, failure)),
    }

    let status = leader_status(node)?;
    if status.term != before.term {
        return Err(not_executed(
            Reason::LeaderChanged,
            "the leader changed while the others were asked whether they are up; try again",
        ));
    }
    why_not(&status).map_or(Ok(()), |why| Err(rejected(Reason::WouldLoseQuorum, why)))
}

/// Proposes the change that the request needs, and waits for its commit. Retries for `BUSY_TIMEOUT` while the
/// leader is new or busy. `level_guard` is present if the change admits a node.
async fn change(
    node: &Arc<Node>,
    request: &MemberRequest,
    level_guard: Option<&LevelGuard<'_>>,
) -> Result<wire::ChangeMemberResponse, Error> {
    let retry_until = Instant::now() + BUSY_TIMEOUT;
    loop {
        let status = leader_status(node)?;
        if level_guard.is_some_and(|level_guard| !level_guard.is_valid(&status)) {
            return Err(leader_changed());
        }
        let Some(step) = next_step(&status.membership, request)? else {
            return Ok(response(&status.membership, request, 0, wire::ChangeStage::Unchanged));
        };

        let removes_last_voter =
            matches!(step, Change::Remove(id) if status.membership.voters.iter().eq([&id]));
        let reply = request_from_engine(node, CHANGE_TIMEOUT, |reply| engine::Request::Change {
            login: current_login::get(),
            change: step,
            reply,
        })
        .await?;

        return match reply {
            Reply::Changed(id) => {
                let membership = membership_after(node, id.index).await.unwrap_or(status.membership.clone());
                Ok(response(&membership, request, id.index, wire::ChangeStage::Done))
            }
            Reply::NotExecuted(Failure::Busy | Failure::NewLeader) if Instant::now() < retry_until => {
                sleep(BUSY_PAUSE).await;
                continue;
            }
            Reply::NotExecuted(Failure::Invalid(_)) if removes_last_voter => Err(rejected(
                Reason::LastVoter,
                "it is the last voter: without it the cluster and its data would be gone; add another \
                 first",
            )),
            Reply::NotExecuted(Failure::Invalid(why)) => Err(rejected(Reason::NotAMember, why)),
            Reply::NotExecuted(failure) => Err(refused(node, failure)),
            Reply::Unknown => Err(unknown(
                Reason::LeaderChanged,
                "the outcome of the change is unknown; check `rusty-kv member list`",
            )),
            _ => unreachable!("a change is not answered as anything else"),
        };
    }
}

/// Hands the leadership over, so that another node makes the change. A leader that removed itself would
/// strand clients with writes in flight. Returns the error for the client, which names the new leader if
/// there is one.
async fn hand_over_for_removal(node: &Arc<Node>) -> Error {
    let Some(member) = node.member() else { return not_leader(node, None) };
    match member.engine.hand_over(BUSY_TIMEOUT).await {
        Ok(leader) => not_leader(node, Some(leader)),
        Err(HandOverError::Nobody) => not_executed(
            Reason::NotCaughtUp,
            "no other voter can take over the lead to remove this one; try again",
        ),
        Err(HandOverError::TooSlow) => {
            not_executed(Reason::Busy, "no other voter has taken over the lead yet; try again")
        }
    }
}

/// Returns the membership once this node's status shows `index` as committed; `None` if it does not in time.
async fn membership_after(node: &Arc<Node>, index: u64) -> Option<Membership> {
    let mut statuses = member(node).ok()?.engine.watch();
    let status =
        timeout_at(Instant::now() + CHANGE_TIMEOUT, statuses.wait_for(|status| status.commit >= index));
    Some(status.await.ok()?.ok()?.membership.clone())
}

/// Sends a request to the engine, and waits for the reply. After `limit`, the outcome is unknown.
pub(crate) async fn request_from_engine(
    node: &Arc<Node>,
    limit: Duration,
    make_request: impl FnOnce(ReplyTo) -> engine::Request,
) -> Result<Reply, Error> {
    let answer =
        member(node)?.engine.request(make_request).map_err(|_| refused(node, Failure::Overloaded))?;
    match timeout_at(Instant::now() + limit, answer).await {
        Ok(Ok(reply)) => Ok(reply),
        Ok(Err(_)) => {
            Err(unknown(Reason::Stopping, "the node stopped meanwhile; look at `rusty-kv member list`"))
        }
        Err(_) => {
            Err(unknown(Reason::TimedOut, "it was not confirmed in time; look at `rusty-kv member list`"))
        }
    }
}
