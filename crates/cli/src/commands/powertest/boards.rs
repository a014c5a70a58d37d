//! Which boards are down, for a user who decides which one to unplug next.

use client::view::{ClusterView, Verdict};

/// A sentence about the boards. `None` if no sentence would help, because nobody answers, or because boards
/// are up and still catching up.
pub fn sentence(view: &ClusterView) -> Option<String> {
    if matches!(view.verdict, Verdict::Healthy { .. }) {
        return Some("all boards are up and healthy".into());
    }
    let silent = crate::survey::silent_members(view);
    let does = if silent.len() == 1 { "does" } else { "do" };
    (!silent.is_empty()).then(|| format!("{} {does} not answer", silent.join(", ")))
}
