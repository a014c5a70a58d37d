//! The name and the address that the boards share, in words. Pure.

use client::view::ClusterView;

use crate::{json_output::Shared, terminal::text::clean};

/// One line for the address and one for the name, as far as they are set.
pub fn describe(shared: &Shared) -> Vec<String> {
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
pub fn unheld(view: &ClusterView) -> Option<String> {
    let address = Shared::of(view).filter(|shared| shared.holders.is_empty())?.address?;
    Some(format!(
        "warning: no board that answers holds the shared address {}; see `rusty-kv doctor`",
        clean(&address)
    ))
}

/// The lines of `status`.
pub fn status_lines(view: &ClusterView) -> String {
    let Some(shared) = Shared::of(view) else { return String::new() };
    let mut text: String = describe(&shared).iter().map(|line| format!("{}\n", clean(line))).collect();
    if shared.name_conflict.is_some() {
        text += "warning: the shared name does not lead to the cluster; choose another network.shared_name\n";
    }
    text
}
