//! Fuzz targets: arbitrary bytes for everything that reads external data.
//!
//! Each target accepts any bytes and must return. A panic is a finding, and so is accepted input that
//! violates a guarantee of its reader. The programs in `libfuzzer` search for such input, and
//! `tests/replay.rs` checks that the files in `corpus` cause no findings.
//!
//! - data from a disk: [`log_files`], [`formation_record`], [`anchor_slots`], [`state_records`],
//!   [`trust_records`], [`command`], [`blob_name`], [`credentials_file`], [`login_file`];
//! - data from peers: [`peer_message`], [`snapshot_page`], [`discovery_record`], and after the parsers
//!   [`any_message`];
//! - data from anybody who can reach a node, or who is reached instead of one: [`tls_bytes`],
//!   [`certificate`], [`certificate_request`], [`admission`], [`ftp_commands`], and over HTTP [`http_head`],
//!   [`http_form`], [`http_chunks`];
//! - data from clients and operators: [`client_request`], [`config_file`], [`token_text`].
//!
//! An attacker who can write to a disk can also correct its checksums. The targets therefore correct
//! checksums where this lets the data get further. For the same reason they sign edited certificates, both
//! with the key of a trusted authority and with that of an untrusted one.
//!
//! HTTP itself is not covered, because libraries parse it. Of HTTP/2, the node itself only counts the first
//! bytes of a connection.

mod der;
mod handshake;
mod pki;
mod scratch;
mod script;
mod targets;

pub use targets::{
    admission, anchor_slots, any_message, blob_name, certificate, certificate_request, client_request,
    command, config_file, credentials_file, discovery_record, formation_record, ftp_commands, http_chunks,
    http_form, http_head, log_files, login_file, peer_message, snapshot_page, state_records, tls_bytes,
    token_text, trust_records,
};

/// A fuzz target: it accepts any bytes, and panics to report a finding.
pub type Target = fn(&[u8]);

/// All targets, each with the name of its program and of its corpus folder.
pub const TARGETS: [(&str, Target); 24] = [
    ("admission", admission),
    ("anchor_slots", anchor_slots),
    ("any_message", any_message),
    ("blob_name", blob_name),
    ("certificate", certificate),
    ("certificate_request", certificate_request),
    ("client_request", client_request),
    ("command", command),
    ("config_file", config_file),
    ("discovery_record", discovery_record),
    ("formation_record", formation_record),
    ("ftp_commands", ftp_commands),
    ("http_form", http_form),
    ("http_head", http_head),
    ("http_chunks", http_chunks),
    ("log_files", log_files),
    ("login_file", login_file),
    ("credentials_file", credentials_file),
    ("peer_message", peer_message),
    ("snapshot_page", snapshot_page),
    ("state_records", state_records),
    ("tls_bytes", tls_bytes),
    ("token_text", token_text),
    ("trust_records", trust_records),
];
