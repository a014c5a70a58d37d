//! The socket where a node listens for callers on its own board.

use std::path::{Path, PathBuf};

use super::HostEnv;

const NAME: &str = "control.sock";

/// Returns the socket's path: in the runtime directory that systemd provides, or else in the data directory.
pub fn socket(data_dir: &Path, host_env: &HostEnv) -> PathBuf {
    let runtime_dirs = host_env
        .vars
        .iter()
        .find(|(name, _)| name == "RUNTIME_DIRECTORY")
        .and_then(|(_, value)| value.to_str());

    // systemd separates several directories with colons; the first is ours.
    match runtime_dirs.and_then(|list| list.split(':').next()).filter(|dir| !dir.is_empty()) {
        Some(directory) => Path::new(directory).join(NAME),
        None => data_dir.join(NAME),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_socket_is_where_systemd_says_else_beside_the_data() {
        let data = Path::new("/var/lib/rusty-kv");
        for (vars, found) in [
            (&[("RUNTIME_DIRECTORY", "/run/rusty-kv:/run/other")][..], "/run/rusty-kv/control.sock"),
            (&[("RUNTIME_DIRECTORY", "")], "/var/lib/rusty-kv/control.sock"),
            (&[], "/var/lib/rusty-kv/control.sock"),
        ] {
            assert_eq!(socket(data, &HostEnv::with_vars(vars)), Path::new(found), "{vars:?}");
        }
    }
}
