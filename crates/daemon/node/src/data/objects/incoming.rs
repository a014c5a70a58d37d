//! An incoming value, whose size is unknown until it ends.
//!
//! Small values stay in memory and become part of the log. Larger ones become *blobs*: they go to the disks
//! of this node and of its peers as they arrive, so memory use does not grow with their size.

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use md5::{Digest as _, Md5};
use proto::v1::Reason;
use replica::{
    BlobAcks, Etag, Failure, Value,
    state::{BlobRef, SHARED_MIN_BYTES},
};
use storage::{BlobHash, BlobHold};
use tokio::time::{Instant, timeout};

use super::{
    deposed::{self, DirectUpload},
    threshold::BLOB_THRESHOLD_BYTES,
};
use crate::{
    Error, Node,
    access::security::current_login,
    blobs::{
        BlobProgress, StreamSlots, Upload, UploadError, is_here,
        local::{CHUNK_BYTES, upload_permits::UploadPermit},
        upload_failed,
    },
    engine::requests::{confirm_login, confirm_login_until, member, refused, try_permit},
    error::{not_executed, rejected},
    space::retention::Admission,
};

/// How long to wait for an upload permit. The client sends nothing meanwhile.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// A board that takes longer than this to confirm a login counts as lagging.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// A value that is being received. Call `write` with its bytes, and then `finish` or `finish_with`.
pub struct IncomingValue {
    node: Arc<Node>,
    /// The client's address; `None` on the node's own socket.
    from: Option<IpAddr>,
    admission: Admission,
    received_bytes: u64,
    /// The MD5 of the bytes so far; `None` for a direct client, which sends a BLAKE3 hash instead.
    md5: Option<Md5>,
    /// Bytes not forwarded yet: at most a chunk, or a small value.
    buffer: BytesMut,
    /// The transfer to the disks; `None` until the value becomes a blob.
    blob_upload: Option<Upload>,
    progress: BlobProgress,
    /// One of the permits that limit this node's concurrent uploads.
    permit: Option<UploadPermit>,
    is_always_blob: bool,
    sender: Sender,
}

/// The kind of client that sends the value, which decides what the upload waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sender {
    /// A client that cannot repeat its upload, as over HTTP or FTP.
    Relayed,
    /// A gRPC client without a session, at any node.
    Plain { deadline: Option<Instant> },
    /// A gRPC client that finds the leader, and retries by itself.
    Direct { began_at: Instant, is_login_confirmed: bool },
}

/// A value that has arrived, and that no key refers to yet.
pub struct ReceivedValue {
    pub value: Value,
    pub size: u64,
    pub md5: Option<[u8; 16]>,
    /// Present if the value is a blob; the write that refers to it needs this.
    pub blob: Option<ConfirmedBlob>,
    /// A direct client's upload permit, which is kept until its write is done.
    _permit: Option<UploadPermit>,
    /// The claim to the value's space, which is kept as long.
    _admission: Admission,
}

impl ReceivedValue {
    /// Returns the ETag to store with the value. For a larger value that is its MD5, if known, so that S3
    /// listings need not read the value.
    pub fn etag(&self) -> Etag {
        match &self.value {
            Value::Inline(bytes) if bytes.len() < SHARED_MIN_BYTES => Etag::OfValue,
            _ => self.md5.map_or(Etag::OfValue, Etag::Md5),
        }
    }
}

/// A blob that a write will refer to, protected from collection on this node. A quorum must confirm that it
/// holds the blob: during the upload, or else when the write is attempted.
pub struct ConfirmedBlob {
    pub hash: BlobHash,
    pub size: u64,
    /// The nodes' confirmations from the upload. `None` if the write has to ask for them: there was no
    /// upload, the leader changed during it, or an earlier attempt has used them.
    pub acks: Option<BlobAcks>,
    pub progress: BlobProgress,
    /// When a direct client began to upload the blob; `None` if it came in another way.
    pub(super) upload_began_at: Option<Instant>,
    _hold: BlobHold,
}

impl ConfirmedBlob {
    /// Protects the blob of a stored value that is being copied; `None` if the value is not a single blob.
    pub fn of_value(node: &Node, value: &Value) -> Option<ConfirmedBlob> {
        let &Value::Blob { hash, size } = value else { return None };
        let hash = BlobHash(hash);
        Some(ConfirmedBlob {
            hash,
            size,
            acks: None,
            progress: BlobProgress::default(),
            upload_began_at: None,
            _hold: node.blobs.files.hold(&hash),
        })
    }

    /// Protects a blob that is already on this disk; `None` if it is not there.
    pub async fn on_disk(node: &Arc<Node>, blob: BlobRef) -> Option<ConfirmedBlob> {
        let hash = BlobHash(blob.hash);
        let _hold = node.blobs.files.hold(&hash);
        let is_here = is_here(node, blob).await;
        is_here.then(|| ConfirmedBlob {
            hash,
            size: blob.size,
            acks: None,
            progress: BlobProgress::default(),
            upload_began_at: None,
            _hold,
        })
    }
}

