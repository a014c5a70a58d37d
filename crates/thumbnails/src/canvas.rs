//! Makes a picture smaller while its rows arrive, in any order.
//!
//! Each pixel of the thumbnail is the mean of the area that it covers. What never arrives, because the
//! picture is transparent, cut short or smaller than its frame, shows the background.

use crate::size::Size;

/// Memory for each pixel of the thumbnail: its sums, and the result.
pub const PIXEL_BYTES: usize = size_of::<[f32; 4]>() + size_of::<[u8; 3]>();
/// A grey on which both dark and light drawings can be seen.
const BACKGROUND: f32 = 144.0;

/// Red, green, blue and opacity.
pub type Pixel = [u8; 4];

/// The share of a row or column of the picture that falls to `first`; the rest falls to the next one.
#[derive(Clone, Copy)]
struct Share {
    first: usize,
    weight: f32,
    next_weight: f32,
}

pub struct Canvas {
    width: usize,
    height: usize,
    columns: Vec<Share>,
    vertical_scale: f64,
    /// Sums of colours, each times its opacity, and of opacities. One row and one column more than needed,
    /// for rests that are zero.
    sums: Vec<[f32; 4]>,
    line: Vec<[f32; 4]>,
}

/// A finished thumbnail.
pub struct Bitmap {
    pub width: usize,
    pub height: usize,
    /// Red, green and blue of each pixel, row by row.
    pub pixels: Vec<[u8; 3]>,
}

impl Canvas {
    /// For a picture of this size, which may not be zero.
    pub fn new(width: u32, height: u32, size: Size) -> Canvas {
        assert!(width > 0 && height > 0, "an empty picture has no thumbnail");
        let longer = width.max(height);
        let fit = |side: u32| {
            if longer <= size.side() {
                return side;
            }
            let scaled =
                (u64::from(side) * u64::from(size.side()) + u64::from(longer) / 2) / u64::from(longer);
            scaled.max(1) as u32
        };
        let (small_width, small_height) = (fit(width) as usize, fit(height) as usize);
        let horizontal_scale = small_width as f64 / f64::from(width);
        Canvas {
            width: small_width,
            height: small_height,
            columns: (0..width).map(|x| share(x, horizontal_scale)).collect(),
            vertical_scale: small_height as f64 / f64::from(height),
            sums: vec![[0.0; 4]; (small_width + 1) * (small_height + 1)],
            line: vec![[0.0; 4]; small_width + 1],
        }
    }

    /// Adds the row `y`. Each pixel must come only once.
    pub fn add(&mut self, y: u32, pixels: impl Iterator<Item = Pixel>) {
        self.add_part(y, 0, 1, pixels);
    }

    /// Adds pixels of the row `y`: every `step`th from column `first` on.
    pub fn add_part(&mut self, y: u32, first: usize, step: usize, pixels: impl Iterator<Item = Pixel>) {
        self.line.fill([0.0; 4]);
        for (column, [red, green, blue, opacity]) in self.columns.iter().skip(first).step_by(step).zip(pixels)
        {
            let opacity = f32::from(opacity) / 255.0;
            let pixel =
                [f32::from(red) * opacity, f32::from(green) * opacity, f32::from(blue) * opacity, opacity];
            add_weighted(&mut self.line[column.first], pixel, column.weight);
            add_weighted(&mut self.line[column.first + 1], pixel, column.next_weight);
        }
        let row = share(y, self.vertical_scale);
        let (_, sums) = self.sums.split_at_mut(row.first * (self.width + 1));
        let (sums, next) = sums.split_at_mut(self.width + 1);
        for ((sum, next), pixel) in sums.iter_mut().zip(next).zip(&self.line) {
            add_weighted(sum, *pixel, row.weight);
            add_weighted(next, *pixel, row.next_weight);
        }
    }

    pub fn finish(self) -> Bitmap {
        let on_background = |[red, green, blue, opacity]: [f32; 4]| {
            let background = BACKGROUND * (1.0 - opacity);
            [red, green, blue].map(|colour| (colour + background + 0.5) as u8)
        };
        let rows = self.sums.chunks_exact(self.width + 1).take(self.height);
        let pixels = rows.flat_map(|row| &row[..self.width]).map(|sum| on_background(*sum)).collect();
        Bitmap { width: self.width, height: self.height, pixels }
    }
}

fn add_weighted(sum: &mut [f32; 4], pixel: [f32; 4], weight: f32) {
    for (sum, part) in sum.iter_mut().zip(pixel) {
        *sum += part * weight;
    }
}

/// Where a row or column goes if it becomes `scale` (at most 1) rows or columns.
fn share(position: u32, scale: f64) -> Share {
    let (begin, end) = (f64::from(position) * scale, f64::from(position + 1) * scale);
    let border = begin.floor() + 1.0;
    Share {
        first: begin as usize,
        weight: (end.min(border) - begin) as f32,
        next_weight: (end - border).max(0.0) as f32,
    }
}
