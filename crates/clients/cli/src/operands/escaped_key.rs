//! Resolves keys that were copied from the output of `list`, which escapes unprintable bytes as `\xNN`.

use crate::terminal::{
    escape::{escape, unescape},
    quote::quote,
};
use client::{Client, Error, Kind};

/// Returns the key that `given` refers to. That is `given` itself, unless only its unescaped form exists.
pub async fn resolve_key(client: &Client, given: Vec<u8>) -> Result<Vec<u8>, Error> {
    let Some(key) = unescape(&given) else { return Ok(given) };
    let means_unescaped = !exists(client, &given).await? && exists(client, &key).await?;
    Ok(if means_unescaped { key } else { given })
}

/// Resolves a key that will be deleted. Unlike `resolve_key`, it fails if both forms exist.
pub async fn resolve_unambiguous_key(client: &Client, given: Vec<u8>) -> Result<Vec<u8>, Error> {
    let Some(key) = unescape(&given) else { return Ok(given) };
    match (exists(client, &given).await?, exists(client, &key).await?) {
        (true, true) => {
            let shown = escape(&key);
            let escaped_literal = escape(&given);
            let message = format!(
                "two keys may be meant by {shown}: one has exactly this name, and list shows the other \
                 one like this"
            );
            let next = format!(
                "the first: delete {}; for the second type its bytes, as the shell's $'...' does",
                quote(&escaped_literal)
            );
            Err(Error::new(Kind::Usage, message, next))
        }
        (false, true) => Ok(key),
        _ => Ok(given),
    }
}

/// Returns whether the key exists. One that this user may not read counts as absent, as they cannot mean it.
async fn exists(client: &Client, key: &[u8]) -> Result<bool, Error> {
    match client.get(key).await {
        Err(error) if error.kind == Kind::Rejected => Ok(false),
        result => result.map(|value| value.is_some()),
    }
}
