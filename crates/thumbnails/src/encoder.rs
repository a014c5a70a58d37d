//! A baseline JPEG encoder with the standard's Huffman tables and 4:2:0 chroma subsampling.

use std::f32::consts::{FRAC_1_SQRT_2, PI};

/// Quantization tables in row order: those of the standard, halved, which is libjpeg's quality 75.
const LUMA_QUANTIZATION: [u8; 64] = [
    8, 6, 5, 8, 12, 20, 26, 31, 6, 6, 7, 10, 13, 29, 30, 28, 7, 7, 8, 12, 20, 29, 35, 28, 7, 9, 11, 15, 26,
    44, 40, 31, 9, 11, 19, 28, 34, 55, 52, 39, 12, 18, 28, 32, 41, 52, 57, 46, 25, 32, 39, 44, 52, 61, 60,
    51, 36, 46, 48, 49, 56, 50, 52, 50,
];
const CHROMA_QUANTIZATION: [u8; 64] = [
    9, 9, 12, 24, 50, 50, 50, 50, 9, 11, 13, 33, 50, 50, 50, 50, 12, 13, 28, 50, 50, 50, 50, 50, 24, 33, 50,
    50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50,
    50, 50, 50, 50, 50, 50, 50, 50, 50, 50, 50,
];

/// The order in which the coefficients of a block are stored, lowest frequency first.
const ZIGZAG: [u8; 64] = [
    0, 1, 8, 16, 9, 2, 3, 10, 17, 24, 32, 25, 18, 11, 4, 5, 12, 19, 26, 33, 40, 48, 41, 34, 27, 20, 13, 6, 7,
    14, 21, 28, 35, 42, 49, 56, 57, 50, 43, 36, 29, 22, 15, 23, 30, 37, 44, 51, 58, 59, 52, 45, 38, 31, 39,
    46, 53, 60, 61, 54, 47, 55, 62, 63,
];

/// The number of Huffman codes of each length.
const DC_LENGTHS: [u8; 16] = [0, 1, 5, 1, 1, 1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0];
const AC_LENGTHS: [u8; 16] = [0, 2, 1, 3, 3, 2, 4, 3, 5, 5, 4, 4, 0, 0, 1, 125];
/// The AC symbols with the shortest codes, each a run of zeros and a size in bits. All others follow in
/// numerical order.
const FREQUENT: [u8; 37] = [
    0x01, 0x02, 0x03, 0x00, 0x04, 0x11, 0x05, 0x12, 0x21, 0x31, 0x41, 0x06, 0x13, 0x51, 0x61, 0x07, 0x22,
    0x71, 0x14, 0x32, 0x81, 0x91, 0xA1, 0x08, 0x23, 0x42, 0xB1, 0xC1, 0x15, 0x52, 0xD1, 0xF0, 0x24, 0x33,
    0x62, 0x72, 0x82,
];
const SIXTEEN_ZEROS: u8 = 0xF0;
const END_OF_BLOCK: u8 = 0x00;

/// Writes a picture of at most 65,535 pixels in each direction, given row by row.
pub fn encode(width: usize, pixels: &[[u8; 3]]) -> Vec<u8> {
    let height = pixels.len() / width;
    assert!(height > 0 && width * height == pixels.len(), "rows are complete");
    let side = |side: usize| u16::try_from(side).expect("a JPEG has at most 65,535 pixels in each direction");
    let symbols = [(0..12).collect(), ac_symbols()];
    let mut file = vec![0xFF, 0xD8];
    let mut segment = |marker: u8, body: &[&[u8]]| {
        let body = body.concat();
        file.extend([0xFF, marker]);
        file.extend((body.len() as u16 + 2).to_be_bytes());
        file.extend(body);
    };
    segment(0xE0, &[b"JFIF\0\x01\x01\0\0\x01\0\x01\0\0"]);
    for (table, steps) in [(0, LUMA_QUANTIZATION), (1, CHROMA_QUANTIZATION)] {
        segment(0xDB, &[&[table], &ZIGZAG.map(|index| steps[usize::from(index)])]);
    }
    let size = [side(height).to_be_bytes(), side(width).to_be_bytes()].concat();
    segment(0xC0, &[&[8], &size, &[3, 1, 0x22, 0, 2, 0x11, 1, 3, 0x11, 1]]);
    segment(0xC4, &[&[0x00], &DC_LENGTHS, &symbols[0]]);
    segment(0xC4, &[&[0x10], &AC_LENGTHS, &symbols[1]]);
    segment(0xDA, &[&[3, 1, 0, 2, 0, 3, 0, 0, 63, 0]]);

    let mut scan = Scan {
        dc_codes: codes(&DC_LENGTHS, &symbols[0]),
        ac_codes: codes(&AC_LENGTHS, &symbols[1]),
        dct_basis: dct_basis(),
        file,
        bits: 0,
        count: 0,
    };
    // Edge pixels are repeated to fill the last blocks.
    let pixel = |x: usize, y: usize| pixels[y.min(height - 1) * width + x.min(width - 1)].map(f32::from);
    let mean = |x: usize, y: usize| {
        let four = [(0, 0), (1, 0), (0, 1), (1, 1)].map(|(right, down)| pixel(2 * x + right, 2 * y + down));
        [0, 1, 2].map(|colour| four.iter().map(|pixel| pixel[colour]).sum::<f32>() / 4.0)
    };
    let blue = |x, y| (mean(x, y)[2] - luma(mean(x, y))) / 1.772;
    let red = |x, y| (mean(x, y)[0] - luma(mean(x, y))) / 1.402;
    let mut previous_dc = [0; 3];
    for y in (0..height).step_by(16) {
        for x in (0..width).step_by(16) {
            for (right, down) in [(0, 0), (8, 0), (0, 8), (8, 8)] {
                let block = |column, row| luma(pixel(x + right + column, y + down + row)) - 128.0;
                scan.write(block, &LUMA_QUANTIZATION, &mut previous_dc[0]);
            }
            scan.write(
                |column, row| blue(x / 2 + column, y / 2 + row),
                &CHROMA_QUANTIZATION,
                &mut previous_dc[1],
            );
            scan.write(
                |column, row| red(x / 2 + column, y / 2 + row),
                &CHROMA_QUANTIZATION,
                &mut previous_dc[2],
            );
        }
    }
    scan.finish()
}

