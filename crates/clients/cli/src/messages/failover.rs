//! Describes the address and the name that the boards share, by which cameras reach the cluster even if a
//! board fails. Does no I/O.

use client::view::ClusterView;
use proto::failover::Failover;

use crate::{json_output::FailoverStatus, terminal::text::clean};

/// Returns one line for the shared address and one for the shared name, each only if it is set.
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

/// Returns a warning if no responding board holds the shared address, so that cameras could not reach it.
pub fn no_holder_warning(view: &ClusterView) -> Option<String> {
    let address = FailoverStatus::of(view).filter(|shared| shared.holders.is_empty())?.address?;
    Some(format!(
        "warning: no board that answers holds the shared address {}; see `sudo rusty-kv doctor`",
        clean(&address)
    ))
}

/// Collects the failover state that the responding members report.
pub fn failover(view: &ClusterView) -> Failover<'_> {
    Failover::of(view.members.iter().filter_map(|member| member.status.as_ref()))
}

/// Returns a warning if no other board could take the shared address over from `node_id`.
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

/// Returns the lines about failover for `status`, or an empty string if nothing is shared.
pub fn status_lines(view: &ClusterView) -> String {
    let Some(shared) = FailoverStatus::of(view) else { return String::new() };
    let mut text: String = describe(&shared).iter().map(|line| format!("{}\n", clean(line))).collect();
    if shared.name_conflict.is_some() {
        text += "warning: the shared name does not lead to the cluster; choose another with `rusty-kv cluster set`\n";
    }
    text
}
