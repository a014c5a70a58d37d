//! Receives the bytes of a value as a stream.
//!
//! `Handle::upload` begins an `Upload`, and finishing that yields an `UploadedValue`. No key refers to the
//! value before [`Handle::put`].

use std::sync::Arc;

use bytes::Bytes;
use node::{
    Node,
    blobs::BlobProgress,
    data::objects::{IncomingValue, ReceivedValue},
    space::retention::Admission,
};
use replica::{
    Key, Operation,
    state::{ObjectOutcome, Outcome},
};
use rules::jpeg::EndFinder;

use crate::{
    error::Result,
    handle::{Handle, WriteRoute},
    media_probe::{ProbedMedia, ValuePrefix},
    principal::Access,
    upload_outcomes::{StepLocation, UploadAttempt, record_stored},
};

/// A value that is arriving. Memory use does not grow with its size.
pub struct Upload {
    node: Arc<Node>,
    attempt: UploadAttempt,
    incoming: IncomingValue,
    prefix: ValuePrefix,
    jpeg_end: EndFinder,
}

/// A value that has arrived. A quorum holds it if it is large.
pub struct UploadedValue {
    pub(crate) received: ReceivedValue,
    pub(crate) probed: ProbedMedia,
    /// Whether the value is a JPEG without its end marker.
    pub(crate) lacks_jpeg_end: bool,
    attempt: UploadAttempt,
    /// Whether the metrics include this upload. It counts once, however often it is put.
    is_counted: bool,
}

impl Handle {
    /// Begins to receive a value for `key`. Fails if its announced `size` can never fit.
    pub async fn upload(&self, key: &Key, size: Option<u64>) -> Result<Upload> {
        self.principal().check(Access::Add, key.as_bytes())?;
        self.check_leader()?;

        let incoming = async {
            let admission = Admission::of(self.node(), key.as_bytes(), size).await?;
            Ok(match self.route {
                WriteRoute::Relayed => IncomingValue::new(self.node(), self.remote, admission),
                WriteRoute::Plain(deadline) => {
                    IncomingValue::for_plain_client(self.node(), self.remote, admission, deadline)?
                }
                WriteRoute::Direct(_) => IncomingValue::at_leader(self.node(), self.remote, admission)?,
            })
        };
        Upload::open(self, key, size, incoming).await
    }

    /// Commits the operation that refers to an uploaded value, and records how the upload has ended.
    pub(crate) async fn commit_upload(
        &self,
        operation: Operation,
        uploaded: &mut UploadedValue,
    ) -> Result<Outcome> {
        let size = uploaded.size();
        let attempt = uploaded.attempt;
        let progress = uploaded.received.blob.as_ref().map(|blob| blob.progress.clone());
        let commit = self.commit(operation, uploaded.received.blob.as_mut());
        let outcome = attempt.observe(self.node(), size, StepLocation::Leader, progress, commit).await?;

        // A false condition counts too: the node has done its part.
        let is_stored = matches!(
            outcome,
            Outcome::Done(_) | Outcome::ConditionFalse(_) | Outcome::Object(ObjectOutcome::Changed)
        );
        if is_stored && !uploaded.is_counted {
            uploaded.is_counted = true;
            self.node().counts().uploads.add(self.started.elapsed());
            record_stored(self.node(), size);
        }
        Ok(outcome)
    }
}

impl Upload {
    /// Begins an upload, whose first step is to await `incoming`. `size` is the size that the client
    /// announced.
    pub(crate) async fn open(
        handle: &Handle,
        key: &Key,
        size: Option<u64>,
        incoming: impl Future<Output = Result<IncomingValue>>,
    ) -> Result<Upload> {
        let node = handle.node().clone();
        let attempt = UploadAttempt::of(handle, key);
        let incoming =
            attempt.observe(&node, size.unwrap_or(0), StepLocation::ThisNode, None, incoming).await?;
        Ok(Upload { node, attempt, incoming, prefix: ValuePrefix::default(), jpeg_end: EndFinder::default() })
    }

    /// Counts the bytes that reach the other nodes in `progress`. Call it before the first `write`.
    pub fn report_to(&mut self, progress: BlobProgress) {
        self.incoming.report_to(progress);
    }

    /// Appends bytes to the value. Waits while the disks cannot keep up. Fails once the value exceeds what
    /// its bucket can hold.
    pub async fn write(&mut self, bytes: Bytes) -> Result<()> {
        self.prefix.write(&bytes);
        self.jpeg_end.write(&bytes);

        let size = self.size() + bytes.len() as u64;
        let progress = Some(self.incoming.progress().clone());
        let write = async { Ok(self.incoming.write(bytes).await?) };
        self.attempt.observe(&self.node, size, StepLocation::ThisNode, progress, write).await
    }

    /// The number of bytes received so far.
    pub fn size(&self) -> u64 {
        self.incoming.size()
    }

    /// Ends the upload. `hash` is the BLAKE3 hash that the bytes must have; it is required [at the
    /// leader](Handle::at_leader).
    pub async fn finish(self, hash: Option<[u8; 32]>) -> Result<UploadedValue> {
        let size = self.size();
        let lacks_jpeg_end = self.jpeg_end.lacks_end();
        let progress = Some(self.incoming.progress().clone());
        let finish = async { Ok(self.incoming.finish_with(hash).await?) };
        let received =
            self.attempt.observe(&self.node, size, StepLocation::ThisNode, progress, finish).await?;

        let probed = self.prefix.finish(&self.node, &received.value).await?;
        Ok(UploadedValue { received, probed, lacks_jpeg_end, attempt: self.attempt, is_counted: false })
    }
}

impl UploadedValue {
    pub fn size(&self) -> u64 {
        self.received.size
    }

    /// The MD5 hash of the bytes. All zeros for an upload [at the leader](Handle::at_leader), which does not
    /// compute it.
    pub fn md5(&self) -> [u8; 16] {
        self.received.md5.unwrap_or_default()
    }
}
