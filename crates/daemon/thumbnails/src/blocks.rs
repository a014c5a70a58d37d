//! Checks whether a JPEG has all its pixels, with or without an end marker. Accepts any bytes, and takes
//! linear time.
//!
//! Decoders fill in missing pixels, and need a sandbox. This module only counts the Huffman-coded blocks of
//! 8x8 samples (ITU T.81, annex F). It supports the files that cameras write: sequential, with one scan, and
//! with their Huffman tables included.

use std::collections::HashMap;

use crate::segments::{self, SCAN};

// The markers of the segments that describe the scan.
const BASELINE_FRAME: u8 = 0xC0;
const EXTENDED_FRAME: u8 = 0xC1;
const HUFFMAN_TABLES: u8 = 0xC4;
const RESTART_INTERVAL: u8 = 0xDD;

/// The high half of the id of a table for AC coefficients.
const AC_CLASS: u8 = 0x10;
const BLOCK_SIDE_PIXELS: usize = 8;
/// How many trailing zero bytes may count as data. Zeros are valid codes, so padding would complete any
/// picture. The limit does not apply if the picture ends with the very last bit of the data.
const FINAL_ZEROS_MAX_BYTES: usize = 4;

/// Whether a JPEG contains every block that its header declares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    Complete,
    /// Blocks or headers are missing.
    Incomplete,
    /// The blocks of this kind of JPEG cannot be counted, as in a progressive one, or they cannot be told from
    /// the bytes that follow them.
    Unknown,
}

/// Counts the blocks of a JPEG.
pub fn coverage(file: &[u8]) -> Coverage {
    // A decoder can show nothing without a frame header, and a scan after it.
    let mut from_frame = segments::of(file).skip_while(|segment| !is_frame(segment.marker));
    if !from_frame.any(|segment| segment.marker == SCAN && !segment.coded.is_empty()) {
        return Coverage::Incomplete;
    }
    count_first_scan(file).unwrap_or(Coverage::Unknown)
}

/// Returns whether this marker begins a frame header of any kind (ITU T.81, table B.1).
fn is_frame(marker: u8) -> bool {
    matches!(marker, 0xC0..=0xC3 | 0xC5..=0xC7 | 0xC9..=0xCB | 0xCD..=0xCF)
}

/// Reads the headers, and counts the blocks of the first scan. Returns `None` for an unsupported JPEG.
fn count_first_scan(file: &[u8]) -> Option<Coverage> {
    let mut frame = None;
    let mut tables = HashMap::new();
    let mut restart_interval = 0;

    for segment in segments::of(file) {
        match segment.marker {
            BASELINE_FRAME | EXTENDED_FRAME => frame = Some(segment.body),
            HUFFMAN_TABLES => read_tables(segment.body, &mut tables)?,
            RESTART_INTERVAL => restart_interval = u16::from_be_bytes(*segment.body.first_chunk()?).into(),
            SCAN => {
                let layout = ScanLayout::new(frame?, segment.body, &tables)?;
                return Some(layout.coverage(segment.coded, restart_interval));
            }
            _ => {}
        }
    }
    None
}

#[derive(Clone, Copy)]
struct HuffmanTable<'a> {
    /// How many codes have each length from 1 to 16 bits.
    counts: &'a [u8; 16],
    /// The symbols, in the order of their codes.
    symbols: &'a [u8],
}

/// Adds the Huffman tables of one segment to `tables`, by id. Returns `None` if the segment is truncated.
fn read_tables<'a>(mut body: &'a [u8], tables: &mut HashMap<u8, HuffmanTable<'a>>) -> Option<()> {
    while let Some((id, rest)) = body.split_first() {
        let (counts, rest) = rest.split_first_chunk()?;
        let (symbols, rest) = rest.split_at_checked(counts.iter().copied().map(usize::from).sum())?;
        tables.insert(*id, HuffmanTable { counts, symbols });
        body = rest;
    }
    Some(())
}

/// The structure of a scan: a sequence of minimum coded units (MCUs), which all have the same blocks.
struct ScanLayout<'a> {
    units: usize,
    /// The DC and the AC table of each block of a unit.
    blocks: Vec<(HuffmanTable<'a>, HuffmanTable<'a>)>,
}

