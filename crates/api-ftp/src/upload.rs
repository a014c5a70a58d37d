//! Uploads. A file is stored when its data connection has ended in order, unless the client has aborted it or
//! its `shape` shows that it is incomplete.
//!
//! - A file that the access key may not replace stays. Sending the same bytes again succeeds, as cameras do with a
//!   test file, or with a picture whose reply was lost. A picture or a video with other bytes gets a free name.
//! - Only bytes that came on this connection are continued. Interrupted uploads store nothing, so any other file
//!   of that name is an older one, and the result would be a mix of both.

use std::time::Duration;

use rules::media::is_picture;
use store::{Access, Comparison, Condition, Download, Error, Handle, Head, Key, Metadata, Uploaded, now};
use tokio::{
    net::TcpStream,
    time::{Instant, sleep},
};
use tokio_stream::StreamExt as _;

use crate::{
    control::Control,
    error::FtpError,
    incoming::Incoming,
    own::{OWN_FOR_MS, Renamed, Right},
    paths::{Path, other_name},
    session::{Session, User},
    shape::Shape,
};

/// A client that gives up closes the data connection and sends ABOR, or is killed and closes both. The end of
/// the data can arrive first, so a file that does not show its own end waits this long for the rest.
const ABORT_GRACE_MS: u64 = 20;
/// Values are immutable, so continuing a file writes all of it again.
const CONTINUED_MAX_BYTES: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// STOR.
    Replace,
    /// APPE.
    Append,
    /// STOU: under a name that the node has chosen.
    Unique,
    /// STOR or APPE after REST with this offset, which is not 0.
    Resume(u64),
}

/// The last JPEG of a connection that was rejected for lack of its end. Small clients send a picture in pieces,
/// and the later ones must not become a file of their own.
pub struct Unfinished {
    key: Key,
    first_bytes: Vec<u8>,
    /// `None` once a piece is lost, or the time is up.
    bytes: Option<Uploaded>,
    until: Instant,
}

impl Unfinished {
    /// Lets the disks reclaim the bytes when they are too old.
    pub fn expire(&mut self, now: Instant) {
        if now >= self.until {
            self.bytes = None;
        }
    }
}

/// What comes before the bytes of the data connection.
enum Base {
    Nothing,
    /// So many bytes of the stored file.
    Stored(u64),
    Unfinished(Box<Unfinished>),
    /// The whole file gets a name of its own, and this piece is then deleted.
    Renamed(Renamed),
}

/// An upload that is allowed, before any bytes are taken in.
pub struct Upload {
    user: User,
    store: Handle,
    key: Key,
    mode: Mode,
    existing: Option<Head>,
    base: Base,
    /// Whether the existing file stays, and is only compared.
    is_protected: bool,
    /// Whether the file gets another name if this one is taken.
    may_rename: bool,
}

impl Upload {
    pub async fn prepare(
        session: &Session,
        user: User,
        target: &Path,
        mode: Mode,
        unfinished: &mut Option<Unfinished>,
    ) -> Result<Upload, FtpError> {
        let key = target.file().ok_or_else(FtpError::bad_name)?;
        // Both come before anything that can fail: a client that then goes on would leave a gap, or add the end
        // of a new file to the old one.
        let unfinished = unfinished.as_mut().filter(|last| last.key == key).map(|last| Unfinished {
            key: key.clone(),
            first_bytes: last.first_bytes.clone(),
            bytes: last.bytes.take(),
            until: last.until,
        });
        let renamed = session.own.lock().unwrap().renamed.take_if(|last| last.asked == key);
        let renamed = renamed.filter(|last| {
            mode != Mode::Replace && session.own_revision(&key, Right::See) == Some(last.meta.modified)
        });
        if mode == Mode::Replace {
            session.own.lock().unwrap().restrict(key.as_bytes(), Right::Change);
        }

        let store = session.admit(&user).await?;
        let may_rename = (mode == Mode::Replace || unfinished.is_some() || renamed.is_some())
            && store.needs_free_name(&String::from_utf8_lossy(key.as_bytes()), None);
        let is_another_file = |head: &Head| {
            head.meta.size > 0 && session.own_revision(&key, Right::Change) != Some(head.meta.modified)
        };
        let existing = store.existing(&key).await?.filter(|head| !(may_rename && is_another_file(head)));
        let revision = existing.as_ref().map(|head| head.meta.modified);
        let size = existing.as_ref().map_or(0, |head| head.meta.size);
        let has = |right| session.own_revision(&key, right).is_some_and(|own| Some(own) == revision);
        let base = match (mode, unfinished, renamed) {
            (Mode::Replace | Mode::Unique, ..) => Base::Nothing,
            (_, Some(unfinished), _) if size == 0 => Base::Unfinished(Box::new(unfinished)),
            (_, _, Some(renamed)) => Base::Renamed(renamed),
            (Mode::Append, ..) if size == 0 => Base::Nothing,
            _ if !has(Right::Continue) => return Err(not_continuable(mode)),
            _ => Base::Stored(kept_bytes(mode, size)?),
        };
        // Filling an empty file destroys nothing, and an empty one must not keep the complete one out.
        let is_own = has(Right::Change) || size == 0;
        let is_protected = !is_own && !store.principal().may(Access::Change, key.as_bytes());
        let store = store.owning(&key, revision.filter(|_| is_own));
        Ok(Upload { user, store, key, mode, existing, base, is_protected, may_rename })
    }

