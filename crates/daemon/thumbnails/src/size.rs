//! The sizes of thumbnails. There are few, so that different screens share cached ones.

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Size {
    /// For lists.
    Tile,
    Small,
    /// The largest that the time lapse uses.
    Medium,
    Large,
}

impl Size {
    pub const ALL: [Size; 4] = [Size::Tile, Size::Small, Size::Medium, Size::Large];

    /// Returns the smallest size whose longer side has at least `pixels`, or else the largest size.
    pub fn fitting(pixels: u64) -> Size {
        Size::ALL.into_iter().find(|size| u64::from(size.side()) >= pixels).unwrap_or(Size::Large)
    }

    /// Returns the maximum length of the longer side, in pixels.
    pub const fn side(self) -> u32 {
        match self {
            Size::Tile => 320,
            Size::Small => 640,
            Size::Medium => 1280,
            Size::Large => 1920,
        }
    }

    /// Returns the file size above which a thumbnail is encoded again at a lower quality.
    pub const fn max_bytes(self) -> usize {
        match self {
            // Ten a second fit through a link of 20 Mbit/s.
            Size::Tile | Size::Small | Size::Medium => 200_000,
            Size::Large => 800_000,
        }
    }
}
