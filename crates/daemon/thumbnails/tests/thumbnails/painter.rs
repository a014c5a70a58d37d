//! Test helpers that encode a known picture in every format, and decode thumbnails for inspection.

use image_webp::{EncoderParams, WebPEncoder};
use jpeg_decoder::Decoder;
use thumbnails::{Error, Size, encode};

pub type Rgb = [u8; 3];

pub const RED: Rgb = [200, 30, 30];
pub const GREEN: Rgb = [30, 180, 30];
pub const BLUE: Rgb = [30, 30, 200];
pub const WHITE: Rgb = [230, 230, 230];

/// A picture whose four quadrants, the `corners`, have one colour each: top left, top right, bottom left and
/// bottom right.
#[derive(Clone)]
pub struct Picture {
    pub width: u16,
    pub height: u16,
    pub corners: [Rgb; 4],
    pub exif: Vec<u8>,
}

impl Picture {
    pub fn of_size(width: u16, height: u16) -> Picture {
        Picture { width, height, corners: [RED, GREEN, BLUE, WHITE], exif: Vec::new() }
    }

    /// Returns each pixel's index into `corners`, row by row.
    fn corner_indices(&self) -> impl Iterator<Item = usize> {
        let (width, height) = (usize::from(self.width), usize::from(self.height));
        (0..height).flat_map(move |y| {
            (0..width).map(move |x| usize::from(2 * y >= height) * 2 + usize::from(2 * x >= width))
        })
    }

    fn rgb(&self) -> Vec<u8> {
        self.corner_indices().flat_map(|corner| self.corners[corner]).collect()
    }

    pub fn jpeg(&self) -> Vec<u8> {
        let mut file = encode(self.width.into(), self.rgb().as_chunks().0);
        if !self.exif.is_empty() {
            let length = (self.exif.len() as u16 + 8).to_be_bytes();
            let segment = [&[0xFF, 0xE1], &length[..], b"Exif\0\0", &self.exif].concat();
            file.splice(2..2, segment);
        }
        file
    }

    pub fn png(&self) -> Vec<u8> {
        let mut info = png::Info::with_size(self.width.into(), self.height.into());
        info.color_type = png::ColorType::Rgb;
        if !self.exif.is_empty() {
            info.exif_metadata = Some(self.exif.clone().into());
        }

        let mut file = Vec::new();
        let mut writer = png::Encoder::with_info(&mut file, info).unwrap().write_header().unwrap();
        writer.write_image_data(&self.rgb()).unwrap();
        writer.finish().unwrap();
        file
    }

    /// Builds a PNG with Adam7 interlacing: seven passes, starting with every eighth pixel of every eighth
    /// row.
    pub fn interlaced_png(&self) -> Vec<u8> {
        let (width, height) = (usize::from(self.width), usize::from(self.height));
        let pixels = self.rgb();
        let mut data = Vec::new();
        for (x, y, across, down) in
            [(0, 0, 8, 8), (4, 0, 8, 8), (0, 4, 4, 8), (2, 0, 4, 4), (0, 2, 2, 4), (1, 0, 2, 2), (0, 1, 1, 2)]
        {
            if x >= width {
                continue;
            }
            for y in (y..height).step_by(down) {
                // Each row begins with its filter type; 0 is none.
                data.push(0);
                data.extend((x..width).step_by(across).flat_map(|x| &pixels[(y * width + x) * 3..][..3]));
            }
        }

        // A zlib stream: uncompressed blocks of up to 65,535 bytes, and an Adler-32 checksum.
        let mut zlib = vec![0x78, 0x01];
        let mut blocks = data.chunks(65_535).peekable();
        while let Some(block) = blocks.next() {
            zlib.push(u8::from(blocks.peek().is_none()));
            zlib.extend((block.len() as u16).to_le_bytes());
            zlib.extend((!(block.len() as u16)).to_le_bytes());
            zlib.extend(block);
        }
        let (a, b) = data.iter().fold((1_u32, 0_u32), |(a, b), byte| {
            let a = (a + u32::from(*byte)) % 65_521;
            (a, (a + b) % 65_521)
        });
        zlib.extend((b << 16 | a).to_be_bytes());

        let size = [u32::from(self.width).to_be_bytes(), u32::from(self.height).to_be_bytes()].concat();
        let header = [&size[..], &[8, 2, 0, 0, 1]].concat();
        let mut file = b"\x89PNG\r\n\x1A\n".to_vec();
        for (name, body) in [(b"IHDR", header), (b"IDAT", zlib), (b"IEND", Vec::new())] {
            file.extend((body.len() as u32).to_be_bytes());
            let chunk = [name, &body[..]].concat();
            file.extend(&chunk);
            file.extend(crc32fast::hash(&chunk).to_be_bytes());
        }
        file
    }