    /// Returns the file's name, if that is not the one that was asked for.
    pub async fn run(
        self,
        session: &Session,
        data: TcpStream,
        control: &mut Control,
        unfinished: &mut Option<Unfinished>,
    ) -> Result<Option<String>, FtpError> {
        let mut incoming = Incoming::new(data);
        if let Some(existing) = self.existing.as_ref().filter(|_| self.is_protected) {
            return control.abortable(self.compare(session, existing, incoming)).await.map(|()| None);
        }
        let receiving = async {
            let received = self.receive(&mut incoming).await;
            if received.as_ref().is_err_and(|error| error.code != 426) {
                incoming.drain().await;
            }
            received
        };
        let (upload, shape) = control.abortable(receiving).await?;
        drop(incoming);
        if !shape.is_complete_picture() {
            sleep(Duration::from_millis(ABORT_GRACE_MS)).await;
        }
        control.check_not_aborted().await?;
        if let Err(error) = shape.check(control.is_client_here()) {
            if shape.is_truncated_picture() {
                let is_kept = self.existing_bytes() == 0
                    && upload.size() <= CONTINUED_MAX_BYTES
                    && control.is_client_here();
                let bytes = if is_kept { upload.finish(None).await.ok() } else { None };
                let until = Instant::now() + Duration::from_millis(OWN_FOR_MS);
                *unfinished =
                    Some(Unfinished { key: self.key, first_bytes: shape.first_bytes, bytes, until });
            }
            return Err(error);
        }
        let condition = self.condition(upload.size())?;
        let mut uploaded = upload.finish(None).await?;
        // Slow disks may have taken seconds. An ABOR after this point comes too late.
        control.check_not_aborted().await?;
        let written = now();
        let mut new_name = None;
        let mut piece = match &self.base {
            Base::Renamed(piece) if piece.is_new => Some(piece),
            _ => None,
        };
        match self.store.put(self.key.clone(), &mut uploaded, condition, Metadata::written(written)).await {
            Err(Error::ConditionFalse(_)) if self.may_rename && uploaded.size() > 0 => {
                let name = String::from_utf8_lossy(self.key.as_bytes());
                let added = self.store.add(&name, &mut uploaded, Metadata::written(written)).await?;
                // A camera checks the size under the name that it knows.
                session.note_own(&self.key, added.meta, written, Right::See);
                new_name = other_name(&self.key, added.key.as_bytes());
                let key = Key::new(added.key).map_err(|_| FtpError::bad_name())?;
                // A piece without bytes leaves the file as it was.
                let is_new = added.is_new || piece.take_if(|piece| piece.key == key).is_some();
                let renamed = Renamed { asked: self.key.clone(), key, meta: added.meta, is_new };
                session.own.lock().unwrap().renamed = new_name.is_some().then_some(renamed);
            }
            Err(Error::ConditionFalse(_)) if condition == Condition::Absent => {
                return Err(FtpError::new(550, "there is another file of this name by now"));
            }
            stored => session.note_own(&self.key, stored?, written, Right::Continue),
        }
        if let Some(Renamed { key, meta, .. }) = piece {
            // The file is stored. If this fails, only its beginning stays beside it.
            let store = self.store.clone().owning(key, Some(meta.modified));
            let _ = store.delete(key.clone(), Condition::Revision(meta.modified)).await;
        }
        unfinished.take_if(|last| last.key == self.key);
        Ok(new_name)
    }

    fn existing_bytes(&self) -> u64 {
        self.existing.as_ref().map_or(0, |head| head.meta.size)
    }

