//! Tests reading the time at which a picture was taken.

use crate::painter::Picture;
use rules::media_container::BOXES_MAX;
use thumbnails::exif::{BEGINNING_BYTES, TABLE_MAX_BYTES, is_supported, may_be_anywhere, taken};
use time::macros::datetime;

const ORIGINAL: u16 = 0x9003;
const DIGITIZED: u16 = 0x9004;
const TEXT: &str = "2025:07:13 10:15:42";

/// Builds TIFF data whose EXIF directory has these tags and times. `is_little` selects little-endian numbers.
fn tiff(times: &[(u16, &str)], is_little: bool) -> Vec<u8> {
    let short = |value: u16| if is_little { value.to_le_bytes() } else { value.to_be_bytes() };
    let long =
        |value: usize| if is_little { (value as u32).to_le_bytes() } else { (value as u32).to_be_bytes() };
    let entry =
        |tag, kind, count, value| [&short(tag)[..], &short(kind), &long(count), &long(value)].concat();

    // The header, and a first directory that only points to the EXIF directory at offset 26.
    let order: &[u8] = if is_little { b"II*\0" } else { b"MM\0*" };
    let mut data = [order, &long(8), &short(1), &entry(0x8769, 4, 1, 26), &long(0)].concat();

    // The EXIF directory, followed by its texts of 20 bytes each.
    data.extend(short(times.len() as u16));
    for (position, (tag, _)) in times.iter().enumerate() {
        data.extend(entry(*tag, 2, 20, 32 + 12 * times.len() + 20 * position));
    }
    data.extend(long(0));
    data.extend(times.iter().flat_map(|(_, text)| text.bytes().chain([0])));
    data
}

/// Builds a HEIF box: its length, type and body.
fn boxed(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 8).to_be_bytes()[..], kind, body].concat()
}

/// Where a HEIF file has its items, relative to its tables.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Items {
    After,
    Before,
    Inside,
}

/// Builds a HEIF file whose table `iloc` has this version. The EXIF data follows the tiles, which have 1,000
/// bytes each. It has no label, so only the tables lead to it.
fn heif(exif: &[u8], tiles: usize, version: u8, place: Items) -> Vec<u8> {
    let number = |value: usize, bytes: usize| (value as u64).to_be_bytes()[8 - bytes..].to_vec();
    let id_bytes = if version == 2 { 4 } else { 2 };
    let items = [&vec![0; tiles * 1_000][..], b"\0\0\0\x02..", exif].concat();

    let meta = |base: usize, idat: &[u8]| {
        let mut iinf = [vec![version / 2, 0, 0, 0], number(tiles + 1, id_bytes)].concat();
        let mut iloc =
            [vec![version, 0, 0, 0, 0x84, 0x40 + version * 4], number(tiles + 1, id_bytes)].concat();
        for tile in 0..=tiles {
            let (kind, length) = if tile < tiles { (b"hvc1", 1_000) } else { (b"Exif", exif.len() + 6) };
            let id = number(tile + 1, id_bytes);
            iinf.extend(boxed(
                b"infe",
                &[&[2 + version / 2, 0, 0, 0], &id[..], &[0, 0], kind, &[0]].concat(),
            ));
            let method = number((place == Items::Inside).into(), if version == 0 { 0 } else { 2 });
            iloc.extend([id, method, number(0, 2), number(base, 4), number(1, 2)].concat());
            iloc.extend(
                [number(0, usize::from(version) * 4), number(tile * 1_000, 8), number(length, 4)].concat(),
            );
        }
        boxed(
            b"meta",
            &[vec![0; 4], boxed(b"iloc", &iloc), boxed(b"iinf", &iinf), boxed(b"idat", idat)].concat(),
        )
    };

    let start = boxed(b"ftyp", b"heic");
    let base = start.len() + 8;
    match place {
        Items::After => [start, meta(base + meta(0, b"").len(), b""), boxed(b"mdat", &items)].concat(),
        Items::Before => [start, boxed(b"mdat", &items), meta(base, b"")].concat(),
        Items::Inside => [start, meta(0, &items)].concat(),
    }
}

/// Builds a WebP file in which the EXIF data follows `chunks` other chunks of an odd size.
fn webp(exif: &[u8], chunks: usize) -> Vec<u8> {
    let chunk = [&b"ANMF"[..], &1_999_u32.to_le_bytes(), &[0; 2_000]].concat();
    [b"RIFF....WEBP", &chunk.repeat(chunks)[..], b"EXIF", &(exif.len() as u32).to_le_bytes(), exif].concat()
}

/// Builds a CR3 file from the result of [`tiff`]. Canon's box follows `others` boxes of the same type.
fn cr3(exif: &[u8], others: usize) -> Vec<u8> {
    // The header takes the offset from the first directory's entry, and so points at the EXIF directory.
    let times = [&exif[..4], &exif[18..22], &exif[8..]].concat();
    let uuid = 0x85c0b687_820f_11e0_8111_f4ce462b6a48_u128.to_be_bytes();
    let canon = [&uuid[..], &boxed(b"CMT1", &tiff(&[], true)), &boxed(b"CMT2", &times)].concat();
    let movie = [boxed(b"uuid", &[7; 20]).repeat(others), boxed(b"uuid", &canon)].concat();
    [boxed(b"ftyp", b"crx \0\0\0\x01crx isom"), boxed(b"moov", &movie)].concat()
}

