//! Seeds for the messages of nodes and clients, and for the records that nodes announce by mDNS.

use prost::Message as _;
use proto::v1 as wire;
use raft::{Entry, Payload};
use storage::entry_crc;

use super::{commands::some_entries, prefixed, put};

pub fn messages() {
    use wire::peer_message::{self as kind, Kind};

    let id = |term, index| Some(wire::LogId { term, index });
    let report = Some(wire::Report {
        boot: 5,
        end: 9,
        room: wire::Room::Enough.into(),
        whole: 9,
        hash: Some(wire::StateHash { index: 8, digest: 1 }),
        garbage: true,
        cannot_connect: false,
    });
    let read = Some(wire::ReadId { node: 2, boot: 5, counter: 1 });
    let append = kind::Append {
        prev: id(2, 0),
        entries: some_entries().iter().map(entry).collect(),
        commit: 3,
        round: 1,
        refusing: false,
        offer: id(2, 7),
        agreed: Some(wire::StateHash { index: 8, digest: 1 }),
    };

    let kinds = [
        ("pre_vote", Kind::PreVote(kind::PreVote { last: id(2, 9) })),
        ("pre_vote_reply", Kind::PreVoteReply(kind::PreVoteReply { granted: true, asked_term: 2 })),
        ("vote", Kind::Vote(kind::Vote { last: id(2, 9) })),
        ("vote_reply", Kind::VoteReply(kind::VoteReply { granted: true })),
        ("offer_of_the_future", Kind::Append(kind::Append { offer: id(9, 7), ..append.clone() })),
        ("append", Kind::Append(append)),
        ("accepted", Kind::AppendAccepted(kind::AppendAccepted { matched: 9, durable: 8, round: 1, report })),
        (
            "rejected",
            Kind::AppendRejected(kind::AppendRejected { prev: 9, hint: id(2, 8), round: 1, report }),
        ),
        ("campaign", Kind::Campaign(kind::Campaign {})),
        ("forgot", Kind::Forgot(kind::Forgot { durable: 9 })),
        ("read", Kind::ReadIndex(kind::ReadIndex { id: read })),
        ("read_reply", Kind::ReadIndexReply(kind::ReadIndexReply { id: read, index: 9, refused: false })),
    ];
    for (name, kind) in kinds {
        let frame = wire::PeerMessages { messages: vec![wire::PeerMessage { term: 3, kind: Some(kind) }] };
        put("peer_message", name, &[&[4], &frame.encode_to_vec()[..]].concat());
    }

    let identity = wire::Identity {
        protocol_version: 1,
        node_id: 1,
        boot_nonce: 5,
        cluster_name: "home".into(),
        cluster_id: vec![7; 16].into(),
        promised: vec![1, 2, 3],
        name: "pi1".into(),
        version: "0.1.0".into(),
        port: 50051,
        board_hint: 9,
        feature_level: 1,
    };
    put("peer_message", "identity", &[&[0], &identity.encode_to_vec()[..]].concat());
}

/// Converts an entry to the wire format. A configuration always gets the same single learner.
fn entry(entry: &Entry) -> wire::LogEntry {
    use wire::log_entry::Payload as Wire;
    let payload = match &entry.payload {
        Payload::Noop => Wire::Noop(true),
        Payload::Command(bytes) => Wire::Command(bytes.to_vec().into()),
        Payload::Membership(members) => Wire::Membership(wire::Membership {
            voters: members.voters.iter().map(|id| id.0).collect(),
            outgoing: members.outgoing.iter().map(|id| id.0).collect(),
            learners: vec![wire::membership::Learner { id: 4, promote: false, replaces: 2 }],
        }),
    };

    wire::LogEntry {
        term: entry.id.term.0,
        index: entry.id.index,
        payload: Some(payload),
        crc: entry_crc(entry),
    }
}

