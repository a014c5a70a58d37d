//! The stream of messages from one peer.
//!
//! On a slow link one append takes longer than an election timeout, and the heartbeats wait behind it. The
//! follower would stand for election, and a leader that needs its answers would step down. So while the bytes
//! of a frame are arriving, the previous append is delivered again, without its entries. Raft tolerates
//! repeated messages, and this one confirms no new read round. When the bytes stop, so do the repeats.

use dial::PROGRESS_MIN_BYTES;
use proto::v1 as wire;
use raft::{Append, Envelope, Message, NodeId};
use tokio::time::{Instant, MissedTickBehavior, interval};
use tonic::Status;

use crate::{
    Node, convert::message_from_wire, error::malformed, net::traffic::Incoming,
    peers::leader_contact::LeaderContact,
};

/// Hands a peer's messages to the engine until the stream ends.
pub async fn listen(node: &Node, from: NodeId, mut frames: Incoming<wire::PeerFrame>) -> Result<(), Status> {
    let Some(member) = node.member() else { return Ok(()) };

    // The peer's latest append without its entries, to be repeated. A new term discards it.
    let mut heartbeat: Option<Envelope> = None;
    let mut checks = interval(node.config.timing.heartbeat);
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut seen_bytes = 0;

    loop {
        let messages = tokio::select! {
            biased;
            frame = frames.messages.message() => {
                let Some(frame) = frame? else { return Ok(()) };
                let messages = parse(from, node.id, frame)?;
                heartbeat.take_if(|old| messages.last().is_some_and(|new| new.term != old.term));
                heartbeat = messages.iter().rev().find_map(without_entries).or(heartbeat);
                messages
            }
            _ = checks.tick(), if heartbeat.is_some() => {
                let is_arriving = frames.traffic.bytes() - seen_bytes >= PROGRESS_MIN_BYTES;
                if is_arriving { heartbeat.iter().cloned().collect() } else { Vec::new() }
            }
        };

        seen_bytes = frames.traffic.bytes();
        if !messages.is_empty() {
            node.book.nodes.record_messages(from);
            if let Some(Envelope { term, message: Message::Append(append), .. }) = &heartbeat
                && messages.iter().any(|envelope| matches!(envelope.message, Message::Append(_)))
            {
                let contact =
                    LeaderContact { leader: from, term: *term, at: Instant::now(), commit: append.commit };
                node.last_append.record(contact);
            }
            member.engine.inbox().deliver(messages);
        }
    }
}

/// Decodes the Raft messages of a frame that follows the hello.
fn parse(from: NodeId, to: NodeId, frame: wire::PeerFrame) -> Result<Vec<Envelope>, Status> {
    let Some(wire::peer_frame::Part::Messages(frame)) = frame.part else {
        return Err(malformed("a second hello").into());
    };
    let parsed: Result<Vec<_>, _> =
        frame.messages.into_iter().map(|message| message_from_wire(from, to, message)).collect();
    parsed
        .inspect_err(|error| log::warn!(peer:% = from, error:%; "a peer sent an invalid message"))
        .map_err(|error| malformed(error).into())
}

/// Returns a copy of an append without its entries, which is a heartbeat; `None` for any other message.
fn without_entries(envelope: &Envelope) -> Option<Envelope> {
    let Message::Append(append) = &envelope.message else { return None };
    let message = Message::Append(Append { entries: Vec::new(), ..*append });
    Some(Envelope { message, ..*envelope })
}
