//! Uploads.

use std::{sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use node::{
    objects::{self, Intake},
    services::requests::blocking,
};
use node_http::Access;
use replica::{
    About, Condition, Key, Operation,
    state::{self, Outcome},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _},
    sync::mpsc,
    time::{Instant, timeout},
};
use unftp_core::storage::ErrorKind;

use super::{login::Guest, own::OwnFile, paths::Spot, refusal::Refusal, session::Session, shape::Shape};

const PIECE_BYTES: usize = 64 << 10;
/// How long the node waits for the next bytes.
const SILENCE_MAX_MS: u64 = 60_000;
/// In a second, on average of the time in which the node waits.
const RATE_MIN_BYTES: u64 = 1 << 10;
/// How long a client whose file is refused may go on sending. If its connection were closed at once, it might
/// never read the answer.
const PARTING_TIMEOUT_MS: u64 = 5_000;

/// A part of a file on its way from the thread of its connection to the node.
pub enum Piece {
    Bytes(Bytes),
    /// Without this, the file is not whole.
    End {
        is_client_here: bool,
    },
}

/// Passes a file on until its end. Whoever receives the pieces may have enough of them earlier.
pub async fn pass_on(session: &Session, input: &mut (impl AsyncRead + Unpin), pieces: mpsc::Sender<Piece>) {
    let (mut buffer, mut waited, mut received) = (BytesMut::new(), Duration::ZERO, 0);
    loop {
        buffer.reserve(PIECE_BYTES);
        let asked = Instant::now();
        let read = timeout(Duration::from_millis(SILENCE_MAX_MS), input.read_buf(&mut buffer)).await;
        waited += asked.elapsed();
        let piece = match read {
            Ok(Ok(0)) => Piece::End { is_client_here: session.is_client_here() },
            Ok(Ok(bytes)) if !is_too_slow(received + bytes as u64, waited) => {
                received += bytes as u64;
                Piece::Bytes(buffer.split().freeze())
            }
            _ => return,
        };
        let is_last = matches!(piece, Piece::End { .. });
        if pieces.send(piece).await.is_err() || is_last {
            return;
        }
    }
}

fn is_too_slow(received: u64, waited: Duration) -> bool {
    waited > Duration::from_millis(SILENCE_MAX_MS) && received < waited.as_secs() * RATE_MIN_BYTES
}

/// Reads what the client of a refused file still sends.
pub async fn ignore(input: &mut (impl AsyncRead + Unpin)) {
    let ignored = async {
        let mut ignored = vec![0; PIECE_BYTES];
        while input.read(&mut ignored).await.is_ok_and(|bytes| bytes > 0) {}
    };
    let _ = timeout(Duration::from_millis(PARTING_TIMEOUT_MS), ignored).await;
}

/// Stores a file once it is whole, and returns its size.
pub async fn store(
    session: Arc<Session>,
    guest: Guest,
    spot: Spot,
    mut pieces: mpsc::Receiver<Piece>,
) -> Result<u64, Refusal> {
    session.admit(&guest).await?;
    let key = spot.file().ok_or_else(Refusal::bad_name)?;
    let condition = condition(&session, &guest, &key).await?;
    let limit = node::retention::Limit::of(&session.door.node, key.as_bytes(), None).await?;
    let (mut intake, mut shape) = (Intake::new(&session.door.node, limit), Shape::default());
    let is_client_here = loop {
        match pieces.recv().await {
            Some(Piece::Bytes(bytes)) => {
                shape.note(&bytes);
                intake.write(bytes).await?;
            }
            Some(Piece::End { is_client_here }) => break is_client_here,
            None => {
                let why = "the file broke off, or came too slowly; nothing was stored";
                return Err(Refusal::new(ErrorKind::ConnectionClosed, why));
            }
        }
    };
    let condition = shape.judge(condition, is_client_here)?;
    let received = intake.finish().await?;
    let about = About { etag: received.etag(), ..About::written(objects::now()) };
    let (written, size) = (about.written, received.size);
    let operation =
        Operation::Store { key: key.clone(), value: received.value, condition, about, in_bucket: true };
    match objects::write(&session.door.node, operation, received.blob).await? {
        Outcome::Done(Some(meta)) => {
            let own = OwnFile { key: key.as_bytes().to_vec(), revision: meta.modified, size, written };
            session.own.lock().unwrap().note(own, Instant::now());
            Ok(size)
        }
        Outcome::ConditionFalse(_) if condition == Condition::Absent => Err(in_the_way()),
        other => Err(other.into()),
    }
}

/// The condition under which the client may write a file of this name. Asked for before any bytes are taken
/// in.
async fn condition(session: &Session, guest: &Guest, key: &Key) -> Result<Condition, Refusal> {
    if !guest.visitor.may(Access::Add, key.as_bytes()) {
        return Err(Refusal::forbidden());
    }
    let own = session.own.lock().unwrap().find(key.as_bytes(), Instant::now()).map(|own| own.revision);
    let condition = match own {
        _ if guest.visitor.may(Access::Change, key.as_bytes()) => Condition::Always,
        Some(revision) => Condition::Revision(revision),
        None => Condition::Absent,
    };
    let (state, wanted) = (session.door.node.state.get(), key.clone());
    let (is_bucket, is_there) = blocking(move || {
        Ok((state::has_bucket(&*state, wanted.as_bytes())?, state::get(&*state, &wanted)?.is_some()))
    })
    .await?;
    match condition {
        _ if !is_bucket => Err(Outcome::Object(state::ObjectOutcome::NoBucket).into()),
        Condition::Absent if is_there => Err(in_the_way()),
        _ => Ok(condition),
    }
}

fn in_the_way() -> Refusal {
    let why = "there is such a file already; neither an access key that only adds files (role add) nor an \
               empty file replaces it";
    Refusal::new(ErrorKind::PermissionDenied, why)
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
