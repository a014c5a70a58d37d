//! The inputs that a configuration takes from the process and the machine.

use std::ffi::OsString;
use std::path::PathBuf;

/// The environment of the process. It is read once at the start, and passed to the code that needs it.
#[derive(Clone, Debug)]
pub struct HostEnv {
    /// The configuration file that is read if it exists and no other file is named.
    pub default_file: PathBuf,
    /// The environment variables, as names and values.
    pub vars: Vec<(OsString, OsString)>,
    /// The machine's host name; empty if it cannot be determined.
    pub hostname: String,
}

pub const DEFAULT_FILE: &str = "/etc/rusty-kv/rusty-kv.toml";

impl HostEnv {
    /// Captures the environment of the running process.
    pub fn of_process() -> HostEnv {
        HostEnv {
            default_file: PathBuf::from(DEFAULT_FILE),
            vars: std::env::vars_os().collect(),
            // `uname` needs no file: a hardened service may not see /proc/sys, and not every system has
            // /etc/hostname.
            hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        }
    }

    /// Returns whether `rusty-kv.service` has started the process. The unit sets a variable, because an
    /// unknown flag would keep an older program from starting, as after an interrupted upgrade.
    pub(crate) fn is_packaged_service(&self) -> bool {
        self.vars.iter().any(|(name, value)| name == "RUSTY_KV_SERVICE" && value == "1")
    }

    /// Creates an environment with only these variables, no configuration file, and the host name `pi1`.
    #[cfg(test)]
    pub fn with_vars(vars: &[(&str, &str)]) -> HostEnv {
        let vars = vars.iter().map(|(name, value)| (OsString::from(name), OsString::from(value))).collect();
        HostEnv {
            default_file: PathBuf::from("/nonexistent/rusty-kv.toml"),
            vars,
            hostname: "pi1".to_owned(),
        }
    }
}