impl IncomingValue {
    /// Begins the upload of a client that cannot repeat it. It waits for a permit once the value is a blob.
    pub fn new(node: &Arc<Node>, from: Option<IpAddr>, admission: Admission) -> IncomingValue {
        IncomingValue {
            node: node.clone(),
            from,
            admission,
            received_bytes: 0,
            md5: Some(Md5::new()),
            buffer: BytesMut::new(),
            blob_upload: None,
            progress: BlobProgress::default(),
            permit: None,
            is_always_blob: false,
            sender: Sender::Relayed,
        }
    }

    /// Begins the upload of a direct client, which retries by itself. The upload does not wait for a permit
    /// or for disk space. If another node becomes the leader, it goes on unless it stands still here.
    pub fn at_leader(
        node: &Arc<Node>,
        from: Option<IpAddr>,
        admission: Admission,
    ) -> Result<IncomingValue, Error> {
        let permit = node.blobs.uploads.try_acquire(from).ok_or_else(too_many_uploads)?;
        if member(node)?.engine.status().refusing && !node.disk.eviction.get().is_reclaiming {
            return Err(refused(node, Failure::NoSpace));
        }

        Ok(IncomingValue {
            md5: None,
            sender: Sender::Direct { began_at: Instant::now(), is_login_confirmed: false },
            permit: Some(permit),
            ..IncomingValue::new(node, from, admission)
        })
    }

    /// Begins the upload of a gRPC client without a session. It fails instead of waiting for a permit,
    /// because many waiting streams would use up the window of their connection.
    pub fn for_plain_client(
        node: &Arc<Node>,
        from: Option<IpAddr>,
        admission: Admission,
        deadline: Option<Instant>,
    ) -> Result<IncomingValue, Error> {
        Ok(IncomingValue {
            sender: Sender::Plain { deadline },
            permit: Some(node.blobs.uploads.try_acquire(from).ok_or_else(too_many_uploads)?),
            ..IncomingValue::new(node, from, admission)
        })
    }

    /// Counts the bytes that reach the peers in `progress`. Call it before the first `write`.
    pub fn report_to(&mut self, progress: BlobProgress) {
        self.progress = progress;
    }

    pub fn progress(&self) -> &BlobProgress {
        &self.progress
    }

    /// Returns the number of bytes received so far.
    pub fn size(&self) -> u64 {
        self.received_bytes
    }

    fn is_direct(&self) -> bool {
        matches!(self.sender, Sender::Direct { .. })
    }

    /// Begins one part of a multipart upload. A part becomes a blob, however small it is.
    pub fn for_part(node: &Arc<Node>, from: Option<IpAddr>, admission: Admission) -> IncomingValue {
        IncomingValue { is_always_blob: true, ..IncomingValue::new(node, from, admission) }
    }

