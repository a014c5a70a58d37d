//! Writes the first files of the corpora: data that real nodes write and send, so that the fuzzer starts with
//! input that the parsers accept.
//!
//! `cargo run --release --package fuzz --example seeds`. Existing files are kept, except for those with the
//! same name.
//!
//! Most seeds are scripts (see `src/script.rs`): each number is a choice, in the order in which the target
//! reads them.

use std::{fs, path::Path};

mod certificates;
mod commands;
mod disk;
mod messages;
mod texts;

fn main() {
    let scratch = tempfile::tempdir().unwrap();
    commands::commands();
    disk::anchors(scratch.path());
    disk::logs_and_formations(scratch.path());
    disk::states();
    messages::messages();
    messages::requests();
    messages::records();
    texts::configurations();
    put("blob_name", "hash", "5a".repeat(32).as_bytes());
    put("blob_name", "capitals", "5A".repeat(32).as_bytes());
    messages::scenarios();
    certificates::tokens();
    certificates::certificates();
    certificates::handshakes();
    certificates::admissions();
    certificates::credential_files();
    certificates::trusts();
    texts::http();
    texts::ftp();
}

/// Writes one seed to `corpus/TARGET/NAME`.
fn put(target: &str, name: &str, bytes: &[u8]) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus").join(target);
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join(name), bytes).unwrap();
}

/// Prefixes a byte string with its length, as the scripts of [`fuzz`] read it.
fn prefixed(bytes: &[u8]) -> Vec<u8> {
    [&[u8::try_from(bytes.len()).unwrap()], bytes].concat()
}