fn luma([red, green, blue]: [f32; 3]) -> f32 {
    0.299 * red + 0.587 * green + 0.114 * blue
}

fn ac_symbols() -> Vec<u8> {
    let all = (0x00..=0xFF).filter(|symbol| (1..=10).contains(&(symbol & 15)));
    FREQUENT.into_iter().chain(all.filter(|symbol| !FREQUENT.contains(symbol))).collect()
}

/// The code of each symbol and its length. Codes of one length follow each other.
fn codes(lengths: &[u8; 16], symbols: &[u8]) -> [(u32, u32); 256] {
    let mut codes = [(0, 0); 256];
    let mut symbols = symbols.iter();
    let mut code = 0;
    for (length, count) in (1..).zip(lengths) {
        for symbol in symbols.by_ref().take((*count).into()) {
            codes[usize::from(*symbol)] = (code, length);
            code += 1;
        }
        code <<= 1;
    }
    codes
}

/// The basis of the 8-point DCT, by frequency and sample.
fn dct_basis() -> [[f32; 8]; 8] {
    let cosine = |frequency: usize, sample: usize| {
        let angle = (2 * sample + 1) as f32 * frequency as f32 * PI / 16.0;
        angle.cos() / 2.0 * if frequency == 0 { FRAC_1_SQRT_2 } else { 1.0 }
    };
    std::array::from_fn(|frequency| std::array::from_fn(|sample| cosine(frequency, sample)))
}

/// The entropy-coded data after the headers.
struct Scan {
    dc_codes: [(u32, u32); 256],
    ac_codes: [(u32, u32); 256],
    dct_basis: [[f32; 8]; 8],
    file: Vec<u8>,
    /// Bits that do not fill a byte yet.
    bits: u64,
    count: u32,
}

impl Scan {
    /// Writes a block whose samples, from -128 to 127, are given by column and row. The DC coefficient is
    /// coded as the difference from the previous one.
    fn write(&mut self, sample: impl Fn(usize, usize) -> f32, steps: &[u8; 64], previous_dc: &mut i32) {
        let rows: [[f32; 8]; 8] = std::array::from_fn(|row| {
            let samples: [f32; 8] = std::array::from_fn(|column| sample(column, row));
            self.dct_basis
                .map(|cosines| cosines.iter().zip(samples).map(|(cosine, sample)| cosine * sample).sum())
        });
        let quantized = ZIGZAG.map(|index| {
            let index = usize::from(index);
            let down = self.dct_basis[index / 8].iter().zip(rows);
            let coefficient: f32 = down.map(|(cosine, row)| cosine * row[index % 8]).sum();
            (coefficient / f32::from(steps[index])).round() as i32
        });
        let difference = quantized[0] - std::mem::replace(previous_dc, quantized[0]);
        self.put(self.dc_codes[bits_of(difference) as usize]);
        self.put_value(difference);
        let mut zeros = 0;
        for coefficient in &quantized[1..] {
            if *coefficient == 0 {
                zeros += 1;
                continue;
            }
            for _ in 0..zeros / 16 {
                self.put(self.ac_codes[usize::from(SIXTEEN_ZEROS)]);
            }
            self.put(self.ac_codes[(zeros % 16) << 4 | bits_of(*coefficient) as usize]);
            self.put_value(*coefficient);
            zeros = 0;
        }
        if zeros > 0 {
            self.put(self.ac_codes[usize::from(END_OF_BLOCK)]);
        }
    }

    /// A negative value is stored as if it were one less, which makes its first bit zero.
    fn put_value(&mut self, value: i32) {
        let length = bits_of(value);
        let bits = if value < 0 { value - 1 } else { value };
        self.put((bits as u32 & ((1 << length) - 1), length));
    }

    fn put(&mut self, (bits, length): (u32, u32)) {
        self.bits = self.bits << length | u64::from(bits);
        self.count += length;
        while self.count >= 8 {
            self.count -= 8;
            let byte = (self.bits >> self.count) as u8;
            self.file.push(byte);
            if byte == 0xFF {
                // So that it does not look like a marker.
                self.file.push(0);
            }
        }
    }

    fn finish(mut self) -> Vec<u8> {
        self.put((0x7F, 7));
        self.file.extend([0xFF, 0xD9]);
        self.file
    }
}

fn bits_of(value: i32) -> u32 {
    32 - value.unsigned_abs().leading_zeros()
}
