//! Creates and rotates access keys, and validates the requests for them.

use node::{
    Error, clock,
    convert::{access_key_to_wire, time_to_wire},
    data::objects::bucket_name::check_bucket_name,
    error::{malformed, not_executed, rejected},
};
use proto::v1::{self as wire, Reason};
use replica::state::ACCESS_KEYS_MAX;
use store::{AccessKey, AccessRole, Handle, KeyActivity};

use super::convert::api_error;

/// Maximum length of an access key's display name.
const KEY_NAME_MAX_BYTES: usize = 128;
const PREFIX_MAX_BYTES: usize = 1_024;
/// An id has a recognizable prefix, and consists of characters that are hard to confuse.
const ID_START: &str = "RK";
const ID_RANDOM_CHARS: usize = 18;
const ID_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
/// The length of a secret: 238 random bits, in characters that need no escaping in a URL or a shell.
const SECRET_CHARS: usize = 40;
/// The length of the secret of a key that may use plain HTTP and FTP, because cameras truncate longer
/// passwords. That leaves 95 bits; punctuation would add few, and many cameras reject it.
const SHORT_SECRET_CHARS: usize = 16;
const SECRET_ALPHABET: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// Creates an access key, and stores it.
pub async fn add_key(store: &Handle, request: wire::NewAccessKeyRequest) -> Result<AccessKey, Error> {
    let key = new_key(request)?;
    match store.add_access_key(key.clone()).await {
        Ok(true) => Ok(key),
        Ok(false) => Err(not_executed(Reason::Busy, "another access key has this id; try again")),
        Err(store::Error::TooMany) => {
            let message = format!(
                "the cluster has its maximum of {ACCESS_KEYS_MAX} access keys; revoke one first: `rusty-kv key list`"
            );
            Err(rejected(Reason::Overloaded, message))
        }
        Err(error) => Err(api_error(error)),
    }
}

/// Gives an access key a new secret. The caller adds the node's addresses to the response.
pub async fn rotate_key(
    store: &Handle,
    request: wire::RotateAccessKeyRequest,
) -> Result<wire::RotateAccessKeyResponse, Error> {
    let keys = store.access_keys().await.map_err(api_error)?;
    let Some(key) = keys.into_iter().find(|key| key.id == request.id) else {
        return Err(malformed("there is no such access key; `rusty-kv key list` shows the ids"));
    };
    if request.request_id == 0 {
        return Err(malformed("set `request_id` to a random number other than 0"));
    }

    let (_, secret) = random_credentials(key.allow_http)?;
    let result = store.rotate_access_key(key.id, secret, request.rotations, request.request_id).await;
    let rotated = result.map_err(api_error)?;
    let Some(rotated) = rotated else {
        let message = "somebody else has just rotated or revoked this access key; see `rusty-kv key list`";
        return Err(rejected(Reason::Changed, message));
    };

    Ok(wire::RotateAccessKeyResponse {
        key: Some(access_key_to_wire(&rotated.key)),
        secret: rotated.key.secret,
        camera: rotated.camera.unwrap_or_default(),
        ..Default::default()
    })
}

pub fn activity_to_wire(KeyActivity { last_use, last_rotation }: KeyActivity) -> wire::AccessKeyActivity {
    wire::AccessKeyActivity {
        last_used: last_use.map(time_to_wire),
        rotations: last_rotation.map_or(0, |last| last.number),
        rotated: last_rotation.map(|last| time_to_wire(last.at)),
    }
}

/// Validates the request, and builds an access key with a random id and secret. Stores nothing.
pub fn new_key(request: wire::NewAccessKeyRequest) -> Result<AccessKey, Error> {
    // An unknown role from a later version must not become the default one, which may have more rights.
    let role = match wire::AccessRole::try_from(request.role) {
        Ok(wire::AccessRole::Read) => AccessRole::Read,
        Ok(wire::AccessRole::Add) => AccessRole::Add,
        Ok(wire::AccessRole::Write | wire::AccessRole::Unspecified) => AccessRole::Write,
        Err(_) => return Err(malformed("this node does not know that role; update it")),
    };

    if !(1..=KEY_NAME_MAX_BYTES).contains(&request.name.len()) {
        return Err(malformed(format!(
            "the access key's name has {} bytes, but must have 1 to {KEY_NAME_MAX_BYTES}",
            request.name.len()
        )));
    }
    if request.prefix.len() > PREFIX_MAX_BYTES {
        return Err(malformed(format!(
            "the access key's prefix has {} bytes, but must have at most {PREFIX_MAX_BYTES}",
            request.prefix.len()
        )));
    }

    let bucket = request.prefix.iter().position(|byte| *byte == b'/').map(|end| &request.prefix[..end]);
    if let Some(bucket) = bucket
        && !str::from_utf8(bucket).is_ok_and(|name| check_bucket_name(name).is_ok())
    {
        return Err(malformed(format!(
            "an access key's prefix must begin with a bucket, but \"{}\" cannot be a bucket's name",
            bucket.escape_ascii()
        )));
    }

    let (id, secret) = random_credentials(request.allow_http)?;
    Ok(AccessKey {
        id,
        secret,
        name: request.name,
        role,
        prefix: request.prefix.to_vec(),
        allow_http: request.allow_http,
        made: clock::now(),
    })
}

