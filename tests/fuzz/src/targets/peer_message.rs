//! Fuzzes the conversion of a peer's messages from the wire format, before they reach the Raft core.

use prost::Message as _;
use proto::v1 as wire;
use raft::{Entry, Intent, LogId, Membership, Message, NodeId, Payload, Term};
use storage::entry_crc;

/// Checks that an accepted message is the same after it is encoded and decoded again, and has the properties
/// on which the core relies. The first byte chooses the type, and whether checksums are corrected.
pub fn peer_message(bytes: &[u8]) {
    let Some((kind, bytes)) = bytes.split_first() else { return };

    match kind % 8 {
        0 => check_identity(bytes),
        1 => {
            let Ok(question) = wire::HaveQuestion::decode(bytes) else { return };
            let _ = question.encode_to_vec();
        }
        kind => {
            let Ok(frame) = wire::PeerMessages::decode(bytes) else { return };
            for mut wire_message in frame.messages {
                if kind > 3 {
                    correct_checksums(&mut wire_message);
                }
                check_message(wire_message);
            }
        }
    }
}

fn check_identity(bytes: &[u8]) {
    let Ok(identity) = wire::Identity::decode(bytes) else { return };
    let Ok(identity) = node::convert::identity_from_wire(identity) else { return };
    let again = node::convert::identity_from_wire(node::convert::identity_to_wire(&identity));
    assert_eq!(again, Ok(identity), "an identity is another one after a round");
}

fn check_message(wire_message: wire::PeerMessage) {
    let (from, to) = (NodeId(2), NodeId(1));
    let Ok(envelope) = node::convert::message_from_wire(from, to, wire_message) else { return };
    assert!(node::convert::message_bytes(&envelope.message) > 0, "a message of no weight");

    if let Message::Append(append) = &envelope.message {
        let mut before = append.prev;
        for entry in &append.entries {
            assert!(
                entry.id.index == before.index + 1
                    && entry.id.term >= before.term
                    && entry.id.term <= envelope.term,
                "not a run"
            );
            before = entry.id;
        }
        assert!(append.offer.is_none_or(|offer| offer.term <= envelope.term), "an offer of the future");
    }

    let wire = node::convert::message_to_wire(envelope.clone());
    let wire = wire::PeerMessage::decode(&wire.encode_to_vec()[..]).expect("just encoded");
    assert_eq!(
        node::convert::message_from_wire(from, to, wire),
        Ok(envelope),
        "a message is another one after a round"
    );
}

/// Corrects the checksums of an append's entries, so that the input gets past that check.
fn correct_checksums(wire_message: &mut wire::PeerMessage) {
    let Some(wire::peer_message::Kind::Append(append)) = &mut wire_message.kind else { return };
    for entry in &mut append.entries {
        entry.crc = checksum(entry).unwrap_or(entry.crc);
    }
}

/// Computes the correct checksum of an entry; `None` if the entry has no payload.
fn checksum(entry: &wire::LogEntry) -> Option<u32> {
    use wire::log_entry::Payload as Wire;

    let ids = |list: &[u64]| list.iter().copied().map(NodeId).collect();
    let payload = match entry.payload.as_ref()? {
        Wire::Noop(_) => Payload::Noop,
        Wire::Command(bytes) => Payload::Command(bytes[..].into()),
        Wire::Membership(members) => {
            let intent = |learner: &wire::membership::Learner| match (learner.replaces, learner.promote) {
                (0, false) => Intent::Stay,
                (0, true) => Intent::Promote,
                (old, _) => Intent::Replace(NodeId(old)),
            };
            let learners =
                members.learners.iter().map(|learner| (NodeId(learner.id), intent(learner))).collect();
            Payload::Membership(Membership {
                voters: ids(&members.voters),
                outgoing: ids(&members.outgoing),
                learners,
            })
        }
    };

    Some(entry_crc(&Entry { id: LogId::new(Term(entry.term), entry.index), payload }))
}