    /// Appends bytes of any length to the value. Waits while the disks cannot keep up.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), Error> {
        let upload = self.direct_upload();
        let step = Box::pin(async {
            self.confirm_login_if_deposed().await?;
            self.append(bytes).await
        });
        deposed::unless_redirected(upload, step).await
    }

    /// Returns what is needed to redirect a direct client during a step; `None` for other clients.
    fn direct_upload(&self) -> Option<DirectUpload> {
        let Sender::Direct { began_at, .. } = self.sender else { return None };
        Some(DirectUpload { node: self.node.clone(), began_at, progress: self.progress.clone() })
    }

    async fn append(&mut self, mut bytes: Bytes) -> Result<(), Error> {
        self.received_bytes += bytes.len() as u64;
        self.admission.admit(&self.node, self.received_bytes).await?;
        if let Some(md5) = &mut self.md5 {
            md5.update(&bytes);
        }

        while !bytes.is_empty() {
            // gRPC's chunks have a good size already, so they are not copied.
            if self.is_direct() && self.blob_upload.is_some() {
                return self.write_chunk(bytes).await;
            }

            let capacity = if self.blob_upload.is_some() { CHUNK_BYTES } else { *BLOB_THRESHOLD_BYTES };
            let part = bytes.split_to(bytes.len().min(capacity - self.buffer.len()));
            if self.blob_upload.is_some() {
                self.buffer.reserve(capacity - self.buffer.len());
            }
            self.buffer.extend_from_slice(&part);

            // A value of exactly the threshold stays inline: only a further byte makes it a blob.
            if self.buffer.len() == capacity && (self.blob_upload.is_some() || !bytes.is_empty()) {
                if self.blob_upload.is_none() && !self.is_direct() {
                    // The first chunk is filled like the others, because each one wakes all nodes.
                    self.open().await?;
                } else {
                    self.flush_buffer().await?;
                }
            }
        }
        Ok(())
    }

    /// Begins the transfer to the disks, unless it has begun.
    async fn open(&mut self) -> Result<(), Error> {
        if self.permit.is_none() {
            let permit = timeout(PERMIT_TIMEOUT, self.node.blobs.uploads.acquire(self.from)).await;
            self.permit = Some(permit.map_err(|_| too_many_uploads())?);
        }

        if self.blob_upload.is_none() {
            self.confirm_login().await?;
            let member = member(&self.node)?;
            let status = member.engine.status();
            let size = self.admission.announced_size().unwrap_or(0);
            let slots = match self.sender {
                Sender::Relayed => StreamSlots::wait(&self.node, &status, size).await,
                // Waiting streams of gRPC would use up the window of their connection.
                Sender::Plain { .. } | Sender::Direct { .. } => StreamSlots::take(&self.node, &status),
            };
            let upload = self.blob_upload.insert(Upload::open(
                self.node.clone(),
                member.cluster_id,
                slots,
                !self.is_direct(),
                self.progress.clone(),
            ));
            upload.expect_size(size);
        }
        Ok(())
    }

    /// Fails if the login is revoked. The leader checks that only after the last byte, when full disks have
    /// already evicted pictures for the value.
    async fn confirm_login(&mut self) -> Result<(), Error> {
        match self.sender {
            Sender::Direct { .. } => Ok(()),
            Sender::Relayed => confirm_login(&self.node).await,
            Sender::Plain { .. } if current_login::get().is_none() => Ok(()),
            Sender::Plain { deadline } => {
                // A board that has caught up needs only a round trip.
                if let Ok(Ok(())) = timeout(CONFIRM_TIMEOUT, confirm_login(&self.node)).await {
                    return Ok(());
                }

                // Catching up can take minutes, during which small uploads still work and need the permit.
                let _waiting = try_permit(&self.node.blobs.waiting_uploads, "uploads")?;
                self.permit = None;
                confirm_login_until(&self.node, deadline).await?;
                self.permit =
                    Some(self.node.blobs.uploads.try_acquire(self.from).ok_or_else(too_many_uploads)?);
                Ok(())
            }
        }
    }

    /// Confirms a direct client's login once this node follows another one. While it took itself for the leader,
    /// it may have missed a revocation.
    async fn confirm_login_if_deposed(&mut self) -> Result<(), Error> {
        if let Sender::Direct { is_login_confirmed: is_confirmed @ false, .. } = &mut self.sender
            && deposed::redirect(&self.node).is_some()
        {
            confirm_login_until(&self.node, None).await?;
            *is_confirmed = true;
        }
        Ok(())
    }

    async fn flush_buffer(&mut self) -> Result<(), Error> {
        self.open().await?;
        let chunk = self.buffer.split().freeze();
        self.write_chunk(chunk).await
    }

    /// Passes a chunk to the open transfer.
    async fn write_chunk(&mut self, chunk: Bytes) -> Result<(), Error> {
        let upload = self.blob_upload.as_mut().expect("the caller has opened it");
        upload.write(chunk).await.map_err(|error| upload_failed(&self.node, error))
    }

    /// Ends the value. For a blob, waits until a quorum holds it or the leader changes.
    pub async fn finish(self) -> Result<ReceivedValue, Error> {
        self.finish_with(None).await
    }

    /// Like `finish`, but fails unless the bytes have the BLAKE3 hash `expected_hash`, if one is given. A
    /// direct client must give one.
    pub async fn finish_with(self, expected_hash: Option<[u8; 32]>) -> Result<ReceivedValue, Error> {
        deposed::unless_redirected(self.direct_upload(), Box::pin(self.store(expected_hash))).await
    }

    async fn store(mut self, expected_hash: Option<[u8; 32]>) -> Result<ReceivedValue, Error> {
        // Send the last chunk. An empty part has none, but its transfer must still be opened.
        let is_large = self.blob_upload.is_some() || self.is_always_blob;
        if is_large && !self.buffer.is_empty() || self.is_always_blob && self.blob_upload.is_none() {
            self.flush_buffer().await?;
        }

        let _permit = if self.is_direct() { self.permit.take() } else { None };
        let upload_began_at = self.direct_upload().map(|upload| upload.began_at);
        let _admission = self.admission;
        let md5 = self.md5.map(|md5| md5.finalize().into());

        let Some(upload) = self.blob_upload else {
            if expected_hash.is_some_and(|hash| blake3::hash(&self.buffer) != hash) {
                return Err(rejected(Reason::HashMismatch, "the bytes received do not have the hash sent"));
            }
            let value = self.buffer.to_vec();
            let size = self.buffer.len() as u64;
            return Ok(ReceivedValue {
                value: Value::Inline(value),
                size,
                md5,
                blob: None,
                _permit,
                _admission,
            });
        };

        let hash = expected_hash.map_or_else(|| upload.hash(), BlobHash);
        let size = upload.size();
        let hold = self.node.blobs.files.hold(&hash);
        let acks = match upload.finish(hash).await {
            Ok((_, acks)) => Some(acks),
            // The blob is durable here, and the write offers it to the other nodes again.
            Err(UploadError::LeaderChanged) => None,
            Err(error) => return Err(upload_failed(&self.node, error)),
        };

        let blob = ConfirmedBlob { hash, size, acks, progress: self.progress, upload_began_at, _hold: hold };
        Ok(ReceivedValue {
            value: Value::Blob { hash: hash.0, size },
            size,
            md5,
            blob: Some(blob),
            _permit,
            _admission,
        })
    }
}

fn too_many_uploads() -> Error {
    not_executed(Reason::Overloaded, "too many uploads are in progress; try again")
}
