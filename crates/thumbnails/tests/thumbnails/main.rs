//! Pictures in, thumbnails out.

mod exif;
mod hostile;
mod painter;
mod pictures;
mod profiles;
