//! Reads and writes the retention policy, which is in `retention.json` and in a copy of that file.
//!
//! The first field is a hash of all bytes after it. Versions up to 0.8 ignore the copy, and rewrite the file
//! without the hash and the inventory. So beside an intact file, the copy can only add protections.

use std::{io::ErrorKind, path::Path};

use client::Error;

use crate::{repository::Repository, retention::Policy};

pub const POLICY_FILE: &str = "retention.json";
pub const POLICY_COPY: &str = "retention-copy.json";
const BEFORE_HASH: &str = "{\n  \"hash\": \"";
const AFTER_HASH: &str = "\",";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unusable {
    Missing,
    Damaged,
}

/// Reads `POLICY_FILE` or `POLICY_COPY`.
pub(crate) fn read_policy(repository: &Repository, file: &str) -> Result<Result<Policy, Unusable>, Error> {
    Ok(match repository.read(Path::new(file))? {
        Ok(bytes) => decode(&bytes).ok_or(Unusable::Damaged),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(Unusable::Missing),
        Err(_) => Err(Unusable::Damaged),
    })
}

/// Writes the policy, unless the directory has it already. A recovered policy is written only to the copy, so
/// that the damage stays visible until the user has confirmed how many backups to keep.
pub(crate) fn save_policy(repository: &Repository, policy: &Policy) -> Result<(), Error> {
    let bytes = encode(policy);
    let files: &[&str] = if policy.is_recovered { &[POLICY_COPY] } else { &[POLICY_FILE, POLICY_COPY] };
    for file in files.iter().map(Path::new) {
        if !repository.read(file)?.is_ok_and(|stored| stored == bytes) {
            repository.replace(file, &bytes)?;
        }
    }
    Ok(())
}

fn encode(policy: &Policy) -> Vec<u8> {
    let object = serde_json::to_string_pretty(policy).expect("our own types are JSON") + "\n";
    let fields = object.strip_prefix('{').expect("a struct is an object");
    format!("{BEFORE_HASH}{}{AFTER_HASH}{fields}", blake3::hash(fields.as_bytes())).into_bytes()
}

/// Parses a policy; `None` if it is damaged.
fn decode(bytes: &[u8]) -> Option<Policy> {
    let text = str::from_utf8(bytes).ok()?;
    let is_intact = match text.strip_prefix(BEFORE_HASH).and_then(|rest| rest.split_once(AFTER_HASH)) {
        Some((hash, fields)) => blake3::hash(fields.as_bytes()).to_hex().as_str() == hash,
        // Only the file of an older version may lack the hash.
        None => serde_json::from_str::<serde_json::Value>(text).ok()?.get("inventory").is_none(),
    };

    let policy: Policy = serde_json::from_str(text).ok()?;
    (is_intact && policy.keep != Some(0)).then_some(policy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_wrong_bit_is_damage() {
        let policy = Policy::initial(&[]);
        let bytes = encode(&policy);
        assert_eq!(decode(&bytes), Some(policy));

        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None, "bit {bit}");
        }
    }
}
