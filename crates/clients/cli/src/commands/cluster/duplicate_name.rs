//! Warns before `cluster create` makes a second cluster with the name of a running one, as happens when the
//! owner follows the guide again with a new card.
//!
//! Anybody can announce a cluster by mDNS, so this never stops a script.

use std::io::{IsTerminal as _, stderr, stdin};
use std::path::Path;
use std::time::Duration;

use client::{Error, admission, find, find::Seen};

use crate::{
    input::settings::Settings,
    terminal::{console::Console, prompt::ask_yes_no, text::name_or_id},
};

/// Time for two mDNS queries and their answers.
const BROWSE_TIME: Duration = Duration::from_millis(2_500);

/// Warns if mDNS finds a cluster of the same name, and on a terminal asks for confirmation. Returns whether
/// to go on.
pub async fn confirm(socket: &Path, settings: &Settings, console: &Console) -> Result<bool, Error> {
    let timeout = settings.options().timeout;
    let own = admission::local_status(socket, timeout).await?;
    if !own.cluster_id.is_empty() {
        // The node is already a member, so no cluster will be created.
        return Ok(true);
    }

    let nodes = find::discover(None, BROWSE_TIME.min(timeout)).await.unwrap_or_default();
    let Some(warning) = warning(&own.cluster_name, &nodes) else { return Ok(true) };
    console.warn(&warning);

    if console.is_json() || !stdin().is_terminal() || !stderr().is_terminal() {
        return Ok(true);
    }
    ask_yes_no("create a second cluster anyway?").await
}

/// Returns the warning, or `None` if none of the nodes is a member of a cluster with this name.
fn warning(cluster_name: &str, nodes: &[Seen]) -> Option<String> {
    let members = nodes.iter().filter(|node| node.cluster_name == cluster_name && node.cluster_id.is_some());
    let names: Vec<String> = members.map(|node| name_or_id(&node.name, node.node_id)).collect();
    let first = names.first()?;
    Some(format!(
        "warning: a cluster \"{cluster_name}\" already runs on {}. A second one starts empty, and could take the \
         cameras' address from it. To add a blank board to the existing cluster, run `sudo rusty-kv token new` on \
         {first}, and the printed command on that board",
        names.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use client::ClusterId;

    use super::*;

    fn node(name: &str, cluster_name: &str, is_member: bool) -> Seen {
        Seen {
            node_id: 1,
            name: name.into(),
            cluster_name: cluster_name.into(),
            cluster_id: is_member.then_some(ClusterId([1; 16])),
            state: String::new(),
            addresses: Vec::new(),
        }
    }

    #[test]
    fn names_only_members_of_a_cluster_with_the_same_name() {
        let mut seen = vec![node("blank", "home", false), node("neighbour", "attic", true)];
        assert_eq!(warning("home", &seen), None);
        seen.extend([node("pi2", "home", true), node("pi3", "home", true)]);
        assert!(warning("home", &seen).unwrap().contains("runs on pi2, pi3."));
    }
}