impl<'a> ScanLayout<'a> {
    /// Derives the layout from the frame and scan headers. Returns `None` if they are malformed, a table is
    /// missing, or the scan does not cover all components.
    fn new(frame: &[u8], scan: &[u8], tables: &HashMap<u8, HuffmanTable<'a>>) -> Option<ScanLayout<'a>> {
        let (&[_, height_high, height_low, width_high, width_low, count], components) =
            frame.split_first_chunk()?;
        if !(1..=4).contains(&count) || scan.first() != Some(&count) {
            return None;
        }

        let mut blocks = Vec::new();
        let (mut unit_columns, mut unit_rows) = (1, 1);
        for component in 0..usize::from(count) {
            // A single component is not interleaved, whatever its sampling factors are.
            let sampling = if count == 1 { 0x11 } else { usize::from(*components.get(3 * component + 1)?) };
            let columns = sampling >> 4;
            let rows = sampling & 0xF;
            let selectors = scan.get(2 * component + 2)?;
            let dc = *tables.get(&(selectors >> 4))?;
            let ac = *tables.get(&(AC_CLASS | (selectors & 0xF)))?;
            blocks.extend(std::iter::repeat_n((dc, ac), columns * rows));
            unit_columns = unit_columns.max(columns);
            unit_rows = unit_rows.max(rows);
        }

        let width = usize::from(u16::from_be_bytes([width_high, width_low]));
        let height = usize::from(u16::from_be_bytes([height_high, height_low]));
        let units =
            width.div_ceil(BLOCK_SIDE_PIXELS * unit_columns) * height.div_ceil(BLOCK_SIDE_PIXELS * unit_rows);
        (units > 0 && !blocks.is_empty()).then_some(ScanLayout { units, blocks })
    }

    /// Skips all units, and returns the reader behind them; `None` if the data ends early or is invalid.
    /// `restart_interval` is the number of units between two restart markers, or 0 if there are none.
    fn skip_scan<'b>(&self, coded: &'b [u8], restart_interval: usize) -> Option<BitReader<'b>> {
        let mut bits = BitReader { rest: coded, byte: 0, unread_bits: 0 };
        for unit in 0..self.units {
            if unit > 0 && unit.is_multiple_of(restart_interval) {
                bits.skip_restart_marker()?;
            }
            for (dc, ac) in &self.blocks {
                bits.skip_block(*dc, *ac)?;
            }
        }
        Some(bits)
    }

    /// Returns whether `coded` has all units, and nothing but padding after them.
    fn coverage(&self, coded: &[u8], restart_interval: usize) -> Coverage {
        let Some(bits) = self.skip_scan(coded, restart_interval) else { return Coverage::Incomplete };

        let zeros = coded.iter().rev().take_while(|byte| **byte == 0).count();
        // If more than padding is left, the count may be wrong, as when the camera's buffer held the rest of
        // another picture.
        let Some(zeros_read) = zeros.checked_sub(bits.rest.len()) else { return Coverage::Unknown };
        let ends_exactly = bits.rest.is_empty() && bits.unread_bits == 0;
        if ends_exactly || zeros_read <= FINAL_ZEROS_MAX_BYTES {
            Coverage::Complete
        } else {
            Coverage::Unknown
        }
    }
}

/// Reads entropy-coded data. Each method returns `None` if the data ends or is invalid.
struct BitReader<'a> {
    rest: &'a [u8],
    byte: u8,
    /// How many low bits of `byte` have not been read yet.
    unread_bits: u8,
}

impl BitReader<'_> {
    fn bit(&mut self) -> Option<usize> {
        if self.unread_bits == 0 {
            (self.byte, self.rest) = match self.rest {
                // A data byte 0xFF is followed by a stuffed zero. Any other 0xFF begins a marker.
                [0xFF, 0, rest @ ..] => (0xFF, rest),
                [] | [0xFF, ..] => return None,
                [byte, rest @ ..] => (*byte, rest),
            };
            self.unread_bits = 8;
        }

        self.unread_bits -= 1;
        Some(usize::from((self.byte >> self.unread_bits) & 1))
    }

    fn skip(&mut self, bits: u8) -> Option<()> {
        (0..bits).try_for_each(|_| self.bit().map(drop))
    }

    /// Decodes one Huffman code.
    fn symbol(&mut self, table: HuffmanTable<'_>) -> Option<u8> {
        // Codes of one length are consecutive numbers, so `rank` counts from the first of them.
        let mut rank = 0;
        let mut shorter_codes = 0;
        for count in table.counts.iter().copied().map(usize::from) {
            rank = 2 * rank + self.bit()?;
            if rank < count {
                return table.symbols.get(shorter_codes + rank).copied();
            }
            rank -= count;
            shorter_codes += count;
        }
        None
    }

    /// Skips one block: its DC coefficient, and its run-length coded AC coefficients.
    fn skip_block(&mut self, dc: HuffmanTable<'_>, ac: HuffmanTable<'_>) -> Option<()> {
        const END_OF_BLOCK: u8 = 0;

        let size = self.symbol(dc)?;
        self.skip(size)?;

        let mut coefficients = 1;
        while coefficients < BLOCK_SIDE_PIXELS.pow(2) {
            let symbol = self.symbol(ac)?;
            if symbol == END_OF_BLOCK {
                break;
            }
            let zeros = symbol >> 4;
            let size = symbol & 0xF;
            self.skip(size)?;
            coefficients += usize::from(zeros) + 1;
        }
        Some(())
    }

    /// Skips the rest of the current byte and a restart marker. [`segments`] has checked the marker's number.
    fn skip_restart_marker(&mut self) -> Option<()> {
        let fill = self.rest.iter().take_while(|byte| **byte == 0xFF).count();
        let (marker, rest) = self.rest[fill..].split_first()?;
        self.rest = rest;
        self.unread_bits = 0;
        (fill > 0 && *marker != 0).then_some(())
    }
}
