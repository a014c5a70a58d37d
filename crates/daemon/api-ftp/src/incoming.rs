//! Reads the bytes of an upload from its data connection. Only an orderly close counts as the end of the
//! file.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::{
    io::{self, AsyncReadExt as _},
    net::TcpStream,
    time::{Instant, timeout},
};

use crate::{completeness::SIGNATURE_BYTES, error::FtpError};

const CHUNK_BYTES: usize = 64 << 10;
/// How long the node waits for the next bytes.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The lowest average rate of an upload. Only the time spent waiting for the client counts.
const RATE_MIN_BYTES_PER_S: u64 = 1 << 10;
/// How long a client may continue to send a rejected file. If its connection were closed at once, it might
/// never read the reply.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads an upload in chunks, and gives up on a client that is silent or too slow.
pub struct UploadReader {
    socket: TcpStream,
    buffer: BytesMut,
    /// The total time spent waiting for the client's bytes.
    wait_time: Duration,
    received_bytes: u64,
}

impl UploadReader {
    pub fn new(socket: TcpStream) -> UploadReader {
        UploadReader { socket, buffer: BytesMut::new(), wait_time: Duration::ZERO, received_bytes: 0 }
    }

    /// Returns the next chunk, or `None` at the end of the file. The first chunk has at least
    /// [`SIGNATURE_BYTES`], unless the file is shorter.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, FtpError> {
        loop {
            self.buffer.reserve(CHUNK_BYTES);
            let started_at = Instant::now();
            let reading = self.socket.read_buf(&mut self.buffer);
            let read = timeout(SILENCE_MAX, reading).await;
            let Ok(Ok(read)) = read else { return Err(FtpError::broken()) };

            self.wait_time += started_at.elapsed();
            self.received_bytes += read as u64;
            if read > 0 && is_too_slow(self.received_bytes, self.wait_time) {
                return Err(FtpError::broken());
            }

            if read == 0 || self.received_bytes >= SIGNATURE_BYTES as u64 {
                return Ok(Some(self.buffer.split().freeze()).filter(|chunk| !chunk.is_empty()));
            }
        }
    }

    /// Discards the rest of a rejected file, for at most `DRAIN_TIMEOUT`.
    pub async fn drain(&mut self) {
        let mut sink = io::sink();
        let _ = timeout(DRAIN_TIMEOUT, io::copy(&mut self.socket, &mut sink)).await;
    }
}

/// Returns whether an upload is below the minimum rate, after a grace period of `SILENCE_MAX`.
fn is_too_slow(received_bytes: u64, wait_time: Duration) -> bool {
    wait_time > SILENCE_MAX && received_bytes < wait_time.as_secs() * RATE_MIN_BYTES_PER_S
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_that_trickles_is_given_up_and_a_slow_one_is_not() {
        let slow = |received_bytes, seconds| is_too_slow(received_bytes, Duration::from_secs(seconds));
        assert!(!slow(0, 59) && !slow(100 << 10, 99));
        assert!(slow(60, 3_600) && slow(61 << 10, 62));
    }
}
