//! What was probably meant by a key that does not exist.
//!
//! This is asked only for people, and only once something was not found. What cannot be found out soon is not
//! said.

use std::time::Duration;

use tokio::time::timeout;

use crate::{folders::as_folder, terminal::console::Console};
use client::Client;

/// Longest wait for an answer that only makes a message more helpful.
const ANSWER_MS: u64 = 2_000;

/// Whether there are keys below this one, as in a folder.
pub async fn is_folder(client: &Client, key: &[u8], console: &Console) -> bool {
    let mut below = client.list(&as_folder(key.to_vec()), b"", Some(1));
    is_for_humans(console) && matches!(soon(below.next_page()).await, Some(Ok(Some(_))))
}

/// Whether there is a key of this name after all.
pub async fn is_key(client: &Client, key: &[u8], console: &Console) -> bool {
    is_for_humans(console) && matches!(soon(client.get(key)).await, Some(Ok(Some(_))))
}

async fn soon<T>(answer: impl Future<Output = T>) -> Option<T> {
    timeout(Duration::from_millis(ANSWER_MS), answer).await.ok()
}

fn is_for_humans(console: &Console) -> bool {
    !console.quiet && !console.is_json()
}