    pub fn webp(&self) -> Vec<u8> {
        self.webp_with(EncoderParams::default())
    }

    pub fn webp_with(&self, params: EncoderParams) -> Vec<u8> {
        let mut file = Vec::new();
        let mut encoder = WebPEncoder::new(&mut file);
        encoder.set_exif_metadata(self.exif.clone());
        encoder.set_params(params);
        let (width, height) = (self.width.into(), self.height.into());
        encoder.encode(&self.rgb(), width, height, image_webp::ColorType::Rgb8).unwrap();
        file
    }

    /// Encodes a GIF with one or two frames. The picture is the first frame, and the second one is white.
    pub fn gif(&self, frames: usize) -> Vec<u8> {
        let mut file = Vec::new();
        let palette = self.corners.as_flattened();
        let mut encoder = gif::Encoder::new(&mut file, self.width, self.height, palette).unwrap();

        let pixels: Vec<u8> = self.corner_indices().map(|corner| corner as u8).collect();
        let white = vec![3; pixels.len()];
        for pixels in [pixels, white].into_iter().take(frames) {
            encoder
                .write_frame(&gif::Frame::from_indexed_pixels(self.width, self.height, pixels, None))
                .unwrap();
        }

        drop(encoder);
        file
    }

    pub fn interlaced_gif(&self) -> Vec<u8> {
        let pixels: Vec<u8> = self.corner_indices().map(|corner| corner as u8).collect();
        let rows: Vec<&[u8]> = pixels.chunks(self.width.into()).collect();
        let passes = [(0, 8), (4, 8), (2, 4), (1, 2)];
        let in_order = passes.iter().flat_map(|(first, step)| rows.iter().skip(*first).step_by(*step));
        let pixels: Vec<u8> = in_order.copied().flatten().copied().collect();
        let mut frame = gif::Frame::from_indexed_pixels(self.width, self.height, pixels, None);
        frame.interlaced = true;

        let mut file = Vec::new();
        let palette = self.corners.as_flattened();
        gif::Encoder::new(&mut file, self.width, self.height, palette).unwrap().write_frame(&frame).unwrap();
        file
    }

    /// Encodes the picture in each format, and returns the files with the names of their formats.
    pub fn files(&self) -> [(&'static str, Vec<u8>); 4] {
        [("JPEG", self.jpeg()), ("PNG", self.png()), ("WebP", self.webp()), ("GIF", self.gif(1))]
    }
}

pub struct DecodedThumbnail {
    pub width: usize,
    pub height: usize,
    pixels: Vec<Rgb>,
}

/// Decodes an RGB thumbnail, with a decoder that is independent of the crate's own.
pub fn decode(jpeg: &[u8]) -> DecodedThumbnail {
    let mut decoder = Decoder::new(jpeg);
    let pixels = decoder.decode().unwrap();
    let info = decoder.info().unwrap();
    DecodedThumbnail {
        width: info.width.into(),
        height: info.height.into(),
        pixels: pixels.as_chunks().0.to_vec(),
    }
}

impl DecodedThumbnail {
    /// The colour at a position, given in hundredths of the width and the height.
    pub fn at(&self, across: usize, down: usize) -> Rgb {
        self.pixels[self.height * down / 100 * self.width + self.width * across / 100]
    }

    /// Returns the colours at the centres of the four quadrants.
    pub fn corners(&self) -> [Rgb; 4] {
        [self.at(25, 25), self.at(75, 25), self.at(25, 75), self.at(75, 75)]
    }
}

/// Whether colours are the same but for the losses of compression.
pub fn are_alike(actual: &[Rgb], expected: &[Rgb]) -> bool {
    let pairs = actual.as_flattened().iter().zip(expected.as_flattened());
    actual.len() == expected.len()
        && pairs.into_iter().all(|(actual, expected)| actual.abs_diff(*expected) <= 12)
}

/// Makes a thumbnail of the smallest size.
pub fn thumbnail(file: &[u8]) -> Result<Vec<u8>, Error> {
    thumbnails::thumbnail(file, Size::Tile)
}
