//! The name of this program in a command that the user is meant to paste.

/// Returns `rusty-kv`, with `sudo` in front if this process was started with it: on a board, only root is
/// logged in and can read the backups.
pub fn program() -> &'static str {
    let has_sudo = std::env::var_os("SUDO_USER").is_some() && rustix::process::geteuid().is_root();
    if has_sudo { "sudo rusty-kv" } else { "rusty-kv" }
}
