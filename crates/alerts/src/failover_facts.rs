//! What is wrong with the shared address, the shared name and their settings at one moment. Pure.
//!
//! Each of these is normal for some seconds after a start or a change, so it becomes an alert only once it has lasted.

use std::collections::BTreeMap;

use proto::{
    failover::Failover,
    v1::{SharedEndpoint, StatusResponse},
};
use raft::NodeId;
use rules::health::Condition;

/// A condition, with its board unless it is about the cluster.
pub type FailoverProblemId = (Condition, Option<NodeId>);

type Statuses = BTreeMap<NodeId, StatusResponse>;

/// Returns the message for each problem.
pub fn failover_problems(statuses: &Statuses) -> BTreeMap<FailoverProblemId, String> {
    let failover = Failover::of(statuses.values());
    let mut problems = BTreeMap::new();
    let bad_values = failover.bad_values();
    // A board gets one warning for one cause.
    for board in failover.unable().iter().filter(|board| !bad_values.contains(board)) {
        let message =
            format!("{} could not take the cameras over: {}; {}", board.name, board.why, board.advice);
        problems.insert((Condition::CannotTakeOver, Some(NodeId(board.node_id))), message);
    }
    for board in bad_values {
        let message = format!("{} cannot use a setting: {}", board.name, board.why);
        problems.insert((Condition::SettingUnusable, Some(NodeId(board.node_id))), message);
    }
    for (condition, message) in [
        (Condition::SettingsForgotten, failover.forgotten().map(|forgotten| forgotten.message)),
        (Condition::AddressUnheld, unheld(statuses, failover.address())),
        (Condition::AddressContested, failover.address().and_then(|address| contested(statuses, address))),
        (Condition::NameUnannounced, unannounced(statuses)),
    ] {
        problems.extend(message.map(|message| ((condition, None), message)));
    }
    problems
}

/// The name and the report of each board that is new enough to have one.
fn reports(statuses: &Statuses) -> impl Iterator<Item = (&str, &SharedEndpoint)> {
    statuses.values().filter_map(|status| Some((status.name.as_str(), status.shared.as_ref()?)))
}

/// `expected` is the address that cameras use. It is `None` if only learners have one.
fn unheld(statuses: &Statuses, expected: Option<&str>) -> Option<String> {
    let mut addresses = reports(statuses).map(|(_, shared)| shared.address.as_str());
    let address = expected.or_else(|| addresses.find(|address| !address.is_empty()))?;
    reports(statuses)
        .all(|(_, shared)| !shared.holds_address || shared.address != address)
        .then(|| format!("no board holds the shared address {address}, so nothing can be uploaded there"))
}

fn contested(statuses: &Statuses, address: &str) -> Option<String> {
    let holding = reports(statuses).filter(|(_, shared)| shared.holds_address && shared.address == address);
    let holders: Vec<&str> = holding.map(|(board, _)| board).collect();
    (holders.len() > 1)
        .then(|| format!("several boards hold the shared address {address}: {}", holders.join(", ")))
}

/// A name that another host has is an unusable setting instead.
fn unannounced(statuses: &Statuses) -> Option<String> {
    let name = reports(statuses).map(|(_, shared)| &shared.name).find(|name| !name.is_empty())?;
    reports(statuses)
        .all(|(_, shared)| !shared.announces_name && shared.name_conflict.is_empty())
        .then(|| format!("no board announces the shared name {name}.local"))
}
