//! Raft as a pure function: inputs in, one output out.
//!
//! [`Node`] is one member's core. Its driver gives it ticks, messages, proposals, reads and completions of
//! persists, in any order and as often as it likes, and then takes one [`Output`]. The core has no clock, no
//! thread, no disk and no randomness of its own. All of that comes in as arguments, so a simulator runs
//! exactly the code that ships.
//!
//! It follows Ongaro's dissertation "Consensus: Bridging Theory and Practice" (2014): elections (chapter 3)
//! with PreVote and CheckQuorum (sections 9.6 and 6.2), replication with conflict back-off (5.3), ReadIndex
//! (6.4), leadership transfer (3.10), joint consensus with learners (4.3, 4.2.1), snapshots and log
//! compaction (chapter 5).
//!
//! Guarantees beyond the paper:
//! - no message that depends on a term, a vote or an entry is sent before that is durable here.
//!   [`Output::send`] holds only messages that may be sent at once; the others wait inside until
//!   [`Node::persisted`]. The exception: a leader may send entries that are not on its own disk yet;
//! - a leader counts itself at its own durable index, and a candidate counts its own vote once it is durable;
//! - the core's clock never waits for a disk: no call blocks, and a slow persist delays only what depends on
//!   it.
//!
//! Not included are the bytes of snapshots, the decision when to cut the log, and the meaning of commands.
//! These belong to the driver.
//!
//! Lost, late, duplicated and stale messages and refused proposals are normal results. Asserts stay on in
//! release builds: they guard conditions that only a bug here or in the driver can break.
//!
//! # A small driver
//!
//! Three nodes elect a leader and replicate one command. A queue stands in for the network, and a vector for
//! each disk. The real driver is `replica::Replica`, which also handles the other fields of [`Output`].
//!
//! ```
//! use raft::{Batch, Config, Envelope, HardState, Index, Membership, Node, NodeId, Payload, Recovered, Terms};
//!
//! struct Server {
//!     node: Node,
//!     disk: Vec<Batch>,
//!     last_applied: Index,
//!     /// The state machine, which concatenates its commands.
//!     state: Vec<u8>,
//! }
//!
//! impl Server {
//!     fn handle_output(&mut self, network: &mut Vec<Envelope>) {
//!         let output = self.node.output();
//!         // 1. Persist. A real driver syncs on another thread, and calls `persisted` afterwards.
//!         if let Some((seq, batch)) = output.persist {
//!             self.disk.push(batch);
//!             self.node.persisted(seq);
//!         }
//!         // 2. Send. These messages need not wait for the sync.
//!         network.extend(output.send);
//!         // 3. Apply. A real driver reads entries from its disk if they are no longer in memory.
//!         let committed = self.node.entries(self.last_applied + 1, output.apply_through, usize::MAX);
//!         for entry in committed.unwrap() {
//!             if let Payload::Command(command) = &entry.payload {
//!                 self.state.extend_from_slice(command);
//!             }
//!             self.last_applied = entry.id.index;
//!         }
//!     }
//! }
//!
//! fn run(servers: &mut [Server], ticks: u64) {
//!     for _ in 0..ticks {
//!         let mut network = Vec::new();
//!         for server in servers.iter_mut() {
//!             server.node.tick();
//!             server.handle_output(&mut network);
//!         }
//!         for envelope in network {
//!             servers[envelope.to.0 as usize].node.receive(envelope);
//!         }
//!     }
//! }
//!
//! let ids = [NodeId(0), NodeId(1), NodeId(2)];
//! let mut servers = ids.map(|id| {
//!     // A real driver draws both numbers at random at each start.
//!     let seed = id.0;
//!     let boot = 1;
//!     let empty_disk = Recovered {
//!         hard: HardState::default(),
//!         terms: Terms::default(),
//!         tail: Vec::new(),
//!         applied: 0,
//!         memberships: vec![(0, Membership::of_voters(ids))],
//!     };
//!     let node = Node::new(Config::with_defaults(id, seed, boot), empty_disk);
//!     Server { node, disk: Vec::new(), last_applied: 0, state: Vec::new() }
//! });
//!
//! run(&mut servers, 100);
//! let leader = servers.iter_mut().find(|server| server.node.is_leader()).unwrap();
//! leader.node.propose("hello".as_bytes().into()).unwrap();
//!
//! run(&mut servers, 20);
//! assert!(servers.iter().all(|server| server.state == b"hello"));
//! ```
//!
//! # Terms that are not in the paper
//!
//! | term | meaning |
//! |---|---|
//! | hard state | the paper's `currentTerm` and `votedFor` |
//! | durable index | the last index up to which the log is synced to this node's disk |
//! | cut, mark | a log compaction, and the last entry that it removed (the paper's `lastIncludedIndex`) |
//! | settled leader | a leader that has committed the no-op entry of its term |
//! | boot | one run of a node's process, identified by a random number |
//! | round | a numbered set of heartbeats, whose responses confirm leadership for reads |
//!
//! The core also carries what the rest of the store needs to know about each member:
//!
//! | term | meaning |
//! |---|---|
//! | blob | a large value, which is stored and copied outside the log |
//! | complete through an index | the node has every blob that the state refers to up to that index |
//! | low mark | the free disk space below which a leader refuses new data |
//! | floor | the free disk space below which a follower refuses entries, unless its leader refuses new data |

mod abstention;
mod config;
mod durable;
mod election;
mod entry;
mod follower;
mod id;
mod lag;
mod leader;
mod log;
mod members;
mod membership;
mod message;
mod node;
mod output;
pub mod planted;
mod progress;
mod read_index;
mod reads;
mod rng;
mod role;
mod slow_disk;
mod snapshots;
mod terms;
mod transfer;

pub use abstention::{DISOWNED_S, REFUSED_DELAY_S};
pub use config::Config;
pub use entry::{Batch, Entry, HardState, Install, Payload};
pub use id::{Index, LogId, NodeId, ReadId, Seq, Term};
pub use membership::{Change, Intent, Membership};
pub use message::{Append, DiskSpace, Envelope, Message, Report, StateHash};
pub use node::{Node, PeerStatus, Recovered, Status};
pub use output::{EntriesRead, Fetch, NeedEntries, Output, ReadDone, Refusal, Snapshot};
pub use progress::BOOT_PROBES_MAX;
pub use reads::{PENDING_READS_MAX, PENDING_READS_TOTAL_MAX, READ_TIMEOUTS_MAX};
pub use role::RoleName;
pub use terms::Terms;
