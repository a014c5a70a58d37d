//! The name and the address that the boards share, in words. Pure.

use client::view::ClusterView;
use proto::failover::Failover;

use crate::{json_output::FailoverStatus, terminal::text::clean};

/// One line for the address and one for the name, as far as they are set.
pub fn describe(shared: &FailoverStatus) -> Vec<String> {
    let list = |boards: &[String]| match boards {
        [] => "no board that answers".to_owned(),
        boards => boards.join(", "),
    };
    let address = shared
        .address
        .iter()
        .map(|address| format!("shared address {address}: held by {}", list(&shared.holders)));
    let name = shared.name.iter().map(|name| match &shared.name_conflict {
        Some(host) => format!("shared name {name}: another host has it, at {host}"),
        None => format!("shared name {name}: announced by {}", list(&shared.announcers)),
    });
    address.chain(name).collect()
}

/// A warning if cameras could not reach the cluster at its shared address now.
pub fn no_holder_warning(view: &ClusterView) -> Option<String> {
    let address = FailoverStatus::of(view).filter(|shared| shared.holders.is_empty())?.address?;
    Some(format!(
        "warning: no board that answers holds the shared address {}; see `sudo rusty-kv doctor`",
        clean(&address)
    ))
}

pub fn failover(view: &ClusterView) -> Failover<'_> {
    Failover::of(view.members.iter().filter_map(|member| member.status.as_ref()))
}

/// A warning if no other board could take the cameras over from this one.
pub fn no_standby_warning(view: &ClusterView, node_id: u64) -> Option<String> {
    let failover = failover(view);
    let address = failover.address()?;
    if !failover.is_last_able(node_id) {
        return None;
    }
    Some(clean(&format!(
        "warning: no other board could take the cameras at {address} over from {}; see `rusty-kv alerts`",
        view.label(node_id)
    )))
}

/// The lines of `status`.
pub fn status_lines(view: &ClusterView) -> String {
    let Some(shared) = FailoverStatus::of(view) else { return String::new() };
    let mut text: String = describe(&shared).iter().map(|line| format!("{}\n", clean(line))).collect();
    if shared.name_conflict.is_some() {
        text += "warning: the shared name does not lead to the cluster; choose another with `rusty-kv cluster set`\n";
    }
    text
}
