//! Holds back the *head* of a large value, the output that precedes it, until the value's first byte arrives.
//! So a key that is deleted before then leaves nothing on stdout.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::AsyncWrite;

use crate::{
    files::source::ReadSource,
    terminal::{console::Console, stdout},
};
use client::{Client, Error, Meta, Sink};

/// Writes `head` to stdout, and then streams the key's value to `body`. Returns `None`, and writes nothing, if
/// the key is gone. Fails if the value is lost after its first byte.
pub async fn stream(
    client: &Client,
    key: &[u8],
    head: &[u8],
    body: impl AsyncWrite + Send + Unpin,
    console: &Console,
) -> Result<Option<Meta>, Error> {
    let mut writer = HeadedWriter { unwritten_head: head, body };
    let meta = ReadSource::Cluster(client.clone())
        .fetch(key, &mut Sink::stream("stdout", &mut writer), console)
        .await?;

    // An empty value may have replaced the large one.
    if meta.is_some() {
        console.data(writer.unwritten_head)?;
    }
    Ok(meta)
}

struct HeadedWriter<'a, W> {
    unwritten_head: &'a [u8],
    body: W,
}

impl<W: AsyncWrite + Unpin> AsyncWrite for HeadedWriter<'_, W> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !self.unwritten_head.is_empty() {
            stdout::write(std::mem::take(&mut self.unwritten_head))?;
        }
        Pin::new(&mut self.body).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.body).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.body).poll_shutdown(context)
    }
}
