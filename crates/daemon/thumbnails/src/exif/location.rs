//! Locates the EXIF data of HEIF, WebP, CR3 and RAF files. It may be anywhere, and a bounded number of reads
//! finds it.
//!
//! A HEIF file consists of nested *boxes*. Its tiles and its EXIF data are *items*, which two tables
//! describe: the box `iinf` has the type of each item, and `iloc` its byte ranges, or *extents*.

use std::ops::Range;

use rules::media_container::{BOXES_MAX, Fields, Read, WHOLE_FILE, beginning, boxes, find, reader, skip};

/// How much is read of each table of a HEIF file's items. That is enough for about 3,000 tiles.
pub const TABLE_MAX_BYTES: usize = 64 << 10;

// HEIF's construction methods: an item's offset counts from the start of the file, or of the box `idat`.
const IN_FILE: u64 = 0;
const IN_IDAT: u64 = 1;

/// Identifies the box `uuid` that holds a CR3 file's metadata.
const CANON_UUID: [u8; 16] = 0x85c0b687_820f_11e0_8111_f4ce462b6a48_u128.to_be_bytes();
/// Where the header of a RAF file has the offset and the length of its preview.
const RAF_PREVIEW_FIELDS_AT: u64 = 84;

/// Returns the byte range of the TIFF data whose first directory has a CR3 file's times.
pub(super) fn in_cr3(read: Read<'_>) -> Option<Range<u64>> {
    let (_, canon) =
        boxes(read, find(read, WHOLE_FILE, b"moov")?).take(BOXES_MAX).find(|(kind, contents)| {
            kind == b"uuid" && beginning(read, contents.clone(), CANON_UUID.len()) == CANON_UUID
        })?;
    find(read, skip(canon, CANON_UUID.len() as u64), b"CMT2")
}

/// Returns the byte range of a RAF file's preview, which is a JPEG with the picture's EXIF data.
pub(super) fn preview_in_raf(read: Read<'_>) -> Option<Range<u64>> {
    let header = read(RAF_PREVIEW_FIELDS_AT, 8);
    let mut fields = Fields(&header);
    let offset = fields.number(4)?;
    Some(offset..offset + fields.number(4)?)
}

/// Returns the byte range of the body of a WebP file's EXIF chunk, if that is among the first `BOXES_MAX`.
pub(super) fn in_webp(read: Read<'_>) -> Option<Range<u64>> {
    let mut at = b"RIFFsizeWEBP".len() as u64;
    for _ in 0..BOXES_MAX {
        let header = read(at, 8);
        let (kind, size) = header.split_at_checked(4)?;
        let end = at + 8 + u64::from(u32::from_le_bytes(size.try_into().ok()?));
        if kind == b"EXIF" {
            return Some(at + 8..end);
        }
        at = end.next_multiple_of(2);
    }
    None
}

/// Returns the byte range of a HEIF file's EXIF data, from its TIFF header on.
pub(super) fn in_heif(read: Read<'_>) -> Option<Range<u64>> {
    // The box begins with a version.
    let meta = skip(find(read, WHOLE_FILE, b"meta")?, 4);
    let table = |kind| Some(beginning(read, find(read, meta.clone(), kind)?, TABLE_MAX_BYTES));
    let extent = first_extent(&table(b"iloc")?, exif_item(&table(b"iinf")?)?)?;

    let mut item = match extent.method {
        IN_FILE => skip(WHOLE_FILE, extent.offset),
        IN_IDAT => skip(find(read, meta, b"idat")?, extent.offset),
        _ => return None,
    };
    if extent.length > 0 {
        item.end = item.start.checked_add(extent.length)?;
    }

    // The item begins with the number of bytes to skip before the TIFF header.
    let before_tiff = Fields(&read(item.start, 4)).number(4)?;
    Some(skip(item, 4 + before_tiff))
}

/// Returns the id of the item that holds the EXIF data.
fn exif_item(iinf: &[u8]) -> Option<u64> {
    let count_bytes = if Fields(iinf).version()? == 0 { 2 } else { 4 };
    boxes(&reader(iinf), 4 + count_bytes..iinf.len() as u64).find_map(|(_, entry)| {
        let mut fields = Fields(iinf.get(entry.start as usize..entry.end as usize)?);
        let id_bytes = if fields.version()? < 3 { 2 } else { 4 };
        let id = fields.number(id_bytes)?;
        let _protection = fields.take(2)?;
        (fields.take(4)? == b"Exif").then_some(id)
    })
}

struct Extent {
    /// The origin of `offset`. Only `IN_FILE` and `IN_IDAT` are supported.
    method: u64,
    offset: u64,
    /// The length in bytes; 0 means up to the end of the file, or of `idat`.
    length: u64,
}

/// Returns the first extent of the item with the id `wanted`.
fn first_extent(iloc: &[u8], wanted: u64) -> Option<Extent> {
    // The table's header determines the widths of the fields in its entries.
    let mut fields = Fields(iloc);
    let version = fields.version()?;
    let sizes = fields.number(2)? as usize;
    let [offset_bytes, length_bytes, base_bytes] = [12, 8, 4].map(|shift| sizes >> shift & 0xF);
    let index_bytes = if version == 0 { 0 } else { sizes & 0xF };
    let id_bytes = if version < 2 { 2 } else { 4 };

    for _ in 0..fields.number(id_bytes)? {
        let id = fields.number(id_bytes)?;
        let method = if version == 0 { IN_FILE } else { fields.number(2)? & 0xF };
        let _data_reference = fields.take(2)?;
        let base = fields.number(base_bytes)?;
        let count = fields.number(2)? as usize;
        let mut extents = Fields(fields.take(count * (index_bytes + offset_bytes + length_bytes))?);
        if id == wanted {
            let _index = extents.take(index_bytes)?;
            let offset = base.checked_add(extents.number(offset_bytes)?)?;
            return Some(Extent { method, offset, length: extents.number(length_bytes)? });
        }
    }
    None
}
