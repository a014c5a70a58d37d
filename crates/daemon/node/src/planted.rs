//! Faults that can be injected in a *control build*: a build made only to show that the tests detect them.
//!
//! No other build has the environment variable or the faults. One control build covers all of them.

use std::{env, sync::OnceLock};

/// The environment variable that names the fault. If it is unset or empty, a control build behaves like any
/// other.
const VARIABLE: &str = "RUSTY_KV_PLANTED";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Planted {
    /// The node confirms a blob before the blob's name is synced.
    NoDirectorySync,
    /// A node that is not the leader answers reads from its applied state, without asking the leader.
    LocalReads,
}

static CHOSEN: OnceLock<Planted> = OnceLock::new();

impl Planted {
    const ALL: &[(&str, Planted)] =
        &[("no-directory-sync", Planted::NoDirectorySync), ("local-reads", Planted::LocalReads)];

    /// Switches on the fault that the environment names, if any, and returns it. Fails for an unknown name.
    pub fn chosen() -> Result<Option<Planted>, String> {
        log::warn!(
            "this is a control build for tests: it can be made to lose data, and must not serve anybody"
        );

        let name = env::var(VARIABLE).unwrap_or_default();
        if name.is_empty() {
            return Ok(None);
        }

        let known = Planted::ALL.iter().find(|(known, _)| *known == name);
        let (name, planted) = known.ok_or_else(|| format!("{VARIABLE}={name} names no fault"))?;
        log::warn!(fault = *name; "a fault is planted");
        Ok(Some(*CHOSEN.get_or_init(|| *planted)))
    }

    /// Whether this fault is switched on in this process.
    pub fn is_chosen(self) -> bool {
        CHOSEN.get() == Some(&self)
    }
}
