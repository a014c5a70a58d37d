//! What a configuration takes over from the process and the machine.

use std::ffi::OsString;
use std::path::PathBuf;

/// Read once at the start, so that everything else depends only on these values.
#[derive(Clone, Debug)]
pub struct HostEnv {
    /// Read if it exists and no other file is named.
    pub default_file: PathBuf,
    /// The environment.
    pub vars: Vec<(OsString, OsString)>,
    /// Empty if it cannot be determined.
    pub hostname: String,
}

pub const DEFAULT_FILE: &str = "/etc/rusty-kv/rusty-kv.toml";

impl HostEnv {
    pub fn of_process() -> HostEnv {
        HostEnv {
            default_file: PathBuf::from(DEFAULT_FILE),
            vars: std::env::vars_os().collect(),
            // This needs no file: a hardened service may not see /proc/sys, and not every system has
            // /etc/hostname.
            hostname: rustix::system::uname().nodename().to_string_lossy().into_owned(),
        }
    }

    /// Whether `rusty-kv.service` has started the process. A flag would keep an older program from starting with that
    /// unit, as after an interrupted upgrade.
    pub(crate) fn is_packaged_service(&self) -> bool {
        self.vars.iter().any(|(name, value)| name == "RUSTY_KV_SERVICE" && value == "1")
    }

    /// With these variables only, no file and the host name `pi1`.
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
