//! A zip archive that is written piece by piece, without compression, and the names of its files.
//!
//! Only [`Archive::finish`] hands out the end record, so an archive that is abandoned never looks complete.

use std::{
    collections::HashSet,
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, Write},
    mem,
    sync::{Arc, Mutex},
};

use time::OffsetDateTime;
use zip::{
    CompressionMethod, DateTime, ZipWriter,
    write::{FullFileOptions, StreamWriter},
};

/// Of one part of a path. File systems allow 255, and a number may be added.
const NAME_MAX_BYTES: usize = 240;
const EXTENSION_MAX_BYTES: usize = 16;
/// The extra field for times in UTC, and its flag for the modification time.
const EXTENDED_TIMESTAMP: u16 = 0x5455;
const HAS_MTIME: u8 = 1;

/// A modification time, in seconds since 1970.
#[derive(Clone, Copy)]
pub struct Modified {
    /// By the viewer's clock.
    pub local_s: i64,
    /// `None` if the time zone is unknown.
    pub utc_s: Option<i64>,
}

pub struct Archive {
    writer: ZipWriter<StreamWriter<Output>>,
    output: Output,
}

impl Archive {
    pub fn new() -> Archive {
        let output = Output::default();
        Archive { writer: ZipWriter::new_stream(output.clone()), output }
    }

    /// `path` comes from [`Paths`].
    pub fn start_file(&mut self, path: &str, size: u64, modified: Option<Modified>) -> io::Result<()> {
        let mut options = FullFileOptions::default()
            .compression_method(CompressionMethod::Stored)
            .unix_permissions(0o644)
            .large_file(size >= u32::MAX.into())
            .last_modified_time(modified.and_then(|time| dos_time(time.local_s)).unwrap_or_default());
        if let Some(utc_s) = modified.and_then(|time| u32::try_from(time.utc_s?).ok()) {
            options.add_extra_field(
                EXTENDED_TIMESTAMP,
                [&[HAS_MTIME][..], &utc_s.to_le_bytes()].concat(),
                false,
            )?;
        }
        Ok(self.writer.start_file(path, options)?)
    }

    /// Adds bytes to the current file, and returns the next bytes of the archive.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        self.writer.write_all(bytes)?;
        Ok(self.output.take())
    }

    /// Returns the last bytes of the archive.
    pub fn finish(self) -> io::Result<Vec<u8>> {
        self.writer.finish()?;
        Ok(self.output.take())
    }
}

/// `None` before 1980.
fn dos_time(seconds: i64) -> Option<DateTime> {
    let time = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
    let (year, month) = (time.year().try_into().ok()?, time.month().into());
    DateTime::from_date_and_time(year, month, time.day(), time.hour(), time.minute(), time.second()).ok()
}

/// Shared, because the writer gives no safe access to its output.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<u8>>>);

