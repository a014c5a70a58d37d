//! Receives and stores uploads. A file is stored after an orderly close of its data connection, unless the
//! client has aborted it, or it is a JPEG that lacks pixels.
//!
//! - A file that the access key may not replace stays. Sending the same bytes again succeeds, as cameras do
//!   with a test file, or with a picture whose reply was lost. Other bytes get a free name.
//! - Sending the bytes of an older file confirms a guess of its content, but gives no right to change it.
//!   Renaming or continuing that upload makes a copy, and DELE leaves the older file where it is.
//! - From 64 KiB on, a file keeps its free name while it is continued, unless it reaches the size of the file
//!   with the original name. Sending it again then stores it twice.
//! - A STOR without REST always begins a new file.
//! - A file whose client has left without the reply may be incomplete, so it always gets a free name.
//! - So does a piece: a video that is shorter than it states, or a JPEG that cannot be judged.
//! - APPE and REST *continue* a file, but only one that came on this connection. Interrupted uploads store
//!   nothing, so any other file of that name is an older one, and the result would be a mix of both.
//!
//! `session_files` defines a *free name*, a *piece*, and a session's *own* files.

use std::{borrow::Cow, time::Duration};

use rules::media::{Kind, is_picture};
use store::{Access, Condition, Download, Error, Handle, Head, Key, Metadata, UploadedValue, now};
use thumbnails::Coverage;
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};
use tokio_stream::StreamExt as _;

use crate::{
    completeness::{CompletenessCheck, Verdict, begins_media},
    control::ControlConnection,
    error::FtpError,
    incoming::UploadReader,
    jpeg_without_eoi::coverage,
    modify::delete_if_own,
    paths::{FtpPath, other_name},
    session::{Session, User},
    session_files::{OWNERSHIP_PERIOD, SentFile},
};

/// How long to wait for signs of an abort after the data has ended, unless the file is a complete JPEG.
///
/// A client that gives up closes the data connection and sends ABOR, or is killed and closes both
/// connections. Either way, the end of the data can arrive first.
const ABORT_GRACE: Duration = Duration::from_millis(20);
/// The most bytes that an upload can continue from. Values are immutable, so all of them are written again.
const CONTINUED_MAX_BYTES: u64 = 64 << 20;
/// From this size on, a file keeps its free name when it is continued. A smaller piece may be a header that
/// all files share.
const NAME_KEPT_MIN_BYTES: u64 = 64 << 10;
/// The length of the suffix that is tried first for a free name. A longer one is used if that name is taken.
const SHORT_SUFFIX_BYTES: usize = "-9f3c01ab".len();

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadMode {
    /// STOR.
    Replace,
    /// APPE.
    Append,
    /// STOU: under a name that the node has chosen.
    Unique,
    /// STOR or APPE after REST with this offset, which is not 0.
    Resume(u64),
}

/// The connection's last JPEG that got 426 for lack of an end marker. Small clients send a picture in pieces,
/// and the later pieces must not become a file of their own.
pub struct UnfinishedJpeg {
    key: Key,
    /// The start of the picture, to recognize a client that starts over.
    first_bytes: Vec<u8>,
    /// The pieces received so far. `None` if they cannot be continued, as after a lost piece or `expires_at`.
    bytes: Option<UploadedValue>,
    expires_at: Instant,
}

impl UnfinishedJpeg {
    /// Drops the bytes if they have expired, so that the disks can reclaim them.
    pub fn expire(&mut self, now: Instant) {
        if now >= self.expires_at {
            self.bytes = None;
        }
    }
}

/// The existing bytes to which an upload appends those of the data connection.
enum UploadBase {
    /// The upload begins a new file.
    Nothing,
    /// APPE to an older file. The bytes may be its remainder, so they are stored, as a new file, only if they
    /// begin like a picture or a video.
    NothingIfNewMedia,
    /// A file that the session has sent, and how many of its leading bytes are kept.
    Stored(SentFile, u64),
    /// The earlier pieces of a JPEG that is not stored yet.
    Unfinished(Box<UnfinishedJpeg>),
}

