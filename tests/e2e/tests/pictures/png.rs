//! Generated PNG pictures: a landscape at different hours.

/// With these dimensions a view has more than 64 KiB, so it is stored as a blob, as cameras' pictures are.
pub const WIDTH: u32 = 320;
pub const HEIGHT: u32 = 240;

const HORIZON: f64 = 170.0;
const SUN_RADIUS: f64 = 14.0;
/// The maximum size of an uncompressed deflate block.
const BLOCK_MAX_BYTES: usize = 65_535;

/// The view at an hour of the day. `garden` distinguishes two cameras.
pub fn view(hour: u32, garden: u8) -> Vec<u8> {
    let height = (std::f64::consts::PI * (f64::from(hour) - 6.0) / 12.0).sin();
    let light = height.clamp(0.0, 1.0).sqrt();
    let sun = (f64::from(WIDTH) * (f64::from(hour) - 5.0) / 14.0, HORIZON - 140.0 * height);

    png(WIDTH, HEIGHT, |x, y| {
        let (x, y) = (f64::from(x), f64::from(y));
        let hill = HORIZON + 12.0 * (x / 40.0 + f64::from(garden)).sin();
        let colour = if y > hill {
            [40.0, 90.0 + f64::from(garden), 45.0]
        } else if (x - sun.0).hypot(y - sun.1) < SUN_RADIUS {
            return [255, 220, 120];
        } else {
            [110.0 + 90.0 * y / HORIZON, 150.0 + 50.0 * y / HORIZON, 230.0]
        };
        colour.map(|part| (part * (0.15 + 0.85 * light)) as u8)
    })
}

/// A picture of one colour.
pub fn plain(width: u32, height: u32, colour: [u8; 3]) -> Vec<u8> {
    png(width, height, |_, _| colour)
}

fn png(width: u32, height: u32, pixel: impl Fn(u32, u32) -> [u8; 3]) -> Vec<u8> {
    let mut rows = Vec::with_capacity((height * (1 + 3 * width)) as usize);
    for y in 0..height {
        // No filter.
        rows.push(0);
        (0..width).for_each(|x| rows.extend(pixel(x, y)));
    }

    let mut file = b"\x89PNG\r\n\x1a\n".to_vec();
    // Eight bits for each of red, green and blue.
    let head = [&width.to_be_bytes()[..], &height.to_be_bytes(), &[8, 2, 0, 0, 0]].concat();
    for (name, content) in [(b"IHDR", head), (b"IDAT", stored(&rows)), (b"IEND", Vec::new())] {
        file.extend((content.len() as u32).to_be_bytes());
        let named = [&name[..], &content].concat();
        file.extend(&named);
        file.extend(crc32fast::hash(&named).to_be_bytes());
    }
    file
}

/// Wraps the bytes in a zlib stream without compressing them.
fn stored(bytes: &[u8]) -> Vec<u8> {
    let mut stream = vec![0x78, 0x01];
    let blocks = bytes.chunks(BLOCK_MAX_BYTES);
    let last = blocks.len() - 1;
    for (number, block) in blocks.enumerate() {
        let length = block.len() as u16;
        stream.push(u8::from(number == last));
        stream.extend(length.to_le_bytes());
        stream.extend((!length).to_le_bytes());
        stream.extend(block);
    }

    // The Adler-32 checksum.
    let (mut sum, mut sum_of_sums) = (1, 0);
    for byte in bytes {
        sum = (sum + u32::from(*byte)) % 65_521;
        sum_of_sums = (sum_of_sums + sum) % 65_521;
    }
    stream.extend((sum_of_sums << 16 | sum).to_be_bytes());
    stream
}
