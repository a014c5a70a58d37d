//! Fuzzes the files of the Raft log, whose format `storage::SegmentLog` defines.
//!
//! A *segment* is a file of checksummed *frames*. Its first frame is the *head*, which has the salt for the
//! checksums of the others. Each further frame holds a *group*: the entries of one persist.

use std::{cell::OnceCell, fs};

use raft::{Batch, Entry, LogId, NodeId, Payload, Term};
use serde::{Deserialize, Serialize};
use storage::{Formation, LogStore as _, MembershipRecord, SegmentLog, entry_crc};

use crate::{scratch::Scratch, script::Script};

const SEGMENTS_MAX: usize = 3;
const FRAMES_MAX: usize = 16;
const TAIL_BYTES: usize = 1 << 10;
const ALIGNMENT_BYTES: usize = 8;
/// The second byte of a head's body.
const HEAD: u8 = 1;
/// The second byte of a group's body.
const GROUP: u8 = 2;

thread_local! {
    static TEMPLATE: OnceCell<Scratch> = const { OnceCell::new() };
}

/// Checks that a log that can be opened and loaded accepts a new entry, and ends with that entry when it is
/// opened again.
pub fn log_files(bytes: &[u8]) {
    TEMPLATE.with(|scratch| {
        let scratch = scratch.get_or_init(|| {
            let scratch = Scratch::new();
            let blank =
                Formation { node: NodeId(1), cluster_name: "home".into(), promised: None, started: None };
            drop(SegmentLog::create(scratch.path(), &blank).expect("memory can be written"));
            scratch
        });
        clear(scratch);

        let mut script = Script::new(bytes);
        // Append only in some runs, because allocating space for a new frame is slow, even in memory.
        let should_append = script.below(4) == 0;
        write_segments(scratch, &mut script);
        check_log(scratch, should_append);
    });
}

/// Removes the files of the previous run, except for the formation record.
fn clear(scratch: &Scratch) {
    for item in fs::read_dir(scratch.path()).expect("memory can be read") {
        let path = item.expect("memory can be read").path();
        if path.file_name().is_some_and(|name| name != "formation") {
            fs::remove_file(&path).expect("memory can be written");
        }
    }
}

/// Writes segments whose frames have a node's format, but arbitrary bodies. Some are damaged or misplaced.
fn write_segments(scratch: &Scratch, script: &mut Script<'_>) {
    let mut sequence = script.below(4);
    let mut first_sequence = sequence;
    let mut file = Vec::new();
    let mut salt = 0;
    let mut segments = 1;

    for _ in 0..FRAMES_MAX {
        if script.is_over() {
            break;
        }

        // The flags: 0x01 starts a new segment, 0x80 writes raw bytes instead of a frame, all of 0x70 skip a
        // sequence number, and all of 0x0e tear the frame.
        let flags = script.byte();
        if flags & 1 == 1 && segments < SEGMENTS_MAX {
            put_segment(scratch, first_sequence, &std::mem::take(&mut file));
            first_sequence = sequence;
            segments += 1;
        }
        if flags & 0x80 != 0 {
            file.extend(script.bytes());
            continue;
        }
        if flags & 0x70 == 0x70 {
            sequence += 1;
        }

        let body = with_checksums(script.long_bytes());
        // The first frame has no salt, because it is read before the salt is known.
        let frame_salt = if file.is_empty() { 0 } else { salt };
        append_frame(&mut file, frame_salt, sequence, &body, flags & 0x0e == 0x0e);
        if let [_, HEAD, rest @ ..] = &body[..] {
            salt = postcard::take_from_bytes(rest).map_or(salt, |(salt, _)| salt);
        }
        sequence += 1;
    }

    put_segment(scratch, first_sequence, &file);
}

fn put_segment(scratch: &Scratch, sequence: u64, file: &[u8]) {
    scratch.put(&format!("log.{sequence:020}"), file);
}