/// Builds a RAF file with this JPEG at `offset`.
fn raf(preview: &[u8], offset: usize) -> Vec<u8> {
    let mut file = b"FUJIFILMCCD-RAW 0201".to_vec();
    file.resize(84, 0);
    file.extend([offset, preview.len()].into_iter().flat_map(|number| (number as u32).to_be_bytes()));
    file.resize(offset, 0);
    [&file, preview].concat()
}

/// Wraps the EXIF data in each supported container.
fn files(exif: Vec<u8>) -> [Vec<u8>; 10] {
    let without_tables = [b"\0\0\0\x18ftypheic....infeExif\0\0....\0\0\0\x06Exif\0\0", &exif[..]].concat();
    let picture = Picture { exif: exif.clone(), ..Picture::of_size(16, 16) };
    [
        picture.jpeg(),
        picture.png(),
        without_tables,
        heif(&exif, 1, 0, Items::After),
        heif(&exif, 1, 2, Items::Inside),
        webp(&exif, 1),
        cr3(&exif, 1),
        raf(&picture.jpeg(), 148),
        // An RW2 file whose own directory is out of reach.
        [b"IIU\0\0\0\x10\0", &picture.jpeg()[..]].concat(),
        exif,
    ]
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
fn olympus_and_panasonic_have_their_own_tiff_headers() {
    for header in [b"IIRO", b"IIRS", b"MMOR", b"IIU\0"] {
        let file = [header, &tiff(&[(ORIGINAL, TEXT)], header.starts_with(b"II"))[4..]].concat();
        assert_eq!(taken(&file), Some(datetime!(2025-07-13 10:15:42)), "{header:?}");
    }
    assert!(!is_supported(b"III. Chapter"));
}

#[test]
fn directories_of_a_tiff_file_may_lie_anywhere() {
    let numbers = |numbers: &[u32]| Vec::from_iter(numbers.iter().flat_map(|number| number.to_le_bytes()));
    // Builds a directory in which `others` entries precede the one with this tag, type and value.
    let directory = |others: usize, tag: u16, kind: u32, value: u32| {
        let entry = numbers(&[u32::from(tag) | kind << 16, 1, value]);
        [&(others as u16 + 1).to_le_bytes()[..], &vec![0; 12 * others], &entry].concat()
    };
    // The text at offset 8 is followed by the pixels, and then by these directories.
    let end = 8 + TEXT.len() as u32 + 200_000;
    let file = |directories: &[u8]| {
        [b"II*\0", &numbers(&[end])[..], TEXT.as_bytes(), &vec![0; 200_000], directories].concat()
    };

    let nested = file(&[directory(0, 0x8769, 4, end + 14), directory(0, ORIGINAL, 2, 8)].concat());
    assert!(may_be_anywhere(&nested[..12]));
    assert_eq!(taken(&nested), Some(datetime!(2025-07-13 10:15:42)));

    let in_first = |others| taken(&file(&directory(others, ORIGINAL, 2, 8)));
    assert!(in_first(BEGINNING_BYTES / 12 - 1).is_some() && in_first(BEGINNING_BYTES / 12).is_none());
}

#[test]
fn headers_of_cr3_and_raf_files_are_followed() {
    let exif = tiff(&[(ORIGINAL, TEXT)], true);
    assert!(taken(&cr3(&exif, BOXES_MAX - 1)).is_some() && taken(&cr3(&exif, BOXES_MAX)).is_none());

    let far = raf(&Picture { exif, ..Picture::of_size(16, 16) }.jpeg(), BEGINNING_BYTES);
    assert!(may_be_anywhere(&far[..12]) && taken(&far).is_some());
}

#[test]
fn tables_of_a_heif_file_lead_beyond_the_beginning() {
    let exif = tiff(&[(ORIGINAL, TEXT)], false);
    for place in [Items::After, Items::Before, Items::Inside] {
        for version in u8::from(place == Items::Inside)..=2 {
            let file = heif(&exif, 441, version, place);
            assert_eq!(taken(&file), Some(datetime!(2025-07-13 10:15:42)), "{place:?} {version}");
        }
    }

    // Each item takes 22 bytes of `iloc`.
    let after = |tiles| taken(&heif(&exif, tiles, 0, Items::After));
    assert!(after(TABLE_MAX_BYTES / 22 - 1).is_some() && after(TABLE_MAX_BYTES / 22).is_none());
}

#[test]
fn chunks_of_a_webp_file_are_passed() {
    let exif = tiff(&[(ORIGINAL, TEXT)], true);
    for exif in [[b"Exif\0\0", &exif[..]].concat(), exif] {
        assert!(taken(&webp(&exif, BOXES_MAX - 1)).is_some() && taken(&webp(&exif, BOXES_MAX)).is_none());
    }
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

    // A segment may extend beyond the bytes that are read.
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
                changed[at..file.len().min(at + 8)].fill(byte);
                taken(&changed);
            }
        }
    }
}
