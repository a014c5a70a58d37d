//! Membership changes that an operator asks for. One that would leave the cluster without a quorum is rejected.

use std::{future::pending, sync::Arc, time::Duration};

use proto::v1::{self as wire, Reason, change_member_request::Change as Asked};
use raft::{Change, Intent, Membership, NodeId, RoleName};
use replica::{Failure, Reply, state};
use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, timeout, timeout_at},
};

use super::{
    features::{Turn, leader_changed, nothing},
    newcomers::{Newcomer, let_in},
    pending::is_pending,
};
use crate::{
    Error, Node,
    address_book::{Address, Origin},
    current_login,
    engine::{self, EngineStatus, NoHeir, ReplyTo},
    error::{not_executed, rejected, unknown},
    requests::{member, not_leader, refused},
};

/// A change whose entry is not committed after this time has an unknown outcome.
pub(crate) const CHANGE_TIMEOUT_MS: u64 = 10_000;
/// How long to wait for a leader that was just elected, or for another change to end.
pub(crate) const BUSY_TIMEOUT_MS: u64 = 5_000;
const BUSY_PAUSE_MS: u64 = 50;

/// Adds a node that has just reported its feature level to the cluster. This node must be the leader.
pub async fn add_learner(
    node: &Arc<Node>,
    id: NodeId,
    level: u32,
    as_voter: bool,
    address: &Address,
) -> Result<(), Error> {
    let turn = let_in(node, id, Newcomer::Reported(level)).await?;
    let add = wire::AddMember { node_id: id.0, as_voter, address: address.to_string() };
    change(node, &Asked::Add(add), Some(&turn)).await.map(drop)
}

/// This node's status if it is the leader; otherwise an error.
pub(crate) fn led(node: &Node) -> Result<Arc<EngineStatus>, Error> {
    let now = member(node)?.engine.status();
    match now.role {
        RoleName::Leader => Ok(now),
        _ => Err(not_leader(node, now.leader)),
    }
}

fn newcomer(asked: &Asked) -> NodeId {
    match asked {
        Asked::Add(add) => NodeId(add.node_id),
        Asked::Promote(promote) => NodeId(promote.node_id),
        Asked::Replace(replace) => NodeId(replace.new_id),
        Asked::Remove(remove) => NodeId(remove.node_id),
    }
}

