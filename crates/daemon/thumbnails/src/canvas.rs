//! Scales a picture down while its rows arrive, in any order.
//!
//! Each pixel of the thumbnail is the mean of the area that it covers. The background shows where the picture
//! is transparent, truncated, or smaller than its frame.

use crate::size::Size;

/// Memory for each pixel of the thumbnail: its sums, and the result.
pub const PIXEL_BYTES: usize = size_of::<[f32; 4]>() + size_of::<[u8; 3]>();
/// A grey on which both dark and light drawings can be seen.
const BACKGROUND: f32 = 144.0;

/// Red, green, blue and opacity.
pub type Pixel = [u8; 4];

/// How a row or column of the picture is divided between two adjacent ones of the thumbnail.
#[derive(Clone, Copy)]
struct Share {
    /// The index of the first of the two.
    first: usize,
    /// The fraction of `first` that is covered.
    weight: f32,
    /// The fraction of `first + 1` that is covered.
    next_weight: f32,
}

/// A thumbnail in progress. `width` and `height` are those of the thumbnail.
pub struct Canvas {
    width: usize,
    height: usize,
    /// The share of each column of the picture.
    columns: Vec<Share>,
    /// The thumbnail's height divided by the picture's.
    vertical_scale: f64,
    /// For each pixel, the weighted sums of its premultiplied colours and of its opacity. An extra row and
    /// column take the `next_weight` of the last ones, which is zero.
    sums: Vec<[f32; 4]>,
    /// Scratch space for the current row, scaled only horizontally.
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
    /// Creates the canvas for a picture of `width` by `height` pixels. Panics if either is zero.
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

    /// Adds row `y` of the picture. Each pixel must be added only once.
    pub fn add(&mut self, y: u32, pixels: impl Iterator<Item = Pixel>) {
        self.add_part(y, 0, 1, pixels);
    }

    /// Adds pixels of the row `y`: every `step`th from column `first` on.
    pub fn add_part(&mut self, y: u32, first: usize, step: usize, pixels: impl Iterator<Item = Pixel>) {
        // Scale the row horizontally.
        self.line.fill([0.0; 4]);
        for (column, [red, green, blue, opacity]) in self.columns.iter().skip(first).step_by(step).zip(pixels)
        {
            let opacity = f32::from(opacity) / 255.0;
            let pixel =
                [f32::from(red) * opacity, f32::from(green) * opacity, f32::from(blue) * opacity, opacity];
            add_weighted(&mut self.line[column.first], pixel, column.weight);
            add_weighted(&mut self.line[column.first + 1], pixel, column.next_weight);
        }

        // Divide the result between the two rows of the thumbnail that it overlaps.
        let row = share(y, self.vertical_scale);
        let (_, sums) = self.sums.split_at_mut(row.first * (self.width + 1));
        let (sums, next) = sums.split_at_mut(self.width + 1);
        for ((sum, next), pixel) in sums.iter_mut().zip(next).zip(&self.line) {
            add_weighted(sum, *pixel, row.weight);
            add_weighted(next, *pixel, row.next_weight);
        }
    }

    /// Blends the sums with the background, and returns the thumbnail.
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

/// Returns the share of the row or column at `position`, if the picture is scaled by `scale` (at most 1).
fn share(position: u32, scale: f64) -> Share {
    let (begin, end) = (f64::from(position) * scale, f64::from(position + 1) * scale);
    let border = begin.floor() + 1.0;
    Share {
        first: begin as usize,
        weight: (end.min(border) - begin) as f32,
        next_weight: (end - border).max(0.0) as f32,
    }
}
