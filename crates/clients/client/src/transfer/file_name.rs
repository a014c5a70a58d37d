//! Explains the errors with which FAT, exFAT and NTFS refuse a name. Each driver uses a different error code.

use std::{io, path::Path};

use rustix::io::Errno;

const FORBIDDEN_CHARS: &str = "\"*:<>?\\|";

/// Returns a clearer error for a failure to create `path`, if its last component is the likely cause.
/// Otherwise returns `error` unchanged.
pub(crate) fn explain(path: &Path, error: io::Error) -> io::Error {
    let has_folder = path.parent().is_none_or(|folder| Path::new(".").join(folder).is_dir());
    let is_refusal = match Errno::from_io_error(&error) {
        Some(Errno::INVAL | Errno::ILSEQ) => true,
        Some(Errno::NOENT) => has_folder,
        _ => false,
    };

    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let forbidden = name.chars().find(|letter| FORBIDDEN_CHARS.contains(*letter) || letter.is_control());
    let flaw = match forbidden {
        Some(letter) if is_refusal => format!("with {letter:?}"),
        None if is_refusal && name.ends_with(['.', ' ']) => "that ends in a dot or a space".into(),
        _ => return error,
    };

    let message = format!("the disk does not allow a name {flaw}; rename the key, or use a disk with ext4");
    io::Error::new(io::ErrorKind::InvalidFilename, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refused_name_is_blamed() {
        for (path, errno, is_blamed) in [
            ("12:00.jpg", Errno::INVAL, true),
            ("why?.jpg", Errno::NOENT, true),
            ("etc.", Errno::INVAL, true),
            ("12:00.jpg", Errno::NOSPC, false),
            ("no-such-folder/12:00.jpg", Errno::NOENT, false),
            ("plain.jpg", Errno::INVAL, false),
        ] {
            let message = explain(Path::new(path), errno.into()).to_string();
            assert_eq!(message.contains("does not allow"), is_blamed, "{path}: {message}");
        }
    }
}
