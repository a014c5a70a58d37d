//! `Keys.Transact`: changes several keys at once, if all conditions hold. The state decides that
//! (`replica::state::Transaction`).
//!
//! A value with a time to live is dated here, at the leader: every member then deletes it at the same entry.

use std::sync::Arc;

use node::{
    Node,
    caller::Caller,
    error::rejected,
    membership::features::understood,
    requests::{fate_unknown, member, not_leader, write},
    retention,
};
use proto::v1::{self as wire, Reason};
use replica::{
    About, Command, Key, Operation,
    state::{Check, Outcome, Transaction, TransactionWrite, Unsound},
};
use tonic::{Request, Response, Status};
use trust::Role;

use super::messages;

pub async fn transact(
    node: &Arc<Node>,
    request: Request<wire::TransactRequest>,
) -> Result<Response<wire::TransactResponse>, Status> {
    let caller = Caller::of(&request);
    let wire::TransactRequest { conditions, writes, session } = request.into_inner();
    caller.may_somewhere(Role::Write)?;
    for written in &writes {
        caller.may(Role::Write, Some(&written.key))?;
    }
    for condition in &conditions {
        caller.may(Role::Read, Some(&condition.key))?;
    }
    let leader = member(node)?.engine.status().leader;
    if leader != Some(node.id()) {
        return Err(not_leader(node, leader).into());
    }
    understood(node, 3).await?;
    let shortest_s = writes.iter().map(|write| write.ttl_s).filter(|ttl_s| *ttl_s > 0).min();
    let now = match shortest_s {
        Some(_) => retention::date(node).await?,
        None => 0,
    };
    let about = About::written(node.features().time_of_write().unwrap_or_default());
    let conditions = conditions.into_iter().map(condition).collect::<Result<_, _>>()?;
    let writes = writes.into_iter().map(|write| change(write, now)).collect::<Result<_, _>>()?;
    let transaction = Transaction::new(conditions, writes, about).map_err(unsound)?;
    let operation = Operation::Transact(transaction);
    let command = Command { session: node::convert::stamp(session), operation };
    let outcome = messages::accepted(write(node, command, None).await?)?;
    if let Some(ttl_s) = shortest_s {
        node.timekeeper().ends(now.saturating_add(ttl_s));
    }
    match outcome {
        Outcome::Committed { revision } => {
            Ok(Response::new(wire::TransactResponse { revision, false_condition: 0 }))
        }
        Outcome::Untrue { condition } => {
            Ok(Response::new(wire::TransactResponse { revision: 0, false_condition: condition.into() }))
        }
        // The stamp was used for another kind of write before.
        _ => Err(fate_unknown().into()),
    }
}

fn condition(condition: wire::transact_request::Condition) -> Result<(Key, Check), Status> {
    use wire::transact_request::condition::Must;
    let check = match condition.must {
        Some(Must::Absent(true)) => Check::Absent,
        Some(Must::Absent(false)) => Check::Present,
        Some(Must::Revision(revision)) => Check::Revision(revision),
        Some(Must::Value(value)) => Check::Value(value.into()),
        None => return Err(rejected(Reason::Malformed, "a condition does not say what must hold").into()),
    };
    Ok((messages::key(&condition.key)?, check))
}

/// `now`: the expiry time, if something has a time to live.
fn change(write: wire::transact_request::Write, now: u64) -> Result<(Key, TransactionWrite), Status> {
    let change = match write.value {
        Some(value) => {
            let expires = (write.ttl_s > 0).then(|| now.saturating_add(write.ttl_s));
            TransactionWrite::Put { value: value.into(), expires }
        }
        None if write.ttl_s > 0 => {
            return Err(rejected(Reason::Malformed, "only a value can have a time to live, no delete").into());
        }
        None => TransactionWrite::Delete,
    };
    Ok((messages::key(&write.key)?, change))
}

fn unsound(unsound: Unsound) -> Status {
    let reason = match unsound {
        Unsound::TooLarge | Unsound::ValueTooLarge => Reason::ValueSize,
        Unsound::Empty | Unsound::TooMany | Unsound::KeyTwice => Reason::Malformed,
    };
    rejected(reason, unsound.to_string()).into()
}
