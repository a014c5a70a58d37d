//! Tests which colour profiles thumbnails keep, by reading them with an independent decoder.

use image_webp::WebPEncoder;
use jpeg_decoder::{Decoder, PixelFormat};
use thumbnails::{Size, thumbnail};

use crate::painter::Picture;

const GREY: &[u8] = include_bytes!("samples/grey.jpg");
const INKS: &[u8] = include_bytes!("samples/inks.jpg");

/// Builds a fake ICC profile, in which only the length and the colour space are meaningful.
fn profile(colour_space: &[u8; 4], length: usize) -> Vec<u8> {
    let mut bytes: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
    bytes[..4].copy_from_slice(&(length as u32).to_be_bytes());
    bytes[16..20].copy_from_slice(colour_space);
    bytes
}

/// Embeds a profile in a JPEG, with its segments in reverse order.
fn with_profile(jpeg: &[u8], profile: &[u8]) -> Vec<u8> {
    let mut file = jpeg.to_vec();
    let pieces = profile.chunks(60_000);
    let count = pieces.len() as u8;
    for (piece, number) in pieces.zip(1..) {
        let length = (piece.len() as u16 + 16).to_be_bytes();
        file.splice(2..2, [&[0xFF, 0xE2], &length[..], b"ICC_PROFILE\0", &[number, count], piece].concat());
    }
    file
}

/// Makes a thumbnail, and returns its pixel format and its profile.
fn format_and_profile(file: &[u8], size: Size) -> (PixelFormat, Option<Vec<u8>>) {
    let small = thumbnail(file, size).unwrap();
    let mut decoder = Decoder::new(&small[..]);
    decoder.decode().unwrap();
    (decoder.info().unwrap().pixel_format, decoder.icc_profile())
}

#[test]
fn every_format_and_size_keeps_an_rgb_profile() {
    let profile = profile(b"RGB ", 536);

    let mut png = Vec::new();
    let mut info = png::Info::with_size(1, 1);
    info.color_type = png::ColorType::Rgb;
    info.icc_profile = Some(profile.clone().into());
    let mut writer = png::Encoder::with_info(&mut png, info).unwrap().write_header().unwrap();
    writer.write_image_data(&[200, 0, 0]).unwrap();
    writer.finish().unwrap();

    let mut webp = Vec::new();
    let mut encoder = WebPEncoder::new(&mut webp);
    encoder.set_icc_profile(profile.clone());
    encoder.encode(&[200, 0, 0], 1, 1, image_webp::ColorType::Rgb8).unwrap();

    for file in [with_profile(&Picture::of_size(800, 600).jpeg(), &profile), png, webp] {
        for size in Size::ALL {
            assert_eq!(format_and_profile(&file, size), (PixelFormat::RGB24, Some(profile.clone())));
        }
    }
}

#[test]
fn a_grey_profile_comes_with_one_channel() {
    let profile = profile(b"GRAY", 400);
    assert_eq!(
        format_and_profile(&with_profile(GREY, &profile), Size::Tile),
        (PixelFormat::L8, Some(profile))
    );
}

#[test]
fn a_profile_that_does_not_fit_the_pixels_changes_nothing() {
    let colours = Picture::of_size(64, 48).jpeg();
    for (name, file, profile) in [
        ("CMYK", INKS, profile(b"CMYK", 400)),
        ("RGB for inks", INKS, profile(b"RGB ", 400)),
        ("CMYK for colours", &colours[..], profile(b"CMYK", 400)),
        ("grey for colours", &colours[..], profile(b"GRAY", 400)),
        ("cut short", &colours[..], profile(b"RGB ", 400)[..399].to_vec()),
        ("no header", &colours[..], vec![0, 0, 0, 4]),
    ] {
        assert!(
            thumbnail(&with_profile(file, &profile), Size::Tile) == thumbnail(file, Size::Tile),
            "{name}"
        );
    }
}

#[test]
fn a_profile_may_take_half_of_the_file() {
    let jpeg = Picture::of_size(64, 48).jpeg();
    for size in Size::ALL {
        let largest = profile(b"RGB ", size.max_bytes() / 2);
        let too_large = profile(b"RGB ", largest.len() + 1);
        assert!(format_and_profile(&with_profile(&jpeg, &largest), size).1 == Some(largest));
        assert!(format_and_profile(&with_profile(&jpeg, &too_large), size).1.is_none());
    }
}
