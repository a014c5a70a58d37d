//! Pictures in, thumbnails out.

mod blocks;
mod exif;
mod hostile;
mod painter;
mod pictures;
mod profiles;
