//! The abstract Unix sockets between a node and its address service.
//!
//! Any local user can bind such a name while the node is down. So the service asks the kernel who listens,
//! before it sends or reads anything.

use std::{
    fs, io,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use tokio::{
    net::{UnixListener, UnixStream},
    time::sleep,
};

/// The most connections that the node keeps open at each socket.
pub const CONNECTIONS_MAX: usize = 8;
const BIND_PAUSE: Duration = Duration::from_secs(1);
/// The user as which the packaged service runs the node.
const PACKAGED_USER: &str = "rusty-kv";

/// Listens on `name`, retrying until that succeeds. Only the first failure is logged.
pub async fn bind(name: &str) -> UnixListener {
    let mut is_logged = false;
    loop {
        match UnixListener::bind(name) {
            Ok(listener) => return listener,
            Err(error) if !is_logged => {
                log::warn!(error:%; "cannot listen for rusty-kv-address; trying again")
            }
            Err(_) => {}
        }
        is_logged = true;
        sleep(BIND_PAUSE).await;
    }
}

/// One of the node's sockets, as the service connects to it.
#[derive(Clone)]
pub struct NodeSocket {
    pub name: String,
    /// The node's data directory, whose owner is trusted as a listener.
    pub data_dir: PathBuf,
}

impl NodeSocket {
    /// Connects to the node. Fails with `PermissionDenied` if the listener's user may not run the node.
    pub async fn connect(&self) -> io::Result<UnixStream> {
        let stream = UnixStream::connect(&self.name).await?;
        let user = stream.peer_cred()?.uid();
        if !may_run_node(user, &self.data_dir) {
            let why = format!("ignoring a program of user {user} that listens in place of the node");
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
        }
        Ok(stream)
    }
}

/// Returns whether `user` is root, the owner of the data directory, or the packaged user.
fn may_run_node(user: u32, data_dir: &Path) -> bool {
    user == 0
        || fs::metadata(data_dir).is_ok_and(|metadata| metadata.uid() == user)
        // The service may not be allowed to look at a data directory on another disk.
        || fs::read_to_string("/etc/passwd").is_ok_and(|users| packaged_user(&users) == Some(user))
}

/// Finds the uid of the packaged user in the text of /etc/passwd.
fn packaged_user(passwd: &str) -> Option<u32> {
    let line = passwd.lines().find(|line| line.split(':').next() == Some(PACKAGED_USER))?;
    line.split(':').nth(2)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_user_of_the_node_is_trusted() {
        let dir = Path::new(".");
        let owner = dir.metadata().unwrap().uid();
        assert!(may_run_node(owner, dir));
        assert!(!may_run_node(owner + 54_321, dir));
        assert_eq!(packaged_user("rusty-kv-x:x:7:7::/:\nrusty-kv:x:997:996::/:\n"), Some(997));
    }
}
