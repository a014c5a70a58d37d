//! Reproducible pseudorandom bytes that stand in for a large file. They are the extended output of BLAKE3,
//! which is fast even when this crate is not optimized.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use client::{Client, Source};
use tokio::io::{AsyncRead, ReadBuf};

const BLOCK_BYTES: usize = 64 * 1024;

/// A finite stream of bytes that depend only on a seed.
#[derive(Clone, Debug)]
pub struct Noise {
    stream: blake3::OutputReader,
    remaining_bytes: u64,
}

impl Noise {
    pub fn new(seed: u64, bytes: u64) -> Noise {
        Noise {
            stream: blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof(),
            remaining_bytes: bytes,
        }
    }

    /// The BLAKE3 hash of all remaining bytes.
    pub fn hash(mut self) -> [u8; 32] {
        let mut hasher = blake3::Hasher::new();
        while let Some(chunk) = self.chunk(BLOCK_BYTES) {
            hasher.update(&chunk);
        }
        *hasher.finalize().as_bytes()
    }

    /// All remaining bytes, for a value that fits into memory.
    pub fn into_bytes(mut self) -> Bytes {
        let mut bytes = vec![0; self.remaining_bytes as usize];
        self.stream.fill(&mut bytes);
        bytes.into()
    }

    /// Stores all remaining bytes as the value of a key.
    pub async fn store(self, client: &Client, key: &str) {
        let source = Source::Pipe("noise".into(), Box::new(self));
        let written = client.put(key.as_bytes(), source, None, &mut |_, _| {}).await;
        written.unwrap_or_else(|error| panic!("{key}: {error}"));
    }

    /// The next bytes: at most `bytes_max` and at most 64 KiB; `None` at the end.
    pub fn chunk(&mut self, bytes_max: usize) -> Option<Bytes> {
        if self.remaining_bytes == 0 {
            return None;
        }
        let count = self.remaining_bytes.min(bytes_max.min(BLOCK_BYTES) as u64);
        let mut chunk = vec![0; count as usize];
        self.stream.fill(&mut chunk);
        self.remaining_bytes -= count;
        Some(chunk.into())
    }
}

impl AsyncRead for Noise {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(chunk) = self.chunk(buffer.remaining()) {
            buffer.put_slice(&chunk);
        }
        Poll::Ready(Ok(()))
    }
}
