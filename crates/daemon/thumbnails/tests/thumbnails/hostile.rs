//! Broken and malicious pictures.

use crate::painter::{Picture, are_alike, decode, thumbnail};
use thumbnails::{Error, FILE_MAX_BYTES, orientation};

/// Returns a small file in each format whose header claims 20,000x20,000 pixels.
fn declared_huge() -> [(&'static str, Vec<u8>); 4] {
    const SIDE: u16 = 20_000;
    let [(_, mut jpeg), (_, mut png), (_, mut webp), (_, mut gif)] = Picture::of_size(16, 16).files();

    let frame = jpeg.windows(2).position(|marker| marker == [0xFF, 0xC0]).unwrap();
    jpeg[frame + 5..frame + 7].copy_from_slice(&SIDE.to_be_bytes());
    jpeg[frame + 7..frame + 9].copy_from_slice(&SIDE.to_be_bytes());

    png[16..20].copy_from_slice(&u32::from(SIDE).to_be_bytes());
    png[20..24].copy_from_slice(&u32::from(SIDE).to_be_bytes());
    let sum = crc32fast::hash(&png[12..29]);
    png[29..33].copy_from_slice(&sum.to_be_bytes());

    // The extended header of WebP: flags, then width and height less one in three bytes each.
    let side = u32::from(SIDE - 1).to_le_bytes();
    let header = [b"VP8X", &10_u32.to_le_bytes()[..], &[0; 4], &side[..3], &side[..3]].concat();
    webp.splice(12..12, header);
    let size = webp.len() as u32 - 8;
    webp[4..8].copy_from_slice(&size.to_le_bytes());

    gif[6..8].copy_from_slice(&SIDE.to_le_bytes());
    gif[8..10].copy_from_slice(&SIDE.to_le_bytes());

    [("JPEG", jpeg), ("PNG", png), ("WebP", webp), ("GIF", gif)]
}

#[test]
fn pictures_that_say_they_are_huge_are_refused_by_their_headers() {
    for (name, file) in declared_huge() {
        assert_eq!(thumbnail(&file), Err(Error::TooLarge), "{name}");
    }
}

#[test]
fn jpegs_with_several_scans_have_a_lower_limit() {
    let mut file = include_bytes!("samples/progressive.jpg").to_vec();
    let frame = file.windows(2).position(|marker| marker == [0xFF, 0xC2]).unwrap();

    // With the usual subsampling of the colours, and without.
    for (factors, width) in [(0x22, 8_000_u16), (0x11, 4_000)] {
        file[frame + 11] = factors;
        for (height, is_too_large) in [(4_000_u16, false), (4_001, true)] {
            file[frame + 5..frame + 9]
                .copy_from_slice([height.to_be_bytes(), width.to_be_bytes()].as_flattened());
            assert_eq!(thumbnail(&file) == Err(Error::TooLarge), is_too_large, "{width} x {height}");
        }
    }
}

#[test]
fn files_that_are_too_large_are_not_looked_at() {
    let mut file = Picture::of_size(16, 16).jpeg();
    file.resize(FILE_MAX_BYTES, 0);
    assert!(thumbnail(&file).is_ok());
    file.push(0);
    assert_eq!(thumbnail(&file), Err(Error::TooLarge));
}

#[test]
fn a_picture_cut_short_anywhere_is_shown_or_damaged() {
    for (name, file) in Picture::of_size(64, 48).files() {
        for length in 12..file.len() {
            match thumbnail(&file[..length]) {
                Ok(jpeg) => assert_eq!(decode(&jpeg).width, 64),
                Err(error) => assert_eq!(error, Error::Damaged, "{name} cut after {length} bytes"),
            }
        }
    }
}

#[test]
fn what_is_there_of_a_picture_is_shown() {
    let picture = Picture::of_size(1600, 1200);
    for (name, file) in [("JPEG", picture.jpeg()), ("PNG", picture.png()), ("GIF", picture.gif(1))] {
        let seen =
            decode(&thumbnail(&file[..file.len() * 3 / 4]).unwrap_or_else(|error| panic!("{name}: {error}")));
        assert!(are_alike(&seen.corners()[..2], &picture.corners[..2]), "{name}: {:?}", seen.corners());
    }
}

#[test]
fn changed_and_random_bytes_do_no_harm() {
    let mut noise = fastrand::Rng::with_seed(1);
    for (name, file) in Picture::of_size(64, 48).files() {
        let mut errors = 0;
        for _ in 0..1_000 {
            let mut changed = file.clone();
            for _ in 0..=noise.usize(..8) {
                let position = noise.usize(12..changed.len());
                changed[position] = noise.u8(..);
            }
            errors += u32::from(thumbnail(&changed).is_err());

            let mut random = file[..12].to_vec();
            random.extend((0..500).map(|_| noise.u8(..)));
            errors += u32::from(thumbnail(&random).is_err());
        }
        assert!(errors >= 1_000, "{name}: random bytes are no picture, but only {errors} errors");
    }
}

#[test]
fn exif_data_that_makes_no_sense_turns_nothing() {
    let mut noise = fastrand::Rng::with_seed(1);
    let upright = orientation::of(b"");
    assert_eq!(orientation::of(b"II*\0\xFF\xFF\xFF\xFF"), upright, "a directory past the end");
    assert_eq!(orientation::of(b"II*\0\x08\0\0\0\xFF\xFF"), upright, "more entries than there are");
    assert_eq!(
        orientation::of(b"II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x09\0\0\0"),
        upright,
        "a ninth way"
    );
    assert_ne!(orientation::of(b"II*\0\x08\0\0\0\x01\0\x12\x01\x03\0\x01\0\0\0\x06\0\0\0"), upright);

    for _ in 0..100_000 {
        let mut data = b"MM\0*\0\0\0".to_vec();
        data.extend((0..noise.usize(..64)).map(|_| noise.u8(..20)));
        orientation::of(&data);
    }
}
