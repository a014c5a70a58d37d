//! The default for the data directory.

use std::ffi::OsStr;
use std::path::PathBuf;

use super::HostEnv;

/// Returns the default data directory: the one that systemd provides, or else `rusty-kv/PORT` in the user's
/// state directory. Returns `None` if the environment names neither.
pub fn default(port: u16, host_env: &HostEnv) -> Option<PathBuf> {
    let var = |name: &str| {
        host_env.vars.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_os_str())
    };

    // systemd separates several directories with colons; the first is ours.
    let systemd_dir = var("STATE_DIRECTORY")
        .and_then(|list| list.to_str())
        .and_then(|list| list.split(':').next())
        .filter(|dir| !dir.is_empty());
    if let Some(directory) = systemd_dir {
        return Some(PathBuf::from(directory));
    }

    // The XDG base directory specification: a relative path is to be ignored.
    let is_absolute = |path: &&OsStr| path.as_encoded_bytes().starts_with(b"/");
    let state = match var("XDG_STATE_HOME").filter(is_absolute) {
        Some(state) => PathBuf::from(state),
        None => PathBuf::from(var("HOME").filter(is_absolute)?).join(".local/state"),
    };
    Some(state.join("rusty-kv").join(port.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_directory_is_systemds_then_the_users() {
        for (vars, found) in [
            (
                &[("STATE_DIRECTORY", "/var/lib/rusty-kv:/var/lib/other"), ("HOME", "/root")][..],
                Some("/var/lib/rusty-kv"),
            ),
            (&[("STATE_DIRECTORY", ""), ("HOME", "/home/u")], Some("/home/u/.local/state/rusty-kv/50052")),
            (&[("XDG_STATE_HOME", "/s"), ("HOME", "/home/u")], Some("/s/rusty-kv/50052")),
            (&[("XDG_STATE_HOME", "s"), ("HOME", "/home/u")], Some("/home/u/.local/state/rusty-kv/50052")),
            (&[("HOME", "")], None),
            (&[], None),
        ] {
            let host_env = HostEnv::with_vars(vars);
            assert_eq!(default(50052, &host_env), found.map(PathBuf::from), "{vars:?}");
        }
    }
}
