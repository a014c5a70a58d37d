//! Pictures as cameras and programs write them.

use crate::painter::{BLUE, GREEN, Picture, RED, Rgb, WHITE, are_alike, decode, thumbnail};
use image_webp::EncoderParams;
use thumbnails::{Error, Size, encode, is_picture};

/// The colour that shows through transparent parts.
const BACKGROUND: Rgb = [144, 144, 144];

/// Asserts that the file is recognized, and that its thumbnail has these dimensions and colours.
fn assert_shows(name: &str, file: &[u8], (width, height): (usize, usize), corners: [Rgb; 4]) {
    assert!(is_picture(&file[..12]), "{name} is known by its beginning");
    let seen = decode(&thumbnail(file).unwrap_or_else(|error| panic!("{name}: {error}")));
    assert_eq!((seen.width, seen.height), (width, height), "{name}");
    assert!(are_alike(&seen.corners(), &corners), "{name}: {:?}", seen.corners());
}

#[test]
fn all_formats_give_the_same_thumbnail() {
    let picture = Picture::of_size(1000, 600);
    for (name, file) in picture.files() {
        assert_shows(name, &file, (320, 192), picture.corners);
    }
}

#[test]
fn every_way_to_write_a_format_is_read() {
    let picture = Picture::of_size(2000, 1000);
    let files = [
        ("interlaced PNG", picture.interlaced_png()),
        ("interlaced GIF", picture.interlaced_gif()),
        ("lossy WebP", picture.webp_with(lossy())),
        ("animated GIF", picture.gif(2)),
    ];
    for (name, file) in files {
        assert_shows(name, &file, (320, 160), picture.corners);
    }
}

/// These are the same four colours, written by libjpeg.
#[test]
fn jpegs_of_other_programs_are_read() {
    let colours = [RED, GREEN, BLUE, WHITE];
    for (name, file, corners) in [
        ("progressive", &include_bytes!("samples/progressive.jpg")[..], colours),
        ("with restarts", include_bytes!("samples/restarts.jpg"), colours),
        ("grey", include_bytes!("samples/grey.jpg"), [81, 118, 49, 230].map(|grey| [grey; 3])),
        ("CMYK", include_bytes!("samples/inks.jpg"), colours),
    ] {
        assert_shows(name, file, (64, 32), corners);
    }
}

#[test]
fn mjpeg_frames_need_no_huffman_tables() {
    let picture = Picture::of_size(640, 480);
    let mut frame = picture.jpeg();
    let find = |marker: u8| frame.windows(2).position(|pair| pair == [0xFF, marker]).unwrap();
    // The tables lie directly before the scan.
    let tables = find(0xC4)..find(0xDA);
    frame.drain(tables);
    assert_eq!(thumbnail(&frame).unwrap(), thumbnail(&picture.jpeg()).unwrap());
}

#[test]
fn trailers_of_jpegs_are_ignored() {
    let baseline = Picture::of_size(64, 48).jpeg();
    let other = Picture::of_size(16, 16).jpeg();
    for file in
        [&baseline[..], include_bytes!("samples/progressive.jpg"), include_bytes!("samples/restarts.jpg")]
    {
        let expected = thumbnail(file).unwrap();
        let markers =
            (0..=255).map(|marker| vec![0, 0xFF, marker, 0, 9, 7, 7, 7, 7, 7, 7, 7, 0xFF, marker, 1]);
        for trailer in markers.chain([other.clone(), b"\xFF\xFF\0".to_vec()]) {
            for kept in [file.len(), file.len() - 2] {
                let found = thumbnail(&[&file[..kept], &trailer].concat());
                assert!(
                    found.as_ref() == Ok(&expected),
                    "{:?} after {kept} bytes: {trailer:x?}",
                    found.err()
                );
            }
        }
    }
}

fn lossy() -> EncoderParams {
    let mut params = EncoderParams::default();
    params.use_lossy = true;
    params.lossy_quality = 90;
    params
}

#[test]
fn jpegs_of_all_sizes_are_decoded_at_the_scale_that_fits() {
    for (width, height) in
        [(319, 200), (321, 200), (640, 480), (1279, 960), (1920, 1080), (2561, 1440), (5000, 300)]
    {
        let picture = Picture::of_size(width, height);
        let longer = usize::from(width.max(height));
        let seen = decode(&thumbnail(&picture.jpeg()).unwrap());

        assert_eq!(seen.width, longer.min(Size::Tile.side() as usize), "{width}x{height}");
        assert!(
            (seen.height * longer).abs_diff(seen.width * usize::from(height)) <= longer,
            "{width}x{height} has its shape: {}x{}",
            seen.width,
            seen.height
        );
        assert!(are_alike(&seen.corners(), &picture.corners), "{width}x{height}: {:?}", seen.corners());
    }
}

/// Builds TIFF data that holds the orientation after another tag, as cameras write it.
fn exif(orientation: u8, is_little: bool) -> Vec<u8> {
    let short = |value: u16| if is_little { value.to_le_bytes() } else { value.to_be_bytes() };
    let long = |value: u32| if is_little { value.to_le_bytes() } else { value.to_be_bytes() };

    let mut data = if is_little { b"II*\0".to_vec() } else { b"MM\0*".to_vec() };
    data.extend(long(8));
    data.extend(short(2));
    for (tag, value) in [(0x0100, 77), (0x0112, orientation.into())] {
        data.extend([short(tag), short(3)].concat());
        data.extend(long(1));
        data.extend([short(value), short(0)].concat());
    }
    data.extend(long(0));
    data
}

