//! Keys on the command line that were copied from what `list` shows.

use crate::terminal::{
    escape::{escape, unescape},
    quote::quote,
};
use client::{Client, Error, Kind};

/// The key that `given` refers to: the key with exactly this name, or else the key that `list` shows like
/// this.
pub async fn resolve_key(client: &Client, given: Vec<u8>) -> Result<Vec<u8>, Error> {
    let Some(key) = unescape(&given) else { return Ok(given) };
    let means_unescaped = !exists(client, &given).await? && exists(client, &key).await?;
    Ok(if means_unescaped { key } else { given })
}

/// The same for a key that will be deleted. Fails if there is a key with exactly this name and another one
/// that `list` shows like this.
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

/// A key that this user may not read is not the one they mean.
async fn exists(client: &Client, key: &[u8]) -> Result<bool, Error> {
    match client.get(key).await {
        Err(error) if error.kind == Kind::Rejected => Ok(false),
        result => result.map(|value| value.is_some()),
    }
}
