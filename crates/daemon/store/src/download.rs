//! Streams the bytes of a value to a client. Permits limit how many large values a listener sends at a time.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use bytes::Bytes;
use node::{
    data::objects::{OutgoingValue, is_lost, outgoing},
    error::not_executed,
};
use proto::v1::Reason;
use replica::Value;
use tokio::{sync::OwnedSemaphorePermit, time::timeout};
use tokio_stream::Stream;

use crate::{
    error::Result,
    handle::{Handle, WriteRoute},
    read::Object,
    upload::UploadedValue,
};

/// How long a client that cannot retry waits for a permit.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A stream of chunks. It yields all bytes or ends with an error, so a truncated value never looks complete.
pub struct Download {
    chunks: OutgoingValue,
    remaining: u64,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Handle {
    /// Reads a range that lies within the value. A large value needs a permit until the download is dropped.
    pub async fn download(&self, object: &Object, offset: u64, length: u64) -> Result<Download> {
        let permit = match object.record.value {
            Value::Inline(_) => None,
            _ => Some(self.download_permit().await?),
        };
        Ok(Download::new(outgoing(self.node(), &object.record.value, offset, length).await?, length, permit))
    }

    /// Reads a value from `offset` on without a permit, for a caller that has a limit of its own.
    pub async fn stream(&self, object: &Object, offset: u64) -> Result<Download> {
        let value = &object.record.value;
        let length = value.size().saturating_sub(offset);
        Ok(Download::new(outgoing(self.node(), value, offset, length).await?, length, None))
    }

    /// Returns whether some of the value's bytes are known to have no intact copy, without reading them.
    pub async fn is_lost(&self, object: &Object) -> Result<bool> {
        Ok(is_lost(self.node(), &object.record.value).await?)
    }

    /// Reads up to `length` bytes from the beginning of an upload that no key refers to.
    pub async fn reread(&self, uploaded: &UploadedValue, length: u64) -> Result<Download> {
        let length = length.min(uploaded.size());
        Ok(Download::new(outgoing(self.node(), &uploaded.received.value, 0, length).await?, length, None))
    }

    /// Takes one of the listener's download permits. On the relayed route this waits up to `PERMIT_TIMEOUT`;
    /// on the others it fails at once if no permit is free.
    pub(crate) async fn download_permit(&self) -> Result<OwnedSemaphorePermit> {
        let downloads = self.store.downloads.clone();
        let permit = match self.route {
            WriteRoute::Direct(_) | WriteRoute::Plain(_) => downloads.try_acquire_owned().ok(),
            WriteRoute::Relayed => {
                timeout(PERMIT_TIMEOUT, downloads.acquire_owned()).await.ok().and_then(Result::ok)
            }
        };
        let message = "too many downloads are in progress; try again";
        permit.ok_or_else(|| not_executed(Reason::Overloaded, message).into())
    }
}

impl Download {
    pub(crate) fn new(chunks: OutgoingValue, length: u64, permit: Option<OwnedSemaphorePermit>) -> Download {
        Download { chunks, remaining: length, _permit: permit }
    }

    /// The number of bytes that the stream has yet to yield; 0 after an error.
    pub fn remaining(&self) -> u64 {
        self.remaining
    }
}

impl Stream for Download {
    type Item = Result<Bytes>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes>>> {
        if self.remaining == 0 {
            return Poll::Ready(None);
        }

        let truncated = || Err(not_executed(Reason::BlobMissing, "the value ended too early"));
        let chunk = ready!(self.chunks.poll_recv(cx)).unwrap_or_else(truncated);
        self.remaining = chunk.as_ref().map_or(0, |bytes| self.remaining.saturating_sub(bytes.len() as u64));
        Poll::Ready(Some(chunk.map_err(Into::into)))
    }
}
