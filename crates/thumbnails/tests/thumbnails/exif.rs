//! The time at which a picture was taken.

use crate::painter::Picture;
use thumbnails::exif::{BEGINNING_BYTES, is_supported, taken};
use time::macros::datetime;

const ORIGINAL: u16 = 0x9003;
const DIGITIZED: u16 = 0x9004;
const TEXT: &str = "2025:07:13 10:15:42";

/// TIFF data whose EXIF directory has these times.
fn tiff(times: &[(u16, &str)], is_little: bool) -> Vec<u8> {
    let short = |value: u16| if is_little { value.to_le_bytes() } else { value.to_be_bytes() };
    let long =
        |value: usize| if is_little { (value as u32).to_le_bytes() } else { (value as u32).to_be_bytes() };
    let entry =
        |tag, kind, count, value| [&short(tag)[..], &short(kind), &long(count), &long(value)].concat();
    let order: &[u8] = if is_little { b"II*\0" } else { b"MM\0*" };
    let mut data = [order, &long(8), &short(1), &entry(0x8769, 4, 1, 26), &long(0)].concat();
    data.extend(short(times.len() as u16));
    for (position, (tag, _)) in times.iter().enumerate() {
        data.extend(entry(*tag, 2, 20, 32 + 12 * times.len() + 20 * position));
    }
    data.extend(long(0));
    data.extend(times.iter().flat_map(|(_, text)| text.bytes().chain([0])));
    data
}

fn files(exif: Vec<u8>) -> [Vec<u8>; 4] {
    let heif = [b"\0\0\0\x18ftypheic....infeExif\0\0....\0\0\0\x06Exif\0\0", &exif[..]].concat();
    let picture = Picture { exif: exif.clone(), ..Picture::of_size(16, 16) };
    [picture.jpeg(), picture.png(), heif, exif]
}

#[test]
fn time_is_found_in_each_format() {
    for is_little in [true, false] {
        for file in files(tiff(&[(ORIGINAL, TEXT), (DIGITIZED, "2026:01:01 00:00:00")], is_little)) {
            assert!(is_supported(&file[..12]));
            assert_eq!(taken(&file), Some(datetime!(2025-07-13 10:15:42)), "{:?}", &file[..12]);
        }
    }
    assert_eq!(taken(&Picture::of_size(16, 16).jpeg()), None);
    assert!(!is_supported(b"\0\0\0\x20ftypisom"));
}

#[test]
fn invalid_times_are_skipped() {
    for wrong in ["0000:00:00 00:00:00", "    :  :     :  :  ", "2025:02:30 10:15:42", "2025:07:13 24:15:42"]
    {
        assert_eq!(taken(&tiff(&[(ORIGINAL, wrong)], true)), None, "{wrong}");
        let both = tiff(&[(ORIGINAL, wrong), (DIGITIZED, TEXT)], true);
        assert_eq!(taken(&both), Some(datetime!(2025-07-13 10:15:42)), "{wrong}");
    }
}

#[test]
fn only_the_beginning_is_read() {
    let exif = tiff(&[(ORIGINAL, TEXT)], true);
    let after = |padding| taken(&[b"\x89PNG", &vec![0; padding][..], b"eXIf", &exif].concat());
    assert!(after(BEGINNING_BYTES - 200).is_some() && after(BEGINNING_BYTES).is_none());

    // A segment may go on beyond it.
    let long = [exif.clone(), vec![0; 65_400]].concat();
    assert!(taken(&Picture { exif: long, ..Picture::of_size(16, 16) }.jpeg()[..1_000]).is_some());
}

/// This parser runs in the node's own process.
#[test]
fn damaged_data_does_not_panic() {
    for file in files(tiff(&[(ORIGINAL, TEXT)], false)) {
        for at in 0..file.len() {
            taken(&file[..at]);
            for byte in [0, 1, 2, 0x7F, 0xDA, 0xFF] {
                let mut changed = file.clone();
                changed[at] = byte;
                taken(&changed);
            }
        }
    }
}
