//! The messages that wait for the stream to a peer.
//!
//! If one append is dropped, the peer rejects all that follow it, and the link carries them twice. So the
//! backlog has space for all entries that Raft may have in flight, and of consecutive heartbeats it keeps
//! only the newest.

use std::collections::VecDeque;

use proto::v1 as wire;
use raft::{Envelope, Message};

use crate::convert::{message_bytes, message_to_wire};

const BACKLOG_MAX_BYTES: usize = 8 << 20;
/// The most Raft messages in one frame, which is one gRPC message on the stream.
pub const FRAME_MESSAGES: usize = 64;
/// A frame is closed once it holds this much.
const FRAME_BYTES: usize = 256 << 10;

#[derive(Default)]
pub struct Backlog {
    messages: VecDeque<Envelope>,
    bytes: usize,
}

impl Backlog {
    pub fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    /// Queues messages. Those that do not fit are dropped, which Raft treats as loss on the network.
    pub fn extend(&mut self, envelopes: impl IntoIterator<Item = Envelope>) {
        for envelope in envelopes {
            if let Some(last) = self.messages.back_mut()
                && is_heartbeat(last)
                && is_heartbeat(&envelope)
            {
                *last = envelope;
            } else if self.bytes < BACKLOG_MAX_BYTES {
                self.bytes += message_bytes(&envelope.message);
                self.messages.push_back(envelope);
            }
        }
    }

    /// Removes the oldest messages, up to the limits of a frame, and returns them in their wire form.
    pub fn take_frame(&mut self) -> wire::PeerMessages {
        let mut messages = Vec::new();
        let mut bytes = 0;
        while bytes < FRAME_BYTES
            && messages.len() < FRAME_MESSAGES
            && let Some(envelope) = self.messages.pop_front()
        {
            bytes += message_bytes(&envelope.message);
            messages.push(message_to_wire(envelope));
        }

        self.bytes -= bytes;
        wire::PeerMessages { messages }
    }
}

fn is_heartbeat(envelope: &Envelope) -> bool {
    matches!(&envelope.message, Message::Append(append) if append.entries.is_empty())
}

#[cfg(test)]
mod tests {
    use raft::{Append, Entry, LogId, NodeId, Payload, Term};

    use super::*;

    fn append(round: u64, sizes: &[usize]) -> Envelope {
        let entry =
            |size: &usize| Entry { id: LogId::ZERO, payload: Payload::Command(vec![0; *size].into()) };
        let entries = sizes.iter().map(entry).collect();
        let append = Append {
            prev: LogId::ZERO,
            entries,
            commit: 0,
            round,
            refusing: false,
            offer: None,
            agreed: None,
        };
        Envelope { from: NodeId(1), to: NodeId(2), term: Term(1), message: Message::Append(append) }
    }

    #[test]
    fn heartbeats_displace_no_entries() {
        let mut backlog = Backlog::default();
        backlog.extend([append(0, &[1])]);
        backlog.extend((0..=200_000).map(|round| append(round, &[])));
        backlog.extend([append(0, &[2])]);
        let expected = [append(0, &[1]), append(200_000, &[]), append(0, &[2])];
        assert_eq!(backlog.take_frame().messages, expected.map(message_to_wire));
        assert_eq!(backlog.bytes, 0);
    }

    #[test]
    fn frames_and_the_backlog_are_bounded() {
        let mut backlog = Backlog::default();
        let fitting = BACKLOG_MAX_BYTES / FRAME_BYTES;
        backlog.extend(vec![append(0, &[FRAME_BYTES]); fitting + 1]);
        for _ in 0..fitting {
            assert_eq!(backlog.take_frame().messages.len(), 1);
        }
        assert!(backlog.is_empty());

        backlog.extend(vec![append(0, &[1]); FRAME_MESSAGES + 1]);
        assert_eq!(backlog.take_frame().messages.len(), FRAME_MESSAGES);
    }
}
