//! Decides which prefix a spool's pictures are for: their *owner*. Does no I/O.
//!
//! The owner's file has only the prefix, so one wrong bit can turn it into another prefix. A copy tells the
//! two cases apart. Older versions do not update that copy, so an intact file overrules it.

use std::io::{self, ErrorKind};

/// The file with the prefix that the pictures are for.
pub const OWNER: &str = "rusty-kv-prefix";
pub const OWNER_COPY: &str = ".rusty-kv-prefix-copy";

pub struct Owner {
    /// `None` if the prefix is unknown, so that any capture may take the pictures.
    pub prefix: Option<Vec<u8>>,
    pub is_file_damaged: bool,
}

impl Owner {
    /// Judges the contents of [`OWNER`] and [`OWNER_COPY`] for a capture to `own_prefix`. Fails if the file
    /// cannot be read and has no usable copy, because it may name another prefix.
    pub fn of(file: io::Result<Vec<u8>>, copy: Option<&[u8]>, own_prefix: &[u8]) -> io::Result<Owner> {
        let copy = copy.filter(|copy| is_prefix(copy));
        match file {
            Ok(prefix) if prefix == own_prefix || is_intact(&prefix, copy) => {
                Ok(Owner { prefix: Some(prefix), is_file_damaged: false })
            }
            // Users delete the file to hand the pictures to another prefix.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Ok(Owner { prefix: None, is_file_damaged: false })
            }
            Err(error) if copy.is_none() => Err(error),
            _ => Ok(Owner { prefix: copy.map(Vec::from), is_file_damaged: true }),
        }
    }
}

fn is_intact(file: &[u8], copy: Option<&[u8]>) -> bool {
    let is_garbled =
        |copy: &[u8]| differ_in_one_bit(file, copy) || (file != copy && str::from_utf8(file).is_err());
    is_prefix(file) && !copy.is_some_and(is_garbled)
}

/// Returns whether a capture can have written these bytes: a folder that was named on a command line.
fn is_prefix(bytes: &[u8]) -> bool {
    bytes.ends_with(b"/") && !bytes.contains(&0)
}

fn differ_in_one_bit(left: &[u8], right: &[u8]) -> bool {
    let bits: u32 = left.iter().zip(right).map(|(left, right)| (left ^ right).count_ones()).sum();
    left.len() == right.len() && bits == 1
}
