//! The network between boards, which loses, delays, duplicates and reorders messages, and cuts links.

use raft::Envelope;
use replica::Sighting;

use super::{
    board::index_of,
    fault::{Fault, FaultCounts},
    plan::{Plan, TICK},
};
use crate::Rng;

/// The range of the random delay of an undisturbed message.
const DELAY_MAX: u64 = 2 * TICK;
/// The share of messages that `Fault::Delay` delays further.
const LATE_PERMILLE: u64 = 100;

#[derive(Debug)]
pub struct Network {
    rng: Rng,
    boards: usize,
    /// At `from * boards + to`: whether the link is cut.
    cuts: Vec<bool>,
    /// The time at which the last message of each link arrives. Unless messages are reordered, the next one
    /// arrives later, as on a stream.
    last_due: Vec<u64>,
    /// Whether the plan's message faults still apply.
    disturbed: bool,
}

/// The messages between boards.
#[derive(Clone, Debug)]
pub enum Packet {
    /// A Raft message, with the id of the sender's cluster.
    Raft(Box<Envelope>, [u8; 16]),
    /// Asks a board for its identity, while the cluster is forming.
    WhoAreYou {
        from: usize,
    },
    IAm(Box<Sighting>),
}

/// The times at which a message arrives: never, once, or twice.
pub type ArrivalTimes = [Option<u64>; 2];

impl Network {
    pub fn new(seed: u64, boards: usize) -> Network {
        Network {
            rng: Rng::new(seed),
            boards,
            cuts: vec![false; boards * boards],
            last_due: vec![0; boards * boards],
            disturbed: true,
        }
    }

    /// Ends all network faults: from now on every message arrives, in order.
    pub fn heal(&mut self) {
        self.cuts.fill(false);
        self.disturbed = false;
    }

    /// Restores all cut links. Other network faults continue.
    pub fn reconnect_all(&mut self) {
        self.cuts.fill(false);
    }

    pub fn set_cut(&mut self, from: usize, to: usize, cut: bool) {
        self.cuts[from * self.boards + to] = cut;
    }

    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts[from * self.boards + to]
    }

    /// Decides whether and when a message that is sent at `now` arrives, and counts the faults that affect
    /// it.
    pub fn arrival_times(
        &mut self,
        from: usize,
        to: usize,
        now: u64,
        plan: &Plan,
        fault_counts: &mut FaultCounts,
    ) -> ArrivalTimes {
        let link = from * self.boards + to;
        if self.cuts[link] {
            return [None, None];
        }

        let disturbed = self.disturbed;
        let draw = self.rng.draw();
        if disturbed && plan.has(Fault::Drop) && draw % 1000 < plan.drop {
            fault_counts.increment(Fault::Drop);
            return [None, None];
        }

        let mut due = now + 50 + (draw >> 10) % DELAY_MAX;
        if disturbed && plan.has(Fault::Delay) && (draw >> 20) % 1000 < LATE_PERMILLE {
            fault_counts.increment(Fault::Delay);
            due += self.rng.between(TICK, plan.delay_max);
        }

        if disturbed && plan.has(Fault::Reorder) {
            if due < self.last_due[link] {
                fault_counts.increment(Fault::Reorder);
            }
        } else {
            due = due.max(self.last_due[link] + 1);
        }
        self.last_due[link] = self.last_due[link].max(due);

        let doubled = disturbed && plan.has(Fault::Duplicate) && (draw >> 40) % 1000 < plan.duplicate;
        if doubled {
            fault_counts.increment(Fault::Duplicate);
        }
        [Some(due), doubled.then(|| due + self.rng.between(1, plan.delay_max))]
    }
}

/// Returns the boards of the sender and the receiver.
pub fn endpoints(envelope: &Envelope) -> (usize, usize) {
    (index_of(envelope.from), index_of(envelope.to))
}