/// Returns a new id and secret, in that order. With `allow_http`, the secret is short enough for cameras.
pub fn random_credentials(allow_http: bool) -> Result<(String, String), Error> {
    let random = |alphabet, chars| {
        random_string(alphabet, chars).map_err(|error| not_executed(Reason::Stopping, error.to_string()))
    };
    let secret_chars = if allow_http { SHORT_SECRET_CHARS } else { SECRET_CHARS };
    Ok((
        format!("{ID_START}{}", random(ID_ALPHABET, ID_RANDOM_CHARS)?),
        random(SECRET_ALPHABET, secret_chars)?,
    ))
}

/// Returns `chars` uniformly random characters from an alphabet of at most 64.
fn random_string(alphabet: &[u8], chars: usize) -> Result<String, getrandom::Error> {
    let mut text = String::with_capacity(chars);
    while text.len() < chars {
        let mut bytes = [0; 64];
        getrandom::fill(&mut bytes)?;
        // Rejection sampling: taking a remainder would favour the first characters.
        let samples = bytes.iter().filter_map(|byte| alphabet.get(usize::from(byte % 64)));
        text.extend(samples.take(chars - text.len()).copied().map(char::from));
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn request(name: &str, prefix: &str) -> wire::NewAccessKeyRequest {
        wire::NewAccessKeyRequest {
            name: name.into(),
            prefix: prefix.as_bytes().to_vec().into(),
            ..wire::NewAccessKeyRequest::default()
        }
    }

    #[test]
    fn ids_and_secrets_are_of_their_alphabets_and_use_all_of_them() {
        let key = new_key(request("camera", "")).unwrap();
        assert!(key.id.starts_with(ID_START) && key.id.len() == 20, "{}", key.id);
        assert_eq!(key.secret.len(), SECRET_CHARS);

        let plain = new_key(wire::NewAccessKeyRequest { allow_http: true, ..request("camera", "") }).unwrap();
        assert_eq!(plain.secret.len(), 16);

        for alphabet in [ID_ALPHABET, SECRET_ALPHABET] {
            let drawn: BTreeSet<u8> =
                random_string(alphabet, 10_000).unwrap().into_bytes().into_iter().collect();
            assert_eq!(drawn, alphabet.iter().copied().collect());
        }
    }

    #[test]
    fn a_key_without_a_role_may_write_and_one_with_an_unknown_role_is_refused() {
        assert_eq!(new_key(request("camera", "cams/front")).unwrap().role, AccessRole::Write);
        let later = wire::NewAccessKeyRequest { role: 99, ..request("camera", "") };
        assert!(new_key(later).is_err());
    }

    #[test]
    fn names_and_prefixes_have_limits_and_a_prefix_begins_with_a_bucket() {
        let longest = format!("cams/{}", "p".repeat(PREFIX_MAX_BYTES - 5));
        for (name, prefix) in [("n", ""), (&"n".repeat(KEY_NAME_MAX_BYTES)[..], "cams"), ("n", &longest[..])]
        {
            assert!(new_key(request(name, prefix)).is_ok(), "{name} {prefix}");
        }

        let too_long = format!("{longest}p");
        for (name, prefix) in [
            ("", ""),
            (&"n".repeat(KEY_NAME_MAX_BYTES + 1)[..], ""),
            ("n", &too_long[..]),
            ("n", "Cams/"),
            ("n", "/"),
        ] {
            assert!(new_key(request(name, prefix)).is_err(), "{name} {prefix}");
        }
    }
}