impl Output {
    fn take(&self) -> Vec<u8> {
        mem::take(&mut self.0.lock().unwrap())
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Gives each file a path that stays inside the target directory and replaces no other file, also on file systems
/// that ignore case.
pub struct Paths {
    /// Hashes, since a path can have hundreds of folders. A collision only adds a number to a name.
    taken: HashSet<u64>,
    number: usize,
}

impl Paths {
    /// Reserves the folders of these names.
    pub fn new<'a>(names: impl Iterator<Item = &'a str>) -> Paths {
        let mut taken = HashSet::new();
        for path in names.map(safe_path) {
            taken.extend(path.match_indices('/').map(|(slash, _)| hash(&path[..slash])));
        }
        Paths { taken, number: 1 }
    }

    pub fn assign(&mut self, name: &str) -> String {
        let safe = safe_path(name);
        let (stem, extension) = split_extension(&safe);
        let mut path = safe.clone();
        while !self.taken.insert(hash(&path)) {
            self.number += 1;
            path = format!("{stem}-{}{extension}", self.number);
        }
        path
    }
}

fn hash(path: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    path.to_lowercase().hash(&mut hasher);
    hasher.finish()
}

fn safe_path(name: &str) -> String {
    name.split('/').map(safe_name).collect::<Vec<_>>().join("/")
}

/// A file name that Linux, macOS and Windows accept.
pub fn safe_name(name: &str) -> String {
    let name = name.replace(|letter: char| letter.is_control() || r#"/\:*?"<>|"#.contains(letter), "_");
    let (stem, extension) = split_extension(&name);
    let mut name =
        format!("{}{extension}", &stem[..stem.floor_char_boundary(NAME_MAX_BYTES - extension.len())]);
    // Windows drops dots and spaces at the end. This also covers `.` and `..`.
    if name.is_empty() || name.ends_with(['.', ' ']) {
        name.push('_');
    }
    let base = name.split('.').next().unwrap_or_default().trim_end().to_ascii_lowercase();
    if matches!(
        base.as_bytes(),
        b"con" | b"prn" | b"aux" | b"nul" | [b'c', b'o', b'm', b'0'..=b'9'] | [b'l', b'p', b't', b'0'..=b'9']
    ) {
        name.insert(0, '_');
    }
    name
}

fn split_extension(path: &str) -> (&str, &str) {
    let is_extension = |dot: &usize| path.len() - dot <= EXTENSION_MAX_BYTES && !path[*dot..].contains('/');
    path.split_at(path.rfind('.').filter(is_extension).unwrap_or(path.len()))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Seek, SeekFrom};

    use zip::ZipArchive;

    use super::*;

    #[test]
    fn names_change_only_where_they_must() {
        let names = ["Rom\u{e4} & 1.jpg", "a/1.jpg", "A/1.JPG", "../x", "/x", "c:\\x", "nul.jpg", "a"];
        let mut paths = Paths::new(names.into_iter());
        assert_eq!(
            names.map(|name| paths.assign(name)),
            ["Rom\u{e4} & 1.jpg", "a/1.jpg", "A/1-2.JPG", ".._/x", "_/x", "c__x", "_nul.jpg", "a-3"]
        );
    }

    #[test]
    fn random_names_get_safe_and_distinct_paths() {
        let long = "\u{e4}".repeat(100);
        let pieces = ["/", "/", ".", "..", "a", "A", "\\", " ", "\0", ":", "_", "-2", ".jpg", &long];
        for seed in 0..50 {
            let name = |index: u8| -> String {
                let random = *blake3::hash(&[seed, index]).as_bytes();
                let picks = &random[1..=usize::from(random[0] % 6)];
                picks.iter().map(|pick| pieces[usize::from(*pick) % pieces.len()]).collect()
            };
            let names: Vec<String> = (0..200).map(name).collect();
            let mut paths = Paths::new(names.iter().map(String::as_str));
            let all: HashSet<String> = names.iter().map(|name| paths.assign(name).to_lowercase()).collect();
            assert_eq!(all.len(), names.len(), "seed {seed}");
            for path in &all {
                assert!(!path.contains(['\\', ':', '\0']), "{path:?}");
                let is_safe = |part: &str| (1..=255).contains(&part.len()) && !part.ends_with(['.', ' ']);
                assert!(path.split('/').all(is_safe), "{path:?}");
                assert!(path.match_indices('/').all(|(slash, _)| !all.contains(&path[..slash])), "{path:?}");
            }
        }
    }

    #[test]
    fn a_file_can_exceed_4_gib() {
        const CHUNKS: u64 = 4_097;
        let zeros = vec![0; 1 << 20];
        let size = CHUNKS * zeros.len() as u64;
        let (mut archive, mut sparse) = (Archive::new(), tempfile::tempfile().unwrap());
        let mut save = |bytes: Vec<u8>| {
            if bytes == zeros {
                sparse.seek(SeekFrom::Current(1 << 20)).unwrap();
            } else {
                sparse.write_all(&bytes).unwrap();
            }
        };
        archive.start_file("large.mp4", size, None).unwrap();
        (0..CHUNKS).for_each(|_| save(archive.write(&zeros).unwrap()));
        archive.start_file("after.jpg", 5, None).unwrap();
        save(archive.write(b"after").unwrap());
        save(archive.finish().unwrap());

        let mut read = ZipArchive::new(sparse).unwrap();
        assert_eq!(read.by_name("large.mp4").unwrap().size(), size);
        let mut text = String::new();
        read.by_name("after.jpg").unwrap().read_to_string(&mut text).unwrap();
        assert_eq!(text, "after");
    }
}