/// An upload that has been authorized, but has not received any bytes yet.
pub struct PreparedUpload {
    store: Handle,
    /// The key that the client has asked for.
    key: Key,
    mode: UploadMode,
    /// The value that `key` had when the upload was prepared.
    existing: Option<Head>,
    /// The file that the session last sent under this name, if it is still stored unchanged. It may have a
    /// free name.
    previous: Option<SentFile>,
    /// The hash of the content of `previous`.
    previous_hash: Option<[u8; 32]>,
    /// The first bytes of `previous`, if that is a JPEG that could not be judged.
    doubtful_start: Option<Vec<u8>>,
    base: UploadBase,
    /// Whether the access key may replace the file at `key`, whoever has stored it.
    may_change: bool,
}

impl PreparedUpload {
    /// Checks that the user may upload to `target`, and determines which bytes the upload continues, if any.
    pub async fn prepare(
        session: &Session,
        user: &User,
        target: &FtpPath,
        mode: UploadMode,
        unfinished: &mut Option<UnfinishedJpeg>,
    ) -> Result<PreparedUpload, FtpError> {
        let key = target.file().ok_or_else(FtpError::bad_name)?;

        // Take the unfinished bytes and forget a replaced file before anything can fail. Otherwise a client
        // that ignores the failure would leave a gap, or would continue, rename or delete the old file in
        // place of the new one.
        let unfinished = unfinished.as_mut().filter(|last| last.key == key).map(|last| UnfinishedJpeg {
            key: key.clone(),
            first_bytes: last.first_bytes.clone(),
            bytes: last.bytes.take(),
            expires_at: last.expires_at,
        });
        let mut previous = session.sent(&key);
        if mode == UploadMode::Replace {
            session.forget(&key);
        }

        let store = session.admit(user).await?;
        let existing = store.existing(&key).await?;
        let previous_head = match &previous {
            Some(sent) if sent.key != key => store.existing(&sent.key).await?,
            Some(_) => existing.clone(),
            None => None,
        };
        previous
            .take_if(|sent| previous_head.as_ref().is_none_or(|head| head.meta.modified != sent.revision));
        let previous_hash = if previous.is_some() { previous_head.map(|head| head.hash()) } else { None };

        let is_after_piece = previous.as_ref().is_some_and(|sent| sent.is_piece);
        let doubtful_start = match &unfinished {
            Some(last) if is_after_piece => Some(last.first_bytes.clone()),
            _ => None,
        };

        let may_change = store.principal().may(Access::Change, key.as_bytes());
        let mut upload = PreparedUpload {
            store,
            key,
            mode,
            existing,
            previous,
            previous_hash,
            doubtful_start,
            base: UploadBase::Nothing,
            may_change,
        };
        upload.base = upload.choose_base(unfinished)?;
        Ok(upload)
    }

    /// Chooses the bytes that the upload continues. Fails if APPE or REST cannot continue the file.
    fn choose_base(&self, unfinished: Option<UnfinishedJpeg>) -> Result<UploadBase, FtpError> {
        Ok(match (self.mode, unfinished, &self.previous) {
            (UploadMode::Replace | UploadMode::Unique, ..) => UploadBase::Nothing,
            (_, Some(unfinished), _) if self.visible_bytes() == 0 => {
                UploadBase::Unfinished(Box::new(unfinished))
            }
            (_, _, Some(sent)) => UploadBase::Stored(sent.clone(), kept_bytes(self.mode, sent.size)?),
            (UploadMode::Append, ..) if self.existing_bytes() == 0 => UploadBase::Nothing,
            (UploadMode::Append, ..) if !self.may_change => UploadBase::NothingIfNewMedia,
            _ => return Err(not_continuable(self.mode)),
        })
    }

