//! The name of a picture's file in the spool. It holds every part of the picture's key except the folder.

use std::fmt;

use super::super::timestamp::{CaptureTime, Uptime};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpoolFileName {
    /// The picture's position within a directory, which no clock affects.
    pub sequence: u64,
    pub captured_at: CaptureTime,
    /// Distinguishes the keys of pictures with the same time, from 1.
    pub number: usize,
    pub checksum: u64,
    pub extension: String,
}

/// Writes `SEQUENCE_TIME_NUMBER_CHECKSUM.jpg`. A provisional time adds `_BOOT_UPTIME` before the extension.
impl fmt::Display for SpoolFileName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SpoolFileName { sequence, captured_at, number, checksum, extension } = self;
        let uptime = captured_at.provisional.map(|uptime| format!("_{}_{}", uptime.boot_id, uptime.ms));
        write!(
            out,
            "{sequence:010}_{}_{number}_{checksum}{}.{extension}",
            captured_at.ms,
            uptime.unwrap_or_default()
        )
    }
}

impl SpoolFileName {
    /// Parses a file name. Returns `None` unless it is exactly as `Display` writes it, so that foreign files
    /// are left alone.
    pub fn parse(text: &str) -> Option<SpoolFileName> {
        let (stem, extension) = text.split_once('.')?;
        let fields: Vec<u64> = stem.split('_').map(|field| field.parse().ok()).collect::<Option<_>>()?;
        let (&[sequence, ms, number, checksum], rest) = fields.split_first_chunk::<4>()?;
        let provisional = rest.first_chunk::<2>().map(|&[boot_id, ms]| Uptime { boot_id, ms });
        let captured_at = CaptureTime { ms, provisional };
        let number = number.try_into().ok()?;
        let name = SpoolFileName { sequence, captured_at, number, checksum, extension: extension.into() };
        (name.to_string() == text).then_some(name)
    }
}

/// Returns a picture's checksum, which detects a card that has lost data despite a sync.
pub fn checksum(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*blake3::hash(bytes).as_bytes().first_chunk().expect("a hash has 32 bytes"))
}
