//! Finds the control socket, through which this board's node serves local requests.
//!
//! A socket is *named* if the command line or `RUSTY_KV_SOCKET` gives its path. Otherwise it is looked for at
//! the paths of the systemd service, and then in the user's state directory.

use std::env;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use client::{Error, Kind, home};

const SERVICE_SOCKETS: [&str; 2] = ["/run/rusty-kv/control.sock", "/var/lib/rusty-kv/control.sock"];
const SERVICE_DATA_DIR: &str = "/var/lib/rusty-kv";
/// The socket of a node that the user runs on the default port, relative to the user's state directory.
const USER_SOCKET: &str = "50051/control.sock";

/// The socket that the command line names. It takes precedence over the environment.
static COMMAND_LINE_SOCKET: OnceLock<PathBuf> = OnceLock::new();

/// How to start the node of this board again.
pub const START: &str = "start it: `sudo systemctl start rusty-kv`";

/// Returns `named`, or else the socket that `present` finds. Fails with advice if there is none.
pub fn path(named: Option<&Path>) -> Result<PathBuf, Error> {
    if let Some(named) = named {
        return Ok(named.to_owned());
    }

    present().ok_or_else(|| {
        if is_missing_service() {
            return Error::new(Kind::NotExecuted, "the node of this board is stopped", START);
        }
        let message = "no node was found on this board";
        Error::new(
            Kind::NotExecuted,
            message,
            "run this where rusty-kvd runs, as root, or name its socket: \
             RUSTY_KV_SOCKET=DATA_DIR/control.sock",
        )
    })
}

/// Names the socket for the rest of this process, as `RUSTY_KV_SOCKET` does. Only the first call counts.
pub fn name(socket: PathBuf) {
    COMMAND_LINE_SOCKET.get_or_init(|| socket);
}

/// Returns the named socket, unless it is that of the service.
pub fn of_another_node() -> Option<PathBuf> {
    named().filter(|named| !SERVICE_SOCKETS.iter().any(|own| is_same_path(named, Path::new(own))))
}

/// Returns whether two paths are equal, as given or after resolving links and relative paths.
pub fn is_same_path(a: &Path, b: &Path) -> bool {
    a == b || matches!((a.canonicalize(), b.canonicalize()), (Ok(a), Ok(b)) if a == b)
}

/// Whether the user has named a socket.
pub fn is_named() -> bool {
    named().is_some()
}

/// Whether a login through the socket takes precedence over a stored one to the same cluster. The units of
/// backups and mirrors ask for that. They cannot name the socket, because they also run on machines that are
/// no members.
pub fn is_preferred() -> bool {
    env::var_os("RUSTY_KV_PREFER_SOCKET").is_some_and(|value| value == "1")
}

fn named() -> Option<PathBuf> {
    let in_environment = || env::var_os("RUSTY_KV_SOCKET").filter(|path| !path.is_empty()).map(PathBuf::from);
    COMMAND_LINE_SOCKET.get().cloned().or_else(in_environment)
}

/// Whether this is root on a board whose node does not run. Other users cannot see the socket, so they cannot
/// know.
pub fn is_missing_service() -> bool {
    rustix::process::geteuid().is_root() && present().is_none() && Path::new(SERVICE_DATA_DIR).is_dir()
}

/// Whether this machine seems to have a node. Unlike `present`, this also works for users who cannot see its socket.
pub fn may_have_node() -> bool {
    present().is_some() || Path::new(SERVICE_DATA_DIR).is_dir()
}

/// The node's socket: the named one, whether or not it exists, or else one that exists at a default path.
pub fn present() -> Option<PathBuf> {
    if let Some(named) = named() {
        return Some(named);
    }
    let user_socket = home::state().map(|state| state.join(USER_SOCKET));
    let mut candidates = SERVICE_SOCKETS.map(PathBuf::from).into_iter().chain(user_socket);
    candidates.find(|path| path.exists())
}