    /// Receives the file, checks that it is complete, and stores it. Returns its name if that differs from
    /// the requested one.
    pub async fn run(
        mut self,
        session: &Session,
        data: TcpStream,
        control: &mut ControlConnection,
        unfinished: &mut Option<UnfinishedJpeg>,
    ) -> Result<Option<String>, FtpError> {
        let mut incoming = UploadReader::new(data);
        let receiving = async {
            let received = self.receive(&mut incoming).await;
            // After 426 the connection is broken or too slow, so draining it is pointless.
            if received.as_ref().is_err_and(|error| error.code != 426) {
                incoming.drain().await;
            }
            received
        };
        let (upload, completeness) = control.abortable(receiving).await?;
        drop(incoming);

        if !completeness.is_complete_picture() {
            sleep(ABORT_GRACE).await;
        }
        control.check_not_aborted().await?;

        let verdict = completeness.verdict(control.is_client_here());
        let (mut uploaded, is_piece) = match verdict {
            Verdict::Complete | Verdict::ShortVideo => {
                self.check_size(upload.size())?;
                (upload.finish(None).await?, verdict == Verdict::ShortVideo)
            }
            Verdict::TruncatedPicture => {
                let (uploaded, coverage) = self
                    .finish_without_eoi(upload, &completeness, control.is_client_here(), unfinished)
                    .await?;
                self.check_size(uploaded.size())?;
                (uploaded, coverage != Coverage::Complete)
            }
            Verdict::Unconfirmed => return Box::pin(self.store_unconfirmed(upload)).await,
        };

        // Slow disks may have taken seconds. An ABOR after this point comes too late.
        control.check_not_aborted().await?;
        let condition = if is_piece { None } else { self.condition(uploaded.size(), &completeness) };
        let mut file = self.commit(&mut uploaded, condition, is_piece).await?;

        if let Some(previous) = &self.previous {
            if previous.key == file.key {
                file.is_own |= previous.is_own && previous.revision == file.revision;
            } else if self.mode != UploadMode::Replace || previous.size == 0 {
                // The continued file has a new key, so delete its beginning. A failure only leaves that
                // behind.
                let _ = delete_if_own(self.store.clone(), previous).await;
            }
        }

        let new_name = other_name(&self.key, file.key.as_bytes());
        session.record_sent(file);

        // A camera that is told of a failure can send the picture again.
        if let Some(name) = &new_name
            && is_piece
            && verdict == Verdict::TruncatedPicture
        {
            return Err(FtpError::doubtful_picture(name));
        }
        unfinished.take_if(|last| last.key == self.key);
        Ok(new_name)
    }