#[test]
fn pictures_stand_upright_however_the_camera_was_held() {
    // EXIF says where the first row and the first column of the stored picture belong. From this follows what
    // its corners must be, so that red is at the top left in the end.
    let stored = [
        [RED, GREEN, BLUE, WHITE],
        [GREEN, RED, WHITE, BLUE],
        [WHITE, BLUE, GREEN, RED],
        [BLUE, WHITE, RED, GREEN],
        [RED, BLUE, GREEN, WHITE],
        [GREEN, WHITE, RED, BLUE],
        [WHITE, GREEN, BLUE, RED],
        [BLUE, RED, WHITE, GREEN],
    ];

    for (orientation, corners) in (1..).zip(stored) {
        let (width, height) = if orientation < 5 { (800, 400) } else { (400, 800) };
        for is_little in [true, false] {
            let exif = exif(orientation, is_little);
            let picture = Picture { corners, exif, ..Picture::of_size(width, height) };
            for (name, file) in picture.files().into_iter().take(3) {
                let name = format!("{name} of orientation {orientation}");
                assert_shows(&name, &file, (320, 160), [RED, GREEN, BLUE, WHITE]);
            }
        }
    }
}

/// Interlaced pictures arrive in parts. A pixel at a wrong position would show in a picture that is not made
/// smaller.
#[test]
fn interlaced_pictures_are_put_together_exactly() {
    for (width, height) in [(1, 1), (3, 2), (5, 9), (64, 48)] {
        let picture = Picture::of_size(width, height);
        assert!(thumbnail(&picture.interlaced_png()) == thumbnail(&picture.png()), "PNG of {width}x{height}");
        assert!(
            thumbnail(&picture.interlaced_gif()) == thumbnail(&picture.gif(1)),
            "GIF of {width}x{height}"
        );
    }
}

#[test]
fn transparent_parts_are_grey() {
    let pixels: Vec<u8> = (0..100 * 100)
        .flat_map(|position| [200, 30, 30, if position % 100 < 50 { 255 } else { 0 }])
        .collect();

    let mut png = Vec::new();
    let mut encoder = png::Encoder::new(&mut png, 100, 100);
    encoder.set_color(png::ColorType::Rgba);
    let mut writer = encoder.write_header().unwrap();
    writer.write_image_data(&pixels).unwrap();
    writer.finish().unwrap();

    let mut webp = Vec::new();
    image_webp::WebPEncoder::new(&mut webp).encode(&pixels, 100, 100, image_webp::ColorType::Rgba8).unwrap();

    let mut gif = Vec::new();
    let indexed: Vec<u8> = (0..100 * 100).map(|position| u8::from(position % 100 >= 50)).collect();
    let mut encoder = gif::Encoder::new(&mut gif, 100, 100, RED.as_slice()).unwrap();
    encoder.write_frame(&gif::Frame::from_indexed_pixels(100, 100, indexed, Some(1))).unwrap();
    drop(encoder);

    for (name, file) in [("PNG", png), ("WebP", webp), ("GIF", gif)] {
        assert_shows(name, &file, (100, 100), [RED, BACKGROUND, RED, BACKGROUND]);
    }
}

#[test]
fn the_smallest_and_the_thinnest_pictures_have_thumbnails() {
    for (width, height, small) in [(1, 1, (1, 1)), (5000, 1, (320, 1)), (1, 5000, (1, 320)), (7, 3, (7, 3))] {
        for (name, file) in Picture::of_size(width, height).files() {
            let seen = decode(&thumbnail(&file).unwrap());
            assert_eq!((seen.width, seen.height), small, "{name} of {width}x{height}");
        }
    }
}

#[test]
fn other_files_are_no_pictures() {
    for file in
        [&b""[..], b"GIF", b"a text", b"%PDF-1.7 and so on", b"\0\0\0\x20ftypisom\0\0", b"RIFF1234WAVEfmt "]
    {
        assert!(!is_picture(file));
        assert_eq!(thumbnail(file), Err(Error::NoPicture));
    }
}

#[test]
fn larger_sizes_nearly_fill_their_side() {
    for (width, height) in [(500, 300), (1920, 1080), (3280, 2464), (4000, 1000)] {
        let picture = Picture::of_size(width, height);
        for file in [picture.jpeg()].into_iter().chain((width < 2000).then(|| picture.png())) {
            for size in Size::ALL {
                let seen = decode(&thumbnails::thumbnail(&file, size).unwrap());
                let most = usize::from(width).min(size.side() as usize);
                let least = if most == usize::from(width) { most } else { most * 4 / 5 };
                assert!((least..=most).contains(&seen.width), "{width} as {size:?}: {}", seen.width);
                assert!(are_alike(&seen.corners(), &picture.corners), "{width} as {size:?}");
            }
        }
    }
}

#[test]
fn detailed_pictures_get_a_lower_quality() {
    let mut random = fastrand::Rng::with_seed(1);
    let grain = |_| [random.u8(100..164); 3];
    let file = encode(1280, &Vec::from_iter((0..1280 * 960).map(grain)));
    assert!(file.len() > Size::Medium.max_bytes() * 3 / 2, "{}", file.len());

    let small = thumbnails::thumbnail(&file, Size::Medium).unwrap();
    assert!(small.len() <= Size::Medium.max_bytes(), "{}", small.len());
    assert_eq!(decode(&small).width, 1280);
}

#[test]
fn any_number_of_pixels_has_a_size() {
    let sides = [0, 320, 321, 1170, 1281, u64::MAX].map(|pixels| Size::fitting(pixels).side());
    assert_eq!(sides, [320, 320, 640, 1280, 1920, 1920]);
}
