//! Uploads. A file is stored when its data connection has ended in order, unless the client has aborted it or
//! its `shape` shows that it is incomplete.

use std::time::Duration;

use api_http::Access;
use bytes::BytesMut;
use node::{
    clock,
    objects::{self, Intake},
    requests::blocking,
    retention::Limit,
};
use replica::{
    About, Condition, Key, Operation,
    state::{self, Outcome},
};
use tokio::{
    io::{self, AsyncReadExt as _},
    net::TcpStream,
    time::{Instant, sleep, timeout},
};

use crate::{
    control::Control, login::Guest, own::OwnFile, paths::Spot, refusal::Refusal, session::Session,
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
    key: Key,
    /// What the access key may replace.
    allowed: Condition,
    /// What the command may replace, if the access key may replace anything.
    meant: Condition,
}

impl Upload {
    pub async fn prepare(
        session: &Session,
        guest: &Guest,
        spot: &Spot,
        mode: Mode,
    ) -> Result<Upload, Refusal> {
        session.admit(guest).await?;
        let key = spot.file().ok_or_else(Refusal::bad_name)?;
        if !guest.visitor.may(Access::Add, key.as_bytes()) {
            return Err(Refusal::forbidden());
        }
        let own = session.own.lock().unwrap().find(key.as_bytes(), Instant::now()).map(|own| own.revision);
        let allowed = match own {
            _ if guest.visitor.may(Access::Change, key.as_bytes()) => Condition::Always,
            Some(revision) => Condition::Revision(revision),
            None => Condition::Absent,
        };
        let (state, wanted) = (session.door.node.state(), key.clone());
        let (is_bucket, existing) = blocking(move || {
            Ok((state::has_bucket(&*state, wanted.as_bytes())?, state::head(&*state, wanted.as_bytes())?))
        })
        .await?;
        let meant = match (mode, existing) {
            _ if !is_bucket => return Err(Outcome::Object(state::ObjectOutcome::NoBucket).into()),
            (_, Some(_)) if allowed == Condition::Absent => return Err(in_the_way()),
            (Mode::Replace, _) => Condition::Always,
            (Mode::Append, Some(head)) if head.meta.size > 0 => return Err(Refusal::not_resumable()),
            (Mode::Append, Some(head)) => Condition::Revision(head.meta.modified),
            (Mode::Append | Mode::Unique, _) => Condition::Absent,
        };
        Ok(Upload { key, allowed, meant })
    }

    pub async fn store(
        self,
        session: &Session,
        data: TcpStream,
        control: &mut Control,
    ) -> Result<(), Refusal> {
        let Upload { key, allowed, meant } = self;
        let node = &session.door.node;
        let mut intake = Intake::new(node, Limit::of(node, key.as_bytes(), None).await?);
        let shape = control.abortable(receive(data, &mut intake)).await?;
        if !shape.is_whole_picture() {
            sleep(Duration::from_millis(ABORT_GRACE_MS)).await;
        }
        control.check_not_aborted()?;
        let condition = match shape.judge(allowed, control.is_client_here())? {
            Condition::Always => meant,
            narrower => narrower,
        };
        let received = intake.finish().await?;
        // Slow disks may have taken seconds. An ABOR after this point comes too late.
        control.check_not_aborted()?;
        let about = About { etag: received.etag(), ..About::written(clock::now()) };
        let (written, size) = (about.written, received.size);
        let operation =
            Operation::Store { key: key.clone(), value: received.value, condition, about, in_bucket: true };
        match objects::write(node, operation, received.blob).await? {
            Outcome::Done(Some(meta)) => {
                let own = OwnFile { key: key.as_bytes().to_vec(), revision: meta.modified, size, written };
                session.own.lock().unwrap().note(own, Instant::now());
                Ok(())
            }
            Outcome::ConditionFalse(_) if condition == Condition::Absent => Err(in_the_way()),
            other => Err(other.into()),
        }
    }
}

/// Takes in the data connection up to its orderly end.
async fn receive(mut data: TcpStream, intake: &mut Intake) -> Result<Shape, Refusal> {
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
            _ => return Err(Refusal::broken()),
        }
        if let Err(status) = intake.write(buffer.split().freeze()).await {
            let mut sink = io::sink();
            let _ = timeout(Duration::from_millis(PARTING_TIMEOUT_MS), io::copy(&mut data, &mut sink)).await;
            return Err(status.into());
        }
    }
}

fn is_too_slow(received: u64, waited: Duration) -> bool {
    waited > Duration::from_millis(SILENCE_MAX_MS) && received < waited.as_secs() * RATE_MIN_BYTES
}

fn in_the_way() -> Refusal {
    let why = "there is such a file already; neither an access key that only adds files (role add) nor an \
               empty file replaces it";
    Refusal::new(550, why)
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