pub fn requests() {
    let session = Some(wire::Session { id: 77, opened: 3, serial: 1 });
    let condition = |when| Some(wire::Condition { when: Some(when) });
    let set = wire::SetRequest {
        key: b"garden/door".to_vec().into(),
        value: b"open".to_vec().into(),
        condition: condition(wire::condition::When::Revision(4)),
        session,
        mtime_ns: None,
    };
    let delete = wire::DeleteRequest {
        key: b"k".to_vec().into(),
        condition: condition(wire::condition::When::Absent(true)),
        session,
        ..Default::default()
    };
    let call = wire::CallRequest { tag: 5, call: Some(wire::call_request::Call::Set(set.clone())) };
    let header = wire::upload_request::Header {
        key: b"k".to_vec().into(),
        condition: None,
        session,
        size: Some(1 << 20),
        mtime_ns: None,
    };
    let upload = wire::UploadRequest { part: Some(wire::upload_request::Part::Header(header)) };

    put("client_request", "set", &[&[0], &set.encode_to_vec()[..]].concat());
    put("client_request", "delete", &[&[1], &delete.encode_to_vec()[..]].concat());
    put("client_request", "call", &[&[2], &call.encode_to_vec()[..]].concat());
    put("client_request", "upload", &[&[3], &upload.encode_to_vec()[..]].concat());
    put("client_request", "hash", &[4; 33]);
    put("client_request", "cluster_id", &[4; 17]);

    let bucket = wire::CreateBucketRequest { name: "cams".into(), with_trash: false };
    let access_key = wire::NewAccessKeyRequest {
        name: "camera".into(),
        role: wire::AccessRole::Add.into(),
        prefix: b"cams/".to_vec().into(),
        allow_http: true,
    };
    put("client_request", "bucket", &[&[5], &bucket.encode_to_vec()[..]].concat());
    put("client_request", "access_key", &[&[6], &access_key.encode_to_vec()[..]].concat());
}

pub fn records() {
    let record = discovery::Record {
        protocol_version: 1,
        cluster_name: "home".parse().unwrap(),
        cluster_id: Some([7; 16]),
        node_id: 1,
        node_name: "pi1".parse().unwrap(),
        state: discovery::State::Formed,
        board_hint: Some(9),
    };
    let strings = |record: &discovery::Record| -> Vec<u8> {
        record
            .to_txt()
            .iter()
            .flat_map(|(key, value)| [key.as_bytes(), &prefixed(value.as_bytes())].concat())
            .collect()
    };

    put("discovery_record", "formed", &strings(&record));
    put(
        "discovery_record",
        "blank",
        &strings(&discovery::Record {
            cluster_id: None,
            state: discovery::State::Blank,
            board_hint: None,
            ..record
        }),
    );
    put("discovery_record", "addresses", b"http://pi1.local:50051,[fe80::1]:7,10.0.0.1");
}

/// Writes the scripts for `any_message`, which drive a Raft core.
pub fn scenarios() {
    put("any_message", "silence", &[0; 64]);
    put("any_message", "every_input", &(0..=255).collect::<Vec<u8>>());

    // Two voters and an empty log. Time passes, the other voter grants the pre-vote, our own vote becomes
    // durable, and the other voter grants its vote.
    let elected =
        [&[1, 0, 0, 0][..], &[10, 63, 1], &[0, 0, 0, 1, 1, 0, 1], &[15, 0, 0], &[0, 0, 0, 3, 1]].concat();
    let then = |rest: &[u8]| [&elected[..], rest].concat();
    put("any_message", "elected", &elected);

    // A rejection of the entry with the highest possible index.
    put(
        "any_message",
        "refusal_of_the_last_number",
        &then(&[0, 0, 0, 12, 232, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]),
    );

    // A proposal becomes durable on both nodes; then the log is compacted and the node restarts.
    put(
        "any_message",
        "written",
        &then(&[
            17, 1, 65, 1, 15, 0, 0, 0, 0, 0, 10, 0, 0, 0, 0, 0, 3, 0, 0, 0, 1, 15, 0, 0, 6, 4, 1, 1, 21, 255,
            1, 24, 10, 30, 1,
        ]),
    );

    // Appends as a follower receives them, with configurations among the entries.
    put(
        "any_message",
        "followed",
        &[2, 0, 0, 0, 0, 0, 5, 5, 0, 3, 1, 0, 0, 14, 0, 0, 1, 0, 2, 2, 65, 66, 3, 0, 1, 1, 0, 15, 0, 1],
    );
}
