//! The floor: the lowest feature level with which this version works, and what users are told about nodes
//! below it.
//!
//! Data of a lower level still opens, and its leader raises the level at once. Programs of a lower level are
//! refused, because they would exit on that log entry, and lack calls that this version takes for granted.

/// The lowest feature level that a peer, or the node of a client, must support. It equals `replica::FLOOR`.
pub const LEVEL: u32 = 12;

/// How to upgrade a cluster whose active level is below the floor. It cannot be upgraded board by board. Of this
/// version's backups, only a stale one works there, and only with nodes of 0.4.0 or later.
pub const UPGRADE_STEP: &str = "make a backup (`sudo rusty-kv backup --stale DIR` on a board; if that \
    runs 0.3.0 or earlier, stop its node and copy /var/lib/rusty-kv), install the new packages on all \
    boards, and then run `sudo systemctl restart rusty-kv` on all of them; the cluster pauses until \
    a majority has restarted";

/// Says that the node `name` supports only a level below the floor, and what to do about it. `version` is the
/// one that the node reports.
pub fn too_old(name: &str, version: &str) -> String {
    format!(
        "{name} runs rusty-kv {version}, which cannot work beside {own}; install {own} there, and run \
         `sudo systemctl restart rusty-kv`. Its data is kept",
        own = env!("CARGO_PKG_VERSION")
    )
}
