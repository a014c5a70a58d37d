//! Damaged blobs, values and databases are found, and repaired from the other boards.

mod every_file;
mod scrub;
mod state;
mod values;
