//! Reads the bytes of an upload from its data connection. Only an orderly close counts as the end of the
//! file.

use std::{future::poll_fn, time::Duration};

use bytes::{Bytes, BytesMut};
use node::net::RateTimeout;
use tokio::{
    io::{self, AsyncRead, AsyncReadExt as _},
    net::TcpStream,
    time::timeout,
};

use crate::{completeness::SIGNATURE_BYTES, error::FtpError};

const CHUNK_BYTES: usize = 64 << 10;
/// How long a client may continue to send a rejected file. If its connection were closed at once, it might
/// never read the reply.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads an upload in chunks, and gives up on a client that is silent or too slow.
pub struct UploadReader<S = TcpStream> {
    socket: S,
    buffer: BytesMut,
    rate_timeout: RateTimeout,
    received_bytes: u64,
}

impl<S: AsyncRead + Unpin> UploadReader<S> {
    pub fn new(socket: S) -> UploadReader<S> {
        let rate_timeout = RateTimeout::for_request();
        UploadReader { socket, buffer: BytesMut::new(), rate_timeout, received_bytes: 0 }
    }

    /// Returns the next chunk, or `None` at the end of the file. The first chunk has at least
    /// [`SIGNATURE_BYTES`], unless the file is shorter.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, FtpError> {
        loop {
            self.buffer.reserve(CHUNK_BYTES);
            let read = tokio::select! {
                biased;
                read = self.socket.read_buf(&mut self.buffer) => read.map_err(|_| FtpError::broken())?,
                () = poll_fn(|cx| self.rate_timeout.poll_expired(cx)) => return Err(FtpError::broken()),
            };
            self.rate_timeout.record_bytes(read);
            self.received_bytes += read as u64;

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

#[cfg(test)]
mod tests {
    use tokio::{
        io::AsyncWriteExt as _,
        time::{Instant, sleep},
    };

    use super::*;

    /// Returns after how many seconds an upload is given up that sends 10 MB at once, and then `bytes` every
    /// `every_s` seconds; `None` if it ends in order after an hour.
    async fn given_up_after(bytes: usize, every_s: u64) -> Option<u64> {
        let (mut client, socket) = io::duplex(CHUNK_BYTES);
        tokio::spawn(async move {
            client.write_all(&vec![7; 10_000_000]).await?;
            for _ in 0..3_600 / every_s {
                sleep(Duration::from_secs(every_s)).await;
                client.write_all(&vec![7; bytes]).await?;
            }
            io::Result::Ok(())
        });

        let start = Instant::now();
        let mut reader = UploadReader::new(socket);
        loop {
            match reader.chunk().await {
                Ok(Some(_)) => {}
                Ok(None) => return None,
                Err(_) => return Some(start.elapsed().as_secs()),
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_trickles_is_given_up_and_a_slow_one_is_not() {
        assert_eq!(given_up_after(1, 59).await, Some(60), "a fast start buys no time");
        assert_eq!(given_up_after(1_024, 1).await, None);
        assert_eq!(given_up_after(59 << 10, 59).await, None);
    }
}
