//! Damaged blobs, values and databases are found, and repaired from the other boards.

mod scrub;
mod state;
mod values;
