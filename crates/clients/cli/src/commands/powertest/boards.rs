//! Reports which boards are down, so that the user can decide which one to unplug next.

use client::view::{ClusterView, Verdict};

/// Returns a sentence that names the boards that are down, or says that all are healthy. Returns `None` if no
/// board answers, or if all are up but not yet healthy.
pub fn sentence(view: &ClusterView) -> Option<String> {
    if matches!(view.verdict, Verdict::Healthy { .. }) {
        return Some("all boards are up and healthy".into());
    }
    let silent = crate::cluster::survey::silent_members(view);
    let does = if silent.len() == 1 { "does" } else { "do" };
    (!silent.is_empty()).then(|| format!("{} {does} not answer", silent.join(", ")))
}
