//! Uploads. A file is stored when its data connection has ended in order, unless the client has aborted it or
//! its `shape` shows that it is incomplete.

use std::time::Duration;

use bytes::BytesMut;
use store::{About, Access, Condition, Error, Handle, Key, now};
use tokio::{
    io::{self, AsyncReadExt as _},
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use crate::{
    control::Control,
    error::FtpError,
    paths::Path,
    session::{Session, User},
    shape::Shape,
};

const CHUNK_BYTES: usize = 64 << 10;
/// How long the node waits for the next bytes.
const SILENCE_MAX_MS: u64 = 60_000;
/// In a second, on average of the time in which the node waits.
const RATE_MIN_BYTES: u64 = 1 << 10;
/// How long a client whose file is refused may go on sending. If its connection were closed at once, it might
/// never read the answer.
const PARTING_TIMEOUT_MS: u64 = 5_000;
/// A client that gives up closes the data connection and sends ABOR, or is killed and closes both. The end of
/// the data can arrive first, so a file that does not show its own end waits this long for the rest.
const ABORT_GRACE_MS: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// STOR.
    Replace,
    /// APPE, which can only create a file or fill an empty one.
    Append,
    /// STOU: under a name that the node has chosen.
    Unique,
}

/// An upload that is allowed, before any bytes are taken in.
pub struct Upload {
    store: Handle,
    key: Key,
    /// What the access key may replace.
    allowed: Condition,
    /// What the command may replace, if the access key may replace anything.
    meant: Condition,
}

impl Upload {
    pub async fn prepare(
        session: &Session,
        user: &User,
        target: &Path,
        mode: Mode,
    ) -> Result<Upload, FtpError> {
        let store = session.admit(user).await?;
        let key = target.file().ok_or_else(FtpError::bad_name)?;
        let own = session.own_revision(&key);
        let allowed = match own {
            _ if store.principal().may(Access::Change, key.as_bytes()) => Condition::Always,
            Some(revision) => Condition::Revision(revision),
            None => Condition::Absent,
        };
        let meant = match (mode, store.existing(&key).await?) {
            (_, Some(_)) if allowed == Condition::Absent => return Err(in_the_way()),
            (Mode::Replace, _) => Condition::Always,
            (Mode::Append, Some(head)) if head.meta.size > 0 => return Err(FtpError::not_resumable()),
            (Mode::Append, Some(head)) => Condition::Revision(head.meta.modified),
            (Mode::Append | Mode::Unique, _) => Condition::Absent,
        };
        Ok(Upload { store: store.owning(&key, own), key, allowed, meant })
    }

    pub async fn store(
        self,
        session: &Session,
        data: TcpStream,
        control: &mut Control,
    ) -> Result<(), FtpError> {
        let Upload { store, key, allowed, meant } = self;
        let mut upload = store.upload(&key, None).await?;
        let shape = control.abortable(receive(data, &mut upload)).await?;
        if !shape.is_complete_picture() {
            sleep(Duration::from_millis(ABORT_GRACE_MS)).await;
        }
        control.check_not_aborted()?;
        let condition = match shape.judge(allowed, control.is_client_here())? {
            Condition::Always => meant,
            narrower => narrower,
        };
        let mut uploaded = upload.finish(None).await?;
        // Slow disks may have taken seconds. An ABOR after this point comes too late.
        control.check_not_aborted()?;
        let written = now();
        match store.put(key.clone(), &mut uploaded, condition, About::written(written)).await {
            Err(Error::ConditionFalse(_)) if condition == Condition::Absent => return Err(in_the_way()),
            stored => session.note_own(&key, stored?, written),
        }
        Ok(())
    }
}

/// Takes in the data connection up to its orderly end.
async fn receive(mut data: TcpStream, upload: &mut store::Upload) -> Result<Shape, FtpError> {
    let (mut shape, mut buffer) = (Shape::default(), BytesMut::new());
    let (mut waited, mut received) = (Duration::ZERO, 0);
    loop {
        buffer.reserve(CHUNK_BYTES);
        let asked = Instant::now();
        let read = timeout(Duration::from_millis(SILENCE_MAX_MS), data.read_buf(&mut buffer)).await;
        waited += asked.elapsed();
        received += buffer.len() as u64;
        match read {
            Ok(Ok(0)) => return Ok(shape),
            Ok(Ok(_)) if !is_too_slow(received, waited) => shape.note(&buffer),
            _ => return Err(FtpError::broken()),
        }
        if let Err(error) = upload.write(buffer.split().freeze()).await {
            let mut sink = io::sink();
            let _ = timeout(Duration::from_millis(PARTING_TIMEOUT_MS), io::copy(&mut data, &mut sink)).await;
            return Err(error.into());
        }
    }
}

fn is_too_slow(received: u64, waited: Duration) -> bool {
    waited > Duration::from_millis(SILENCE_MAX_MS) && received < waited.as_secs() * RATE_MIN_BYTES
}

fn in_the_way() -> FtpError {
    let why = "there is such a file already; neither an access key that only adds files (role add) nor an \
               empty file replaces it";
    FtpError::new(550, why)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_trickles_is_given_up_and_a_slow_one_is_not() {
        let slow = |received, seconds| is_too_slow(received, Duration::from_secs(seconds));
        assert!(!slow(0, 59) && !slow(100 << 10, 99));
        assert!(slow(60, 3_600) && slow(61 << 10, 62));
    }
}