    /// The condition under which a file of this size is stored.
    fn condition(&self, size: u64) -> Result<Condition, FtpError> {
        let may_change = self.store.principal().may(Access::Change, self.key.as_bytes());
        if size == 0 && self.existing_bytes() > 0 {
            return Err(FtpError::new(
                550,
                "there is such a file already, and an empty one does not replace it",
            ));
        }
        if size == 0 && !may_change && is_picture(&String::from_utf8_lossy(self.key.as_bytes()), None) {
            return Err(FtpError::new(426, "the picture is empty; nothing was stored"));
        }
        let continued =
            if let Base::Renamed(piece) = &self.base { piece.meta.size } else { self.existing_bytes() };
        if self.mode != Mode::Replace && size < continued {
            return Err(FtpError::new(
                554,
                "the resumed upload ends before the file does; nothing was changed",
            ));
        }
        Ok(match &self.existing {
            _ if self.mode == Mode::Replace && may_change && size > 0 => Condition::Always,
            Some(head) => Condition::Revision(head.meta.modified),
            None => Condition::Absent,
        })
    }

    /// Takes in the base, and the data connection up to its orderly end.
    async fn receive(&self, incoming: &mut Incoming) -> Result<(store::Upload, Shape), FtpError> {
        let (mut upload, mut shape) = (self.store.upload(&self.key, None).await?, Shape::default());
        let mut next = incoming.chunk().await?;
        if let Some(mut base) = self.open_base(next.as_deref().unwrap_or_default()).await? {
            while let Some(chunk) = base.next().await.transpose()? {
                shape.note(&chunk);
                upload.write(chunk).await?;
            }
        }
        while let Some(chunk) = next {
            shape.note(&chunk);
            upload.write(chunk).await?;
            next = incoming.chunk().await?;
        }
        Ok((upload, shape))
    }

    /// `first`: how the new bytes begin.
    async fn open_base(&self, first: &[u8]) -> Result<Option<Download>, FtpError> {
        Ok(Some(match &self.base {
            Base::Nothing => return Ok(None),
            // If the file has changed since, the condition of the write fails.
            Base::Stored(length) => {
                let object = self.store.copy_source(&self.key, &self.key).await?;
                self.store.download(&object, 0, object.record.value.size().min(*length)).await?
            }
            Base::Renamed(Renamed { key, meta, .. }) => {
                let store = self.store.clone().owning(key, Some(meta.modified));
                let object = store.copy_source(key, key).await?;
                store.download(&object, 0, kept_bytes(self.mode, meta.size)?).await?
            }
            // A client that always uses APPE is starting over.
            Base::Unfinished(last) if self.mode == Mode::Append && first.starts_with(&last.first_bytes) => {
                return Ok(None);
            }
            Base::Unfinished(last) => {
                let bytes = last.bytes.as_ref().ok_or_else(|| not_continuable(self.mode))?;
                self.store.reread(bytes, kept_bytes(self.mode, bytes.size())?).await?
            }
        }))
    }

    async fn compare(
        &self,
        session: &Session,
        existing: &Head,
        mut incoming: Incoming,
    ) -> Result<(), FtpError> {
        let mut comparison = Comparison::with(existing);
        while let Some(chunk) = incoming.chunk().await? {
            comparison.update(&chunk);
            if comparison.is_longer() {
                incoming.drain().await;
                break;
            }
        }
        if !comparison.is_equal() {
            let why = "there is another file of this name, and the role add replaces none; give each file a new \
                       name, or use an access key with the role write";
            return Err(FtpError::new(550, why));
        }
        // The reply promises that the file is there, and the transfer may have taken minutes.
        let current = session.admit(&self.user).await?.existing(&self.key).await?;
        if current.map(|head| head.meta) != Some(existing.meta) {
            return Err(FtpError::changed());
        }
        let written = existing.about.as_ref().map(|about| about.written).unwrap_or_default();
        session.note_own(&self.key, existing.meta, written, Right::See);
        Ok(())
    }
}

/// How much of a file of this size stays when it is continued.
fn kept_bytes(mode: Mode, size: u64) -> Result<u64, FtpError> {
    let kept = if let Mode::Resume(offset) = mode { offset } else { size };
    if kept > size {
        return Err(FtpError::new(554, "the file is shorter than the offset of REST"));
    }
    if kept > CONTINUED_MAX_BYTES {
        return Err(FtpError::new(552, "the file is too large to be continued; send it in one transfer"));
    }
    Ok(kept)
}

fn not_continuable(mode: Mode) -> FtpError {
    let why = "only a file that this connection has just stored can be continued; send all of it with STOR";
    FtpError::new(if mode == Mode::Append { 550 } else { 554 }, why)
}
