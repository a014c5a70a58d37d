//! Finds the current problems with the shared address, the shared name and their settings. Cameras upload to
//! that address or name, which another board takes over in a failover. Does no I/O.
//!
//! Each problem is normal for some seconds after a start or a change, so it becomes an alert only once it has
//! lasted.

use std::collections::BTreeMap;

use proto::{
    failover::Failover,
    v1::{SharedEndpoint, StatusResponse},
};
use raft::NodeId;
use rules::health::Condition;

/// Identifies a problem by its condition and its board. The board is `None` for a problem of the cluster.
pub type FailoverProblemId = (Condition, Option<NodeId>);

type Statuses = BTreeMap<NodeId, StatusResponse>;

/// Returns the problems that the statuses show, each with its message.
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

/// Returns each board's name and its report on the shared address and name.
fn reports(statuses: &Statuses) -> impl Iterator<Item = (&str, &SharedEndpoint)> {
    statuses.values().filter_map(|status| Some((status.name.as_str(), status.shared.as_ref()?)))
}

/// Returns a message if a shared address is set, but no board holds it.
///
/// `expected` is the address that cameras use. If it is `None`, as when only learners have one, the first
/// address that a board reports is checked.
fn unheld(statuses: &Statuses, expected: Option<&str>) -> Option<String> {
    let mut addresses = reports(statuses).map(|(_, shared)| shared.address.as_str());
    let address = expected.or_else(|| addresses.find(|address| !address.is_empty()))?;
    reports(statuses)
        .all(|(_, shared)| !shared.holds_address || shared.address != address)
        .then(|| format!("no board holds the shared address {address}, so nothing can be uploaded there"))
}

/// Returns a message if several boards hold the address.
fn contested(statuses: &Statuses, address: &str) -> Option<String> {
    let holding = reports(statuses).filter(|(_, shared)| shared.holds_address && shared.address == address);
    let holders: Vec<&str> = holding.map(|(board, _)| board).collect();
    (holders.len() > 1)
        .then(|| format!("several boards hold the shared address {address}: {}", holders.join(", ")))
}

/// Returns a message if a shared name is set, but no board announces it. A name that another host has taken
/// is reported as an unusable setting instead.
fn unannounced(statuses: &Statuses) -> Option<String> {
    let name = reports(statuses).map(|(_, shared)| &shared.name).find(|name| !name.is_empty())?;
    reports(statuses)
        .all(|(_, shared)| !shared.announces_name && shared.name_conflict.is_empty())
        .then(|| format!("no board announces the shared name {name}.local"))
}