/// Appends a frame: its header, body and padding. If `is_torn`, the body's checksum is wrong.
fn append_frame(file: &mut Vec<u8>, salt: u64, sequence: u64, body: &[u8], is_torn: bool) {
    let checksum = |bytes: &[u8]| crc32fast::hash(&[&salt.to_le_bytes(), bytes].concat());
    let mut header = (body.len() as u32).to_le_bytes().to_vec();
    header.extend((checksum(body) ^ u32::from(is_torn)).to_le_bytes());
    header.extend(sequence.to_le_bytes());
    let header_checksum = checksum(&header);
    header.extend(u64::from(header_checksum).to_le_bytes());

    file.extend(header);
    file.extend(body);
    file.resize(file.len().next_multiple_of(ALIGNMENT_BYTES), 0);
}

/// Mirrors the stored form of an entry's payload.
#[derive(Serialize, Deserialize)]
enum PayloadForm {
    Noop,
    Command(Vec<u8>),
    Membership(MembershipRecord),
}

/// Returns a group's body with the checksums of its entries corrected. Any other body is returned unchanged.
fn with_checksums(body: &[u8]) -> Vec<u8> {
    let [_, GROUP, rest @ ..] = body else { return body.to_vec() };
    type Group = (Option<(u64, Option<u64>)>, u64, u64);
    let Ok((_, mut entries)) = postcard::take_from_bytes::<Group>(rest) else { return body.to_vec() };

    let mut output = body[..body.len() - entries.len()].to_vec();
    while let Some((length, after)) = entries.split_first_chunk::<4>()
        && let Some((entry, after)) = after.split_at_checked(u32::from_le_bytes(*length) as usize)
    {
        let entry = with_checksum(entry).unwrap_or_else(|| entry.to_vec());
        output.extend((entry.len() as u32).to_le_bytes());
        output.extend(entry);
        entries = after;
    }
    output.extend(entries);
    output
}

/// Encodes a stored entry again with the correct checksum. Returns `None` if it cannot be decoded.
fn with_checksum(entry: &[u8]) -> Option<Vec<u8>> {
    let (version, form) = entry.split_first()?;
    let ((term, index, _), payload) = postcard::take_from_bytes::<(u64, u64, u32)>(form).ok()?;
    let (payload, _) = postcard::take_from_bytes::<PayloadForm>(payload).ok()?;
    let payload_bytes = postcard::to_vec(&payload).ok()?;

    let payload = match payload {
        PayloadForm::Noop => Payload::Noop,
        PayloadForm::Command(bytes) => Payload::Command(bytes.into()),
        PayloadForm::Membership(membership) => Payload::Membership(membership.into()),
    };
    let crc = entry_crc(&Entry { id: LogId::new(Term(term), index), payload });

    let mut output = postcard::serialize_with_flavor(&(term, index, crc), vec![*version]).ok()?;
    output.extend(payload_bytes);
    Some(output)
}

/// Checks that the log, if it loads at all, is consistent. With `should_append`, also appends an entry and
/// reopens the log.
fn check_log(scratch: &Scratch, should_append: bool) {
    let Ok(log) = SegmentLog::open(scratch.path()) else { return };
    let Ok(before) = log.load(TAIL_BYTES) else { return };

    assert_eq!(
        (log.last_index(), log.hard_state(), log.generation()),
        (before.last.index, before.hard, before.generation)
    );
    if before.last.index > before.mark.index {
        let first = before.mark.index + 1;
        let entries = log.entries(first, before.last.index, usize::MAX).expect("what was loaded can be read");
        assert_eq!(entries.last(), before.tail.last(), "the log ends otherwise");
    }

    if !should_append {
        return;
    }
    let Some(index) = before.last.index.checked_add(1) else { return };
    let entry = Entry { id: LogId { index, ..before.last }, payload: Payload::Noop };
    log.persist(&[Batch { entries: vec![entry.clone()], ..Batch::default() }])
        .expect("memory can be written");
    drop(log);

    let log = SegmentLog::open(scratch.path()).expect("it could be opened before");
    let after = log.load(TAIL_BYTES).expect("it could be loaded before");
    assert_eq!(
        (after.last, after.tail.last(), after.mark, after.hard),
        (entry.id, Some(&entry), before.mark, before.hard)
    );
}
