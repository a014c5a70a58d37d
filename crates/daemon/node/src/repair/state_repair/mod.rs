//! A node whose disk has damaged the tables of its state gets a new copy of the state from the leader, and keeps
//! its id.
//!
//! The state is derived from the log, and others rely on the log alone. So if the log, the term, the vote and the
//! anchor are sound, nothing that this node has promised is lost. It repairs itself in these steps:
//!
//! 1. RocksDB finds the damage, or a read fails with a disk error. This is recorded on the disk. If the node can
//!    keep running, it asks the leader whether the others can do without it, and only then exits.
//! 2. The next start finds the damage, starts no engine, and asks all known nodes for the state.
//! 3. The leader sends a frozen copy, to one board at a time.
//! 4. When the copy is complete, verified and durable, one batch in the log activates it.
//! 5. The node starts again. Only then are the damaged tables removed.
//!
//! Invariants:
//! - no state is removed before an intact one has arrived completely. If that did not fit beside the old one, the old
//!   one is discarded and the copy is fetched again. If all boards are damaged, by a common cause or by chance, nobody
//!   has an intact copy to send, and all keep what they have;
//! - only a leader that a quorum confirms sends its state, and this node is silent meanwhile. So a majority does
//!   without it, and no two boards can wait for each other's state;
//! - the copy includes everything that was in the leader's log when this node asked, and with it everything that
//!   this node had acknowledged to that leader. Entries after the copy stay in the log, as after any snapshot;
//! - the node enters the leader's term together with the copy, because it was committed in that term. Its vote
//!   there is for this leader, so it elects nobody else;
//! - a disk that fails briefly costs at most a transfer of the state, and no data. If the disks of all boards did
//!   so, each opens its old state again;
//! - a record that this program cannot decode is not damage, but may be a bug that all boards share. It never
//!   triggers recovery.

mod damaged;
mod detect;
mod install;
mod repairs;
mod request;
mod serve;
mod transfer_slot;

pub use damaged::{DamagedMember, RepairOutcome};
pub use detect::watch_for_damage;
pub use serve::serve_state;
pub use transfer_slot::TransferSlot;
