//! Builds a mirror's settings as the cluster stores them: its name, its prefix, and its destination without
//! the secrets of a connection string. Pure.
//!
//! The *fingerprint* is a hash of the prefix and the whole destination. Boards that have the same one run the
//! same mirror.

use std::time::Duration;

use proto::v1::MirrorSettings;

/// Hashes a mirror's prefix and destination. Boards compare their settings by this hash, because the
/// destination may contain secrets.
pub fn fingerprint_of(prefix: &[u8], to: &str) -> u64 {
    let hash = blake3::Hasher::new().update(prefix).update(b"\0").update(to.as_bytes()).finalize();
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
}

/// Builds the settings that the cluster stores, without the secrets in `to`. The default name is made from
/// the bucket and the fingerprint.
pub fn settings_of(prefix: Vec<u8>, to: &str, name: Option<String>, alert_after: Duration) -> MirrorSettings {
    let fingerprint = fingerprint_of(&prefix, to);
    let bucket =
        prefix.iter().take_while(|byte| byte.is_ascii_alphanumeric()).take(32).map(|byte| char::from(*byte));

    // A connection string has its parameters, and so its secrets, after a comma.
    let remote = match to.split_once(',') {
        Some((backend, rest)) if rest.contains(':') && !backend.contains('/') => format!("{backend},..."),
        _ => to.into(),
    };

    MirrorSettings {
        name: name.unwrap_or_else(|| {
            format!("{}-{}", bucket.collect::<String>(), hex::encode(&fingerprint.to_be_bytes()[..3]))
        }),
        prefix: prefix.into(),
        remote,
        fingerprint,
        alert_after_s: alert_after.as_secs(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_learns_no_secret_of_a_connection_string() {
        let of = |to| settings_of(b"cams/front/".into(), to, None, Duration::ZERO);
        assert_eq!(of(":s3,secret_access_key='a:b':bucket").remote, ":s3,...");
        assert_eq!(of("offsite:a,b").remote, "offsite:a,b");
        assert!(of("a:1").name.starts_with("cams-") && of("a:1").name != of("a:2").name);
    }
}