/// The next change that the request needs; `None` if everything is as requested, or will be.
fn next_step(now: &Membership, asked: &Asked) -> Result<Option<Change>, Error> {
    let id = newcomer(asked);
    let intent = now.learners.get(&id).copied();
    let step = match asked {
        Asked::Add(_) if now.is_voter(id) => None,
        Asked::Add(add) => {
            let wanted = if add.as_voter { Intent::Promote } else { Intent::Stay };
            // A request for a learner does not stop a learner that is being promoted to voter.
            let settled = intent.is_some_and(|intent| intent == wanted || !add.as_voter);
            (!settled).then_some(Change::AddLearner(id, wanted))
        }
        Asked::Promote(_) if now.is_voter(id) || intent == Some(Intent::Promote) => None,
        Asked::Promote(_) => Some(Change::Promote(id)),
        Asked::Replace(replace) => {
            let old = NodeId(replace.old_id);
            match (now.voters.contains(&old), now.is_voter(id)) {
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
        Asked::Remove(_)
            if !now.contains(id) || (now.outgoing.contains(&id) && !now.voters.contains(&id)) =>
        {
            None
        }
        Asked::Remove(_) => Some(Change::Remove(id)),
    };
    Ok(step)
}

fn answer(
    now: &Membership,
    asked: &Asked,
    index: u64,
    at_rest: wire::ChangeStage,
) -> wire::ChangeMemberResponse {
    use wire::ChangeStage::{CatchingUp, Joint};
    let id = newcomer(asked);
    let (stage, next) = match now.learners.get(&id) {
        Some(Intent::Promote) => (
            CatchingUp,
            "it is a learner, and becomes a voter once it has caught up and enough of the voters are up"
                .into(),
        ),
        Some(Intent::Replace(old)) => {
            (CatchingUp, format!("it is a learner, and replaces {old} once it has caught up"))
        }
        _ if now.is_joint() => (
            Joint,
            "writes need a quorum of both the old and the new voters until the new ones have caught \
                     up"
            .into(),
        ),
        _ => (at_rest, String::new()),
    };
    wire::ChangeMemberResponse { stage: stage.into(), index, next }
}

/// The last index on a member's disk, as far as the leader `me` knows.
pub(crate) fn durable(now: &EngineStatus, me: NodeId, id: NodeId) -> Option<u64> {
    let peer = || now.peers.iter().find(|peer| peer.id == id && !peer.forgot);
    if id == me { Some(now.durable) } else { peer()?.durable }
}

/// With one more voter, the responding voters must still be a majority if the new one fails at once. If not
/// even all present voters would be one, as with a single voter, waiting gains nothing and the change is
/// allowed.
fn why_not_add(now: &EngineStatus, node: &Node, gets_on: impl Fn(NodeId) -> bool) -> Option<String> {
    let (up, down): (Vec<NodeId>, Vec<NodeId>) =
        now.membership.voters.iter().copied().partition(|id| gets_on(*id));
    let is_majority = |count: usize| 2 * count > now.membership.voters.len() + 1;
    (!is_majority(up.len()) && is_majority(up.len() + down.len())).then(|| {
        format!(
            "the cluster would stop if the new voter failed, because these voters are off or cannot write to \
             their disks: {}; until they are back or replaced, a node can join only as a learner \
             (`rusty-kv member add --learner`)",
            node.book.names(down)
        )
    })
}

/// `gets_on`: whether a voter is up and its disk accepts writes.
fn why_not_remove(
    now: &EngineStatus,
    node: &Node,
    id: NodeId,
    gets_on: impl Fn(NodeId) -> bool,
) -> Option<String> {
    let (up, down): (Vec<NodeId>, Vec<NodeId>) =
        now.membership.voters.iter().copied().partition(|other| gets_on(*other));
    let names = |ids: &[NodeId]| {
        format!("down, or unable to write to disk: {}", node.book.names(ids.iter().copied()))
    };
    if !now.membership.has_quorum(&gets_on) {
        return Some(format!(
            "fewer than a quorum of the voters are working, and removing a member needs a quorum; {}",
            names(&down)
        ));
    }
    let others = |ids: &[NodeId]| ids.iter().copied().filter(|other| *other != id).collect::<Vec<_>>();
    let (up, down) = (others(&up), others(&down));
    (up.len() <= down.len()).then(|| {
        let left = up.len() + down.len();
        format!(
            "without it only {} of {left} voters would be working, and the cluster would stop; {}",
            up.len(),
            names(&down)
        )
    })
}

/// Makes the change. This node must be the leader.
pub async fn change_member(node: &Arc<Node>, asked: Asked) -> Result<wire::ChangeMemberResponse, Error> {
    let now = led(node)?;
    if let Asked::Remove(remove) = &asked {
        // Removals are serialized, because each is checked against the voters that the previous one has left.
        let turn = timeout(Duration::from_millis(BUSY_TIMEOUT_MS), node.removal.of_another.lock()).await;
        let _turn =
            turn.map_err(|_| not_executed(Reason::Busy, "another member is being removed; try again"))?;
        can_do_without(node, NodeId(remove.node_id)).await?;
        if remove.node_id == node.id.0 && led(node)?.membership.voters.len() > 1 {
            return Err(leave_it_to_another(node).await);
        }
        return change(node, &asked, None).await;
    }
    let (Asked::Add(wire::AddMember { address, .. }) | Asked::Replace(wire::ReplaceMember { address, .. })) =
        &asked
    else {
        return take_in(node, &asked).await;
    };
    if !address.is_empty() {
        node.book.suggest(Address::from(address.clone()), Origin::Heard);
    }
    let new = newcomer(&asked);
    not_removed(node, new).await?;
    if node.tls.current().is_some() && !now.membership.contains(new) {
        // No member would connect to it, and the membership would wait for it for ever.
        let message = "the cluster is closed, and a board needs a token to join: run `rusty-kv token new` \
                       here, then run the command that it prints on that board";
        return Err(rejected(Reason::NotAdmitted, message));
    }
    // A mistyped id would stay in the membership for ever, although no such node exists.
    if !now.membership.contains(new) && address.is_empty() && !is_pending(node, new) {
        let message = format!("no node {new} is in sight; `rusty-kv discover` shows who is");
        return Err(rejected(Reason::UnknownNode, message));
    }
    take_in(node, &asked).await
}

pub(crate) async fn not_removed(node: &Arc<Node>, id: NodeId) -> Result<(), Error> {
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
/// also sends while its disk hangs. So the check writes an entry now and waits until it is on the voters' disks.
async fn can_do_without(node: &Arc<Node>, id: NodeId) -> Result<(), Error> {
    let before = led(node)?;
    if !before.membership.voters.contains(&id) || before.membership.voters.len() == 1 {
        return Ok(());
    }
    unless(node, before, |now, gets_on| why_not_remove(now, node, id, gets_on)).await
}

/// Makes the change, unless the node is too old, or it adds a voter while others are down: the Raft core
/// would keep the new node waiting until they are back, and the operator would not know why.
async fn take_in(node: &Arc<Node>, asked: &Asked) -> Result<wire::ChangeMemberResponse, Error> {
    let before = led(node)?;
    if next_step(&before.membership, asked)?.is_none() {
        return change(node, asked, None).await;
    }
    let adds_voter = matches!(asked, Asked::Add(wire::AddMember { as_voter: true, .. }) | Asked::Promote(_));
    if adds_voter {
        unless(node, before, |now, gets_on| why_not_add(now, node, gets_on)).await?;
    }
    let named = match asked {
        Asked::Add(wire::AddMember { address, .. }) | Asked::Replace(wire::ReplaceMember { address, .. }) => {
            Some(address.clone())
        }
        _ => None,
    };
    let named = named.filter(|address| !address.is_empty()).map(Address::from);
    let turn = let_in(node, newcomer(asked), Newcomer::Unasked(named)).await?;
    change(node, asked, Some(&turn)).await
}

/// Returns an error if `why_not` gives a reason once it is known which voters are responding, that is,
/// which are up and have disks that accept writes.
async fn unless(
    node: &Arc<Node>,
    before: Arc<EngineStatus>,
    why_not: impl Fn(&EngineStatus, &dyn Fn(NodeId) -> bool) -> Option<String>,
) -> Result<(), Error> {
    let engine = &member(node)?.engine;
    let write =
        engine.request(|reply| engine::Request::Write { command: nothing(), acks: None, login: None, reply });
    let write = write.map_err(|_| refused(node, Failure::Overloaded))?;
    let not_taken = async {
        match write.await {
            Ok(Reply::NotExecuted(failure)) => failure,
            _ => pending().await,
        }
    };
    let has_it = |now: &EngineStatus, other: NodeId| durable(now, node.id, other) > Some(before.last.index);
    let why_not = |now: &EngineStatus| why_not(now, &|other| has_it(now, other));
    let mut statuses = engine.watch();
    let written = statuses.wait_for(|now| now.term != before.term || why_not(now).is_none());
    tokio::select! {
        _ = timeout_at(Instant::now() + Duration::from_millis(BUSY_TIMEOUT_MS), written) => {}
        failure = not_taken => return Err(refused(node, failure)),
    }
    let now = led(node)?;
    if now.term != before.term {
        return Err(not_executed(
            Reason::LeaderChanged,
            "the leader changed while the others were asked whether they are up; try again",
        ));
    }
    why_not(&now).map_or(Ok(()), |why| Err(rejected(Reason::WouldLoseQuorum, why)))
}

/// `turn`: present if the change admits a node.
async fn change(
    node: &Arc<Node>,
    asked: &Asked,
    turn: Option<&Turn<'_>>,
) -> Result<wire::ChangeMemberResponse, Error> {
    let limit = Instant::now() + Duration::from_millis(BUSY_TIMEOUT_MS);
    loop {
        let now = led(node)?;
        if turn.is_some_and(|turn| !turn.holds(&now)) {
            return Err(leader_changed());
        }
        let Some(step) = next_step(&now.membership, asked)? else {
            return Ok(answer(&now.membership, asked, 0, wire::ChangeStage::Unchanged));
        };
        let removes_last_voter = matches!(step, Change::Remove(id) if now.membership.voters.iter().eq([&id]));
        let reply = ask(node, Duration::from_millis(CHANGE_TIMEOUT_MS), |reply| engine::Request::Change {
            login: current_login::get(),
            change: step,
            reply,
        })
        .await?;
        return match reply {
            Reply::Changed(id) => {
                let now = membership_after(node, id.index).await.unwrap_or(now.membership.clone());
                Ok(answer(&now, asked, id.index, wire::ChangeStage::Done))
            }
            Reply::NotExecuted(Failure::Busy) if Instant::now() < limit => {
                sleep(Duration::from_millis(BUSY_PAUSE_MS)).await;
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

/// Hands the leadership over, so that another node makes the change. A leader that removed itself would strand
/// clients with writes in flight.
async fn leave_it_to_another(node: &Arc<Node>) -> Error {
    let Some(member) = node.member() else { return not_leader(node, None) };
    match member.engine.hand_over(Duration::from_millis(BUSY_TIMEOUT_MS)).await {
        Ok(leader) => not_leader(node, Some(leader)),
        Err(NoHeir::Nobody) => not_executed(
            Reason::NotCaughtUp,
            "no other voter can take over the lead to remove this one; try again",
        ),
        Err(NoHeir::TooSlow) => {
            not_executed(Reason::Busy, "no other voter has taken over the lead yet; try again")
        }
    }
}

/// The membership, once this node's status has reached `index`.
async fn membership_after(node: &Arc<Node>, index: u64) -> Option<Membership> {
    let mut statuses = member(node).ok()?.engine.watch();
    let status = timeout_at(
        Instant::now() + Duration::from_millis(CHANGE_TIMEOUT_MS),
        statuses.wait_for(|status| status.commit >= index),
    );
    Some(status.await.ok()?.ok()?.membership.clone())
}

pub(crate) async fn ask(
    node: &Arc<Node>,
    limit: Duration,
    make: impl FnOnce(ReplyTo) -> engine::Request,
) -> Result<Reply, Error> {
    let answer = member(node)?.engine.request(make).map_err(|_| refused(node, Failure::Overloaded))?;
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
