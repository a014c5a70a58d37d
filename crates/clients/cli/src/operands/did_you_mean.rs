//! Finds out what the user probably meant by a key, an access key or a login that does not exist.
//!
//! The lookups only improve an error message. They return false if the output is quiet or JSON, and if the
//! request fails or takes too long.

use std::time::Duration;

use proto::v1::Login;
use tokio::time::timeout;

use crate::{
    cluster::folders::as_folder,
    json_output::login_id,
    terminal::{console::Console, escape::escape, quote::quote},
};
use client::Client;

/// Longest wait for an answer that only makes a message more helpful.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether there are keys below this one, as in a folder.
pub async fn is_folder(client: &Client, key: &[u8], console: &Console) -> bool {
    let mut below = client.list(&as_folder(key.to_vec()), b"", Some(1));
    is_for_humans(console) && matches!(with_timeout(below.next_page()).await, Some(Ok(Some(_))))
}

/// Whether there is a key of this name after all.
pub async fn is_key(client: &Client, key: &[u8], console: &Console) -> bool {
    is_for_humans(console) && matches!(with_timeout(client.get(key)).await, Some(Ok(Some(_))))
}

/// The message for a key that does not exist. Over HTTP, `latest` in a folder stands for its newest picture.
pub fn no_key_message(key: &[u8]) -> String {
    let message = format!("there is no key {}", escape(key));
    let Some(folder) = key.strip_suffix(b"latest").filter(|folder| folder.ends_with(b"/")) else {
        return message;
    };
    format!(
        "{message}\n  `latest` means the newest picture only over HTTP; to list the recent ones: rusty-kv list {} \
         --newer-than 1h",
        quote(&escape(folder))
    )
}

/// Whether an access key has this name or id.
pub async fn is_access_key(client: &Client, name: &str, console: &Console) -> bool {
    is_for_humans(console)
        && matches!(
            with_timeout(client.list_access_keys()).await,
            Some(Ok(keys)) if keys.iter().any(|key| key.name == name || key.id == name)
        )
}

/// Whether a valid login has this name or id.
pub async fn is_login(client: &Client, name: &str, console: &Console) -> bool {
    let is_meant =
        |login: &Login| login.revoked.is_none() && (login.name == name || login_id(login.id) == name);
    is_for_humans(console)
        && matches!(with_timeout(client.list_logins()).await, Some(Ok(all)) if all.iter().any(is_meant))
}

async fn with_timeout<T>(answer: impl Future<Output = T>) -> Option<T> {
    timeout(LOOKUP_TIMEOUT, answer).await.ok()
}

fn is_for_humans(console: &Console) -> bool {
    !console.quiet && !console.is_json()
}