    /// Stores a file whose client has left without the reply, and returns its name if that differs from the
    /// requested one.
    ///
    /// The file may be incomplete, so it replaces nothing and leaves the requested name free. The session
    /// does not record it, because a queued RNTO would give it the name of a complete file.
    async fn store_unconfirmed(&self, upload: store::Upload) -> Result<Option<String>, FtpError> {
        let refusal = |code, why| {
            FtpError::new(code, format!("the client left without waiting for the reply, and {why}"))
        };
        if upload.size() == 0 {
            return Err(refusal(426, "its file is empty; nothing was stored"));
        }
        if matches!(self.mode, UploadMode::Append | UploadMode::Resume(_)) {
            return Err(refusal(426, "APPE and REST then store nothing; send the whole file with STOR"));
        }

        let mut uploaded = upload.finish(None).await?;
        // As in `commit`, the search for an equal file needs a new read barrier.
        self.store.expire_barrier();
        match self.store.add_with_suffix(&self.name(), &mut uploaded, self.metadata()).await {
            Ok(added) => Ok(other_name(&self.key, added.key.as_bytes())),
            Err(Error::ConditionFalse(_)) => Err(refusal(
                550,
                "a name with a suffix would be too long, or outside the prefix of the access key",
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// Finishes the upload of a JPEG without an end marker, and returns it with what is known of its pixels.
    /// If some are missing, fails and leaves the JPEG in `unfinished`.
    async fn finish_without_eoi(
        &self,
        upload: store::Upload,
        completeness: &CompletenessCheck,
        is_client_here: bool,
        unfinished: &mut Option<UnfinishedJpeg>,
    ) -> Result<(UploadedValue, Coverage), FtpError> {
        // This comes before anything that can fail, or else the next piece would become a file of its own.
        let last = unfinished.insert(UnfinishedJpeg {
            key: self.key.clone(),
            first_bytes: completeness.first_bytes.clone(),
            bytes: None,
            expires_at: Instant::now() + OWNERSHIP_PERIOD,
        });

        let uploaded = upload.finish(None).await?;
        let coverage = coverage(&self.store, &uploaded).await?;
        if coverage != Coverage::Incomplete {
            return Ok((uploaded, coverage));
        }

        let may_continue = self.visible_bytes() == 0 && is_client_here;
        last.bytes = may_continue.then_some(uploaded);
        Err(FtpError::truncated_picture())
    }

    /// Stores the file under its name if there is a `condition` and it holds, or else under a free name.
    async fn commit(
        &self,
        uploaded: &mut UploadedValue,
        condition: Option<Condition>,
        is_piece: bool,
    ) -> Result<SentFile, FtpError> {
        let metadata = self.metadata();
        let written = metadata.written;

        // First choice: the requested name.
        if let Some(condition) = condition {
            let revision = self.existing.as_ref().map(|head| head.meta.modified);
            let store = self.store.clone().owning(&self.key, revision);
            match store.put(self.key.clone(), uploaded, condition, metadata.clone()).await {
                Err(Error::ConditionFalse(_)) if !self.may_change => {}
                Err(Error::ConditionFalse(_)) if condition == Condition::Absent => {
                    return Err(FtpError::new(550, "there is another file of this name by now"));
                }
                result => return Ok(SentFile::new(self.key.clone(), result?, written)),
            }
        }

        // Second choice: the free name that the file's earlier pieces have.
        if let Some(SentFile { key, revision, .. }) = self.continued_in_place(uploaded.size()) {
            let store = self.store.clone().owning(key, Some(*revision));
            match store.put(key.clone(), uploaded, Condition::Revision(*revision), metadata.clone()).await {
                Err(Error::ConditionFalse(_)) => {}
                result => {
                    return Ok(SentFile {
                        name: self.key.clone(),
                        is_piece,
                        ..SentFile::new(key.clone(), result?, written)
                    });
                }
            }
        }

        // Otherwise find a free name, or an equal file. That needs a new read barrier: the reply may promise
        // that the equal file exists, and the transfer may have taken minutes.
        self.store.expire_barrier();
        let added = if is_piece {
            self.store.add_with_suffix(&self.name(), uploaded, metadata).await
        } else {
            self.store.add(&self.name(), uploaded, metadata).await
        };
        let added = added.map_err(FtpError::of_free_name)?;
        let key = Key::new(added.key).map_err(|_| FtpError::bad_name())?;
        Ok(SentFile {
            name: self.key.clone(),
            is_own: added.is_new,
            is_piece,
            ..SentFile::new(key, added.meta, written)
        })
    }

    /// Returns the new file's metadata. If the upload keeps all of the previous file, this records that
    /// file's hash.
    fn metadata(&self) -> Metadata {
        let mut metadata = Metadata::written(now());
        let keeps_all =
            matches!(&self.base, UploadBase::Stored(sent, kept_bytes) if *kept_bytes == sent.size);
        if keeps_all && let Some(hash) = self.previous_hash {
            metadata.set_continues(hash);
        }
        metadata
    }

    /// Returns the own file that this upload continues, if it should keep its free name as it grows to
    /// `size`.
    ///
    /// With a new name for each piece, the trash would treat every beginning as a separate file, and old
    /// pictures would be deleted to keep them.
    fn continued_in_place(&self, size: u64) -> Option<&SentFile> {
        let UploadBase::Stored(sent, _) = &self.base else { return None };
        // A name with the long suffix stays reserved for the bytes with that hash, so that files that begin
        // alike never run out of names.
        let has_short_suffix = sent.key.as_bytes().len() == self.key.as_bytes().len() + SHORT_SUFFIX_BYTES;
        let may_be_repeat = size == self.existing_bytes();
        (sent.is_own && sent.size >= NAME_KEPT_MIN_BYTES && has_short_suffix && !may_be_repeat)
            .then_some(sent)
    }

    /// Returns the condition for storing the file under the requested name, or `None` if the file that has
    /// this name must stay, or the name is reserved.
    fn condition(&self, size: u64, completeness: &CompletenessCheck) -> Option<Condition> {
        if self.mode == UploadMode::Replace && self.may_change && size > 0 {
            return Some(Condition::Always);
        }
        if self.store.is_reserved_name(&self.name()) {
            return None;
        }
        let Some(existing) = &self.existing else { return Some(Condition::Absent) };

        let is_own = self.previous.as_ref().is_some_and(|sent| sent.is_own && sent.key == self.key);
        // A camera may send all its pictures under one name on one connection, and may begin each with an
        // empty file.
        let is_next_picture = self.mode == UploadMode::Replace
            && (size == 0 || completeness.is_media() || Kind::of(&self.name(), None).is_some());
        // Filling an empty file destroys nothing, and an empty one must not keep the complete one out.
        let may_replace = self.may_change || existing.meta.size == 0 || is_own && !is_next_picture;
        may_replace.then_some(Condition::Revision(existing.meta.modified))
    }

    fn name(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(self.key.as_bytes())
    }

    fn existing_bytes(&self) -> u64 {
        self.existing.as_ref().map_or(0, |head| head.meta.size)
    }

    /// Returns the size of the file that the client would see under this name if the upload failed; 0 if it
    /// would see none.
    fn visible_bytes(&self) -> u64 {
        match &self.previous {
            Some(sent) if self.mode != UploadMode::Replace => sent.size,
            _ if self.may_change => self.existing_bytes(),
            _ => 0,
        }
    }

    /// Rejects sizes that suggest an interrupted upload: an empty file in place of content, an empty picture
    /// from the role `add`, or a continued file that would shrink.
    fn check_size(&self, size: u64) -> Result<(), FtpError> {
        if size == 0 && self.visible_bytes() > 0 {
            return Err(FtpError::new(
                550,
                "there is such a file already, and an empty one does not replace it",
            ));
        }

        if size == 0 && !self.may_change && is_picture(&self.name(), None) {
            return Err(FtpError::new(426, "the picture is empty; nothing was stored"));
        }

        if self.mode != UploadMode::Replace && size < self.visible_bytes() {
            return Err(FtpError::new(
                554,
                "the resumed upload ends before the file does; nothing was changed",
            ));
        }
        Ok(())
    }

    /// Writes the base and then all bytes of the data connection to a new upload, which the caller must
    /// finish.
    async fn receive(
        &mut self,
        incoming: &mut UploadReader,
    ) -> Result<(store::Upload, CompletenessCheck), FtpError> {
        let mut upload = self.store.upload(&self.key, None).await?;
        let mut completeness = CompletenessCheck::default();

        // The first new bytes decide whether the base is used.
        let mut next = incoming.chunk().await?;
        let first_chunk = next.as_deref().unwrap_or_default();
        if self.starts_over(first_chunk) {
            self.mode = UploadMode::Replace;
            self.base = UploadBase::Nothing;
        }
        if let Some(mut base) = self.open_base(first_chunk).await? {
            while let Some(chunk) = base.next().await.transpose()? {
                completeness.update(&chunk);
                upload.write(chunk).await?;
            }
        }

        while let Some(chunk) = next {
            completeness.update(&chunk);
            upload.write(chunk).await?;
            next = incoming.chunk().await?;
        }
        Ok((upload, completeness))
    }

    /// Returns whether APPE begins a new JPEG instead of continuing one that could not be judged. A client that
    /// always uses APPE does that after the error reply.
    fn starts_over(&self, first_chunk: &[u8]) -> bool {
        self.mode == UploadMode::Append
            && self.doubtful_start.as_ref().is_some_and(|start| first_chunk.starts_with(start))
    }

    /// Opens the bytes that precede the new ones, which start with `first_chunk`. Returns `None` if the
    /// upload begins a new file.
    async fn open_base(&self, first_chunk: &[u8]) -> Result<Option<Download>, FtpError> {
        Ok(Some(match &self.base {
            UploadBase::Nothing => return Ok(None),
            UploadBase::NothingIfNewMedia if begins_media(first_chunk) => return Ok(None),
            UploadBase::NothingIfNewMedia => return Err(not_continuable(self.mode)),
            // If the file has changed since, either this read or the condition of the write fails.
            UploadBase::Stored(SentFile { key, revision, .. }, length) => {
                let store = self.store.clone().owning(key, Some(*revision));
                let object = store.copy_source(key, key).await?;
                store.download(&object, 0, object.record.value.size().min(*length)).await?
            }
            // A client that always uses APPE is starting over.
            UploadBase::Unfinished(last)
                if self.mode == UploadMode::Append && first_chunk.starts_with(&last.first_bytes) =>
            {
                return Ok(None);
            }
            UploadBase::Unfinished(last) => {
                let bytes = last.bytes.as_ref().ok_or_else(|| not_continuable(self.mode))?;
                self.store.reread(bytes, kept_bytes(self.mode, bytes.size())?).await?
            }
        }))
    }
}

/// Returns how many bytes of a file of this size are kept when it is continued.
fn kept_bytes(mode: UploadMode, size: u64) -> Result<u64, FtpError> {
    let kept = if let UploadMode::Resume(offset) = mode { offset } else { size };
    if kept > size {
        return Err(FtpError::new(554, "the file is shorter than the offset of REST"));
    }
    if kept > CONTINUED_MAX_BYTES {
        return Err(FtpError::new(552, "the file is too large to be continued; send it in one transfer"));
    }
    Ok(kept)
}

fn not_continuable(mode: UploadMode) -> FtpError {
    let why = "only a file that this connection has just stored can be continued; send all of it with STOR";
    FtpError::new(if mode == UploadMode::Append { 550 } else { 554 }, why)
}
