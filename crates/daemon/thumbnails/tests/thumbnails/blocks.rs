//! Tests that `coverage` distinguishes a JPEG that lacks only its end marker from one that lacks pixels.

use thumbnails::{Coverage, coverage, encode};

fn has_all_blocks(file: &[u8]) -> bool {
    coverage(file) == Coverage::Complete
}

/// Returns a JPEG of deterministic noise.
fn noise(width: usize, height: usize) -> Vec<u8> {
    let pixel = |at: usize| [at * at, at * 97, at * at / 7].map(|level| level as u8);
    encode(width, &(0..width * height).map(pixel).collect::<Vec<_>>())
}

/// Returns complete JPEGs of several kinds and sizes, without their end markers.
fn pictures() -> Vec<Vec<u8>> {
    let samples: [&[u8]; 3] = [
        include_bytes!("samples/grey.jpg"),
        include_bytes!("samples/inks.jpg"),
        include_bytes!("samples/restarts.jpg"),
    ];
    let mut files = Vec::from(samples.map(<[u8]>::to_vec));
    for (width, height) in [(1, 1), (16, 16), (17, 33), (50, 9)] {
        files.push(noise(width, height));
        files.push(encode(width, &vec![[128; 3]; width * height]));
    }

    files.iter().map(|file| file.strip_suffix(b"\xff\xd9").unwrap().to_vec()).collect()
}

#[test]
fn every_truncation_is_found() {
    for (number, file) in pictures().iter().enumerate() {
        for length in 0..=file.len() {
            assert_eq!(
                coverage(&file[..length]),
                if length == file.len() { Coverage::Complete } else { Coverage::Incomplete },
                "{length} bytes of picture {number}"
            );
        }
    }
}

#[test]
fn padding_is_ignored() {
    for (number, file) in pictures().iter().enumerate() {
        for fill in [0, 0xFF] {
            assert!(has_all_blocks(&[file, &[fill; 4_096][..]].concat()), "picture {number}");
        }
    }
}

/// A few zeros are valid data, so they can stand in for the very last blocks.
#[test]
fn padding_does_not_replace_missing_rows() {
    let file = noise(64, 64);
    for length in 0..file.len() * 9 / 10 {
        assert!(!has_all_blocks(&[&file[..length], &[0; 4_096]].concat()), "{length} bytes");
    }
}

/// With optimized tables, a flat area is coded as zeros.
#[test]
fn a_picture_may_end_in_many_zeros() {
    let mut encoder = mozjpeg::Compress::new(mozjpeg::ColorSpace::JCS_RGB);
    encoder.set_fastest_defaults();
    encoder.set_optimize_coding(true);
    encoder.set_size(64, 64);
    let mut encoder = encoder.start_compress(Vec::new()).unwrap();
    encoder.write_scanlines(&[128; 64 * 64 * 3]).unwrap();
    let file = encoder.finish().unwrap();
    let file = file.strip_suffix(b"\xff\xd9").unwrap();

    assert!(file.ends_with(&[0; 16]));
    assert!(has_all_blocks(file));
    assert!(!has_all_blocks(&file[..file.len() - 1]));
}

#[test]
fn a_progressive_picture_is_never_known_to_be_whole() {
    let file = include_bytes!("samples/progressive.jpg");
    assert!((0..=file.len()).all(|length| !has_all_blocks(&file[..length])));
    assert_eq!(coverage(&file[..file.len() - 2]), Coverage::Unknown);
    assert_eq!(coverage(&file[..20]), Coverage::Incomplete);
}

#[test]
fn any_byte_may_be_damaged() {
    let file = include_bytes!("samples/restarts.jpg");
    let mut rejected = 0;
    for position in 0..file.len() {
        for byte in 0..=u8::MAX {
            let mut damaged = *file;
            damaged[position] = byte;
            rejected += usize::from(!has_all_blocks(&damaged));
        }
    }
    assert!(rejected > 0);
}
