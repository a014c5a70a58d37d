//! Where the bytes of an upload come from, and whether they can be read again.
//!
//! A retry needs the same bytes once more. Bytes in memory and files can be read again. Of a pipe, the first
//! `REPLAY_BYTES` are kept, which covers what is sent to a node before it says that another one leads.

use std::fs::Metadata;
use std::io::Seek as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use bytes::{Bytes, BytesMut};
use tokio::fs::File;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncSeekExt};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::error::{Error, Kind};
use crate::transfer::change_detection::{MonitoredFile, read_stable};
use crate::transfer::{local_io, stdio};
use crate::{CHUNK_BYTES, INLINE_VALUE_BYTES};

const REPLAY_BYTES: usize = 4 * 1024 * 1024;
/// Files up to this size, as most pictures are, are read in one go and sent from memory.
const BUFFERED_MAX_BYTES: u64 = 512 * 1024;
/// How long to wait for the type of a file that does not open.
const STAT_TIMEOUT: Duration = Duration::from_secs(1);

/// A value to store.
pub enum Source {
    Bytes(Bytes),
    File(PathBuf),
    /// A stream that is read once, to its end. The string is its name in error messages.
    Pipe(String, Box<dyn AsyncRead + Send + Unpin>),
}

/// A value about to be sent.
pub(crate) enum OpenedSource {
    Inline(Bytes),
    Large(ChunkReader),
}

/// Reads a value larger than 64 KiB in chunks, and can start over if its input allows that.
pub(crate) struct ChunkReader {
    /// The name of the input in error messages.
    name: String,
    /// Total number of bytes, if known beforehand.
    pub size: Option<u64>,
    /// The hash of all bytes, if they were read already and cannot change any more.
    pub hash: Option<blake3::Hash>,
    input: Input,
    /// Bytes handed out since the last rewind.
    position: u64,
}

enum Input {
    Bytes(Bytes),
    File(Box<MonitoredFile>),
    /// A file whose content the system generates as it is read.
    Generated(Box<MonitoredFile>),
    Pipe(ReplayablePipe),
}

/// A pipe that keeps its first `REPLAY_BYTES`, so that they can be read again.
struct ReplayablePipe {
    pipe: Box<dyn AsyncRead + Send + Unpin>,
    /// The first chunks, for a retry.
    kept: Vec<Bytes>,
    kept_bytes: usize,
    /// Index in `kept` of the chunk to hand out next.
    next: usize,
    /// Whether some bytes were handed out without being kept, which makes a replay impossible.
    has_overflowed: bool,
    /// Bytes read that are not a whole chunk yet. They are kept here and not in the future that reads them,
    /// because an answer of the node may cancel that future at any time.
    partial: BytesMut,
}

impl Source {
    /// Reads as much as is needed to decide whether the value is sent inline or as a stream.
    pub(crate) async fn open(self) -> Result<OpenedSource, Error> {
        match self {
            Source::Bytes(bytes) if bytes.len() <= INLINE_VALUE_BYTES => Ok(OpenedSource::Inline(bytes)),
            Source::Bytes(bytes) => Ok(OpenedSource::Large(ChunkReader::new(
                "the value",
                Some(bytes.len() as u64),
                Input::Bytes(bytes),
            ))),
            Source::File(path) => Ok(open_file(&path).await?.0),
            Source::Pipe(name, pipe) => open_pipe(name, pipe).await,
        }
    }
}

impl ChunkReader {
    fn new(name: impl Into<String>, size: Option<u64>, input: Input) -> ChunkReader {
        ChunkReader { name: name.into(), size, hash: None, input, position: 0 }
    }

    /// Returns the next chunk of at most [`CHUNK_BYTES`], or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let read = match &mut self.input {
            Input::Bytes(all) => {
                let rest = all.slice(self.position as usize..);
                Ok(rest.slice(..rest.len().min(CHUNK_BYTES)))
            }
            Input::File(monitored) | Input::Generated(monitored) => {
                local_io::bounded(&self.name, read_up_to(&mut monitored.file, CHUNK_BYTES)).await?
            }
            Input::Pipe(pipe) => local_io::bounded(&self.name, pipe.next()).await?,
        };
        let chunk = read.map_err(|error| Error::file(format!("cannot read {}", self.name), error))?;

        self.position += chunk.len() as u64;
        if let Input::File(monitored) = &self.input {
            if self.position > monitored.size() {
                return Err(changed_error(&self.name));
            }
            if chunk.is_empty() && self.position < monitored.size() {
                return Err(early_end_error(&self.name, monitored, self.position).await);
            }
        }
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }

    /// Starts again at the first byte. Returns false if that byte is no longer available.
    pub async fn rewind(&mut self) -> Result<bool, Error> {
        self.position = 0;
        match &mut self.input {
            Input::Bytes(_) => Ok(true),
            Input::File(monitored) | Input::Generated(monitored) => {
                let result = local_io::bounded(&self.name, monitored.file.rewind()).await?;
                result
                    .map(|_| true)
                    .map_err(|error| Error::file(format!("cannot read {} again", self.name), error))
            }
            Input::Pipe(pipe) => {
                pipe.next = 0;
                Ok(!pipe.has_overflowed)
            }
        }
    }

    /// Checks after the last chunk that the bytes read, which have this hash, were the file's content at a
    /// single point in time. Bytes from memory or from a pipe always pass.
    pub async fn confirm(&mut self, hash: &blake3::Hash) -> Result<(), Error> {
        let is_consistent = match &mut self.input {
            Input::File(monitored) => {
                local_io::bounded_pass(&self.name, monitored.size(), monitored.is_consistent(hash)).await?
            }
            // A file that was empty at first and now has a size is being written.
            Input::Generated(monitored) => monitored.is_generated(self.position).await,
            Input::Bytes(_) | Input::Pipe(_) => Ok(true),
        };
        match is_consistent {
            Ok(true) => Ok(()),
            Ok(false) => Err(changed_error(&self.name)),
            Err(error) => Err(Error::file(format!("cannot read {} again", self.name), error)),
        }
    }
}

impl Drop for ChunkReader {
    fn drop(&mut self) {
        if let Input::File(file) | Input::Generated(file) =
            std::mem::replace(&mut self.input, Input::Bytes(Bytes::new()))
        {
            local_io::drop_in_background(file);
        }
    }
}

impl ReplayablePipe {
    /// Returns the next chunk, from the kept ones or else from the pipe. An empty chunk means the end.
    async fn next(&mut self) -> std::io::Result<Bytes> {
        if let Some(chunk) = self.kept.get(self.next) {
            self.next += 1;
            return Ok(chunk.clone());
        }

        while self.partial.len() < CHUNK_BYTES {
            let mut rest = (&mut self.pipe).take((CHUNK_BYTES - self.partial.len()) as u64);
            if rest.read_buf(&mut self.partial).await? == 0 {
                break;
            }
        }
        let chunk = std::mem::take(&mut self.partial).freeze();

        if self.has_overflowed || self.kept_bytes + chunk.len() > REPLAY_BYTES {
            self.has_overflowed |= !chunk.is_empty();
        } else if !chunk.is_empty() {
            self.kept_bytes += chunk.len();
            self.kept.push(chunk.clone());
            self.next += 1;
        }
        Ok(chunk)
    }
}

/// The result of trying to read a file into memory.
enum ProbedFile {
    /// The whole content of a small file, and its hash.
    Buffered(Bytes, blake3::Hash),
    /// A file that has yet to be read: it is large, empty, not regular, changing, or generated by the system.
    Other(std::fs::File),
}

/// Opens a file, and reads it if it is small. One blocking task does both, because small files come by the
/// thousands.
fn probe(path: &Path) -> std::io::Result<(ProbedFile, Metadata)> {
    let mut file = std::fs::File::open(path)?;
    let meta = file.metadata()?;
    if meta.is_file() && (1..=BUFFERED_MAX_BYTES).contains(&meta.len()) {
        if let Some((bytes, hash)) = read_stable(&mut file)? {
            return Ok((ProbedFile::Buffered(bytes, hash), meta));
        }
        file.rewind()?;
    }
    Ok((ProbedFile::Other(file), meta))
}

/// Opens a file for an upload. Also returns its modification time, if it is a regular file.
pub(crate) async fn open_file(path: &Path) -> Result<(OpenedSource, Option<SystemTime>), Error> {
    let owned_path = path.to_path_buf();
    let name = path.display().to_string();
    let mut probing = spawn_blocking(move || probe(&owned_path));
    let probed = match local_io::bounded(&name, &mut probing).await {
        Err(_) if is_named_pipe(path).await => probing.await,
        probed => probed?,
    };
    let probed = probed.expect("reading a file does not panic");
    let (probed, meta) = probed.map_err(|error| Error::file(format!("cannot read {name}"), error))?;

    // A pipe may wait any time for its writer, and for its first bytes.
    if !meta.is_file() {
        return Ok((open_probed(path, probed, meta).await?, None));
    }
    let mtime = meta.modified().ok();
    let size = meta.len();
    Ok((local_io::bounded_pass(&name, size, open_probed(path, probed, meta)).await??, mtime))
}

/// Returns false also if the file system does not answer within `STAT_TIMEOUT`.
async fn is_named_pipe(path: &Path) -> bool {
    let meta = timeout(STAT_TIMEOUT, tokio::fs::metadata(path)).await;
    matches!(meta, Ok(Ok(meta)) if meta.file_type().is_fifo())
}

/// Decides whether a probed file is sent inline or as a stream, and how changes to it are detected.
async fn open_probed(path: &Path, probed: ProbedFile, meta: Metadata) -> Result<OpenedSource, Error> {
    let name = path.display().to_string();
    let read_error = |error| Error::file(format!("cannot read {name}"), error);

    let file = match probed {
        ProbedFile::Buffered(bytes, _) if bytes.len() <= INLINE_VALUE_BYTES => {
            return Ok(OpenedSource::Inline(bytes));
        }
        ProbedFile::Buffered(bytes, hash) => {
            let mut reader = ChunkReader::new(name, Some(bytes.len() as u64), Input::Bytes(bytes));
            reader.hash = Some(hash);
            return Ok(OpenedSource::Large(reader));
        }
        ProbedFile::Other(file) => File::from_std(file),
    };

    if meta.is_dir() {
        return Err(Error::new(Kind::File, format!("cannot read {name}: it is a directory"), "name a file"));
    }
    if !meta.is_file() {
        if stdio::descriptor(path) == Some(0) {
            // Fails if stdin is closed. Rust has opened `/dev/null` in its place, which would read as empty.
            stdio::stdin().map_err(read_error)?;
        }
        return open_pipe(name, Box::new(file)).await;
    }

    // The size of a generated file means nothing, so only reading shows whether the value fits inline.
    let mut monitored = MonitoredFile::new(file).await.map_err(read_error)?;
    let first_bytes = read_up_to(&mut monitored.file, INLINE_VALUE_BYTES + 1).await.map_err(read_error)?;
    if first_bytes.len() <= INLINE_VALUE_BYTES {
        let bytes_read = first_bytes.len() as u64;
        let is_generated = monitored.is_generated(bytes_read).await.map_err(read_error)?;
        if !is_generated && bytes_read < monitored.size() {
            return Err(early_end_error(&name, &monitored, bytes_read).await);
        }

        let is_consistent =
            is_generated || monitored.is_consistent(&blake3::hash(&first_bytes)).await.map_err(read_error)?;
        return if is_consistent { Ok(OpenedSource::Inline(first_bytes)) } else { Err(changed_error(&name)) };
    }

    monitored.file.rewind().await.map_err(read_error)?;
    if monitored.size() == 0 {
        return Ok(OpenedSource::Large(ChunkReader::new(name, None, Input::Generated(Box::new(monitored)))));
    }
    if monitored.settle().await.map_err(read_error)? {
        Ok(OpenedSource::Large(ChunkReader::new(
            name,
            Some(monitored.size()),
            Input::File(Box::new(monitored)),
        )))
    } else {
        Err(changed_error(&name))
    }
}

fn changed_error(name: &str) -> Error {
    Error::new(Kind::File, format!("{name} changed while it was read"), "upload it when nobody writes to it")
}

/// Explains why a file has ended before its size: it has shrunk, or its rest is unreadable.
async fn early_end_error(name: &str, monitored: &MonitoredFile, bytes_read: u64) -> Error {
    if let Ok(Ok(true)) = local_io::bounded(name, monitored.has_new_mtime()).await {
        return changed_error(name);
    }
    let message = format!("cannot read {name}: it ends after {bytes_read} of its {} bytes", monitored.size());
    Error::new(Kind::File, message, "check the disk or share that holds it")
}

/// Reads enough of a pipe to decide whether its value is sent inline or as a stream.
async fn open_pipe(name: String, mut pipe: Box<dyn AsyncRead + Send + Unpin>) -> Result<OpenedSource, Error> {
    let first_bytes = read_up_to(&mut pipe, INLINE_VALUE_BYTES + 1)
        .await
        .map_err(|error| Error::file(format!("cannot read {name}"), error))?;
    if first_bytes.len() <= INLINE_VALUE_BYTES {
        return Ok(OpenedSource::Inline(first_bytes));
    }

    let kept_bytes = first_bytes.len();
    let pipe = ReplayablePipe {
        pipe,
        kept: vec![first_bytes],
        kept_bytes,
        next: 0,
        has_overflowed: false,
        partial: BytesMut::new(),
    };
    Ok(OpenedSource::Large(ChunkReader::new(name, None, Input::Pipe(pipe))))
}

/// Reads until `limit` bytes are there or the end is reached.
pub async fn read_up_to(input: &mut (impl AsyncRead + Unpin), limit: usize) -> std::io::Result<Bytes> {
    let mut buffer = BytesMut::with_capacity(limit);
    let mut input = input.take(limit as u64);
    // A full buffer would grow for the next read.
    while buffer.len() < limit && input.read_buf(&mut buffer).await? > 0 {}
    Ok(buffer.freeze())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    fn pipe(len: usize) -> Source {
        Source::Pipe("stdin".into(), Box::new(std::io::Cursor::new(vec![7; len])))
    }

    /// Opens a source that must be too large to be sent inline.
    async fn large(source: Source) -> ChunkReader {
        match source.open().await.unwrap() {
            OpenedSource::Large(reader) => reader,
            OpenedSource::Inline(bytes) => panic!("{} bytes are inline", bytes.len()),
        }
    }

    /// Reads all remaining chunks, and returns their total size.
    async fn drain(reader: &mut ChunkReader) -> usize {
        let mut total = 0;
        while let Some(chunk) = reader.next().await.unwrap() {
            assert!(chunk.len() <= CHUNK_BYTES);
            total += chunk.len();
        }
        total
    }

    #[tokio::test]
    async fn sixty_four_kib_go_inline_one_byte_more_does_not() {
        for len in [0, 1, INLINE_VALUE_BYTES] {
            let OpenedSource::Inline(bytes) = pipe(len).open().await.unwrap() else {
                panic!("{len} bytes are large")
            };
            assert_eq!(bytes.len(), len);
        }

        let len = INLINE_VALUE_BYTES + 1;
        assert_eq!(drain(&mut large(pipe(len)).await).await, len);
        assert_eq!(drain(&mut large(Source::Bytes(vec![1; len].into())).await).await, len);
    }

    #[tokio::test]
    async fn a_pipe_can_be_read_again_until_it_has_given_too_much() {
        let mut small = large(pipe(1_000_000)).await;
        for _ in 0..3 {
            assert_eq!(drain(&mut small).await, 1_000_000);
            assert!(small.rewind().await.unwrap());
        }

        let mut big = large(pipe(REPLAY_BYTES + CHUNK_BYTES + 1)).await;
        big.next().await.unwrap();
        assert!(big.rewind().await.unwrap());
        assert_eq!(drain(&mut big).await, REPLAY_BYTES + CHUNK_BYTES + 1);
        assert!(!big.rewind().await.unwrap());
    }

    #[tokio::test]
    async fn a_read_cut_short_loses_no_byte() {
        let (mut far, near) = tokio::io::duplex(64);
        let feeding = tokio::spawn(async move {
            for n in 0..200_000_u32 {
                tokio::io::AsyncWriteExt::write_all(&mut far, &[n as u8]).await.unwrap();
            }
        });

        let mut reader = large(Source::Pipe("stdin".into(), Box::new(near))).await;
        let mut received = Vec::new();
        loop {
            // Polls the read a few times and then drops it, as happens when an answer arrives meanwhile.
            let result = tokio::time::timeout(std::time::Duration::from_micros(300), reader.next()).await;
            match result {
                Err(_) => continue,
                Ok(chunk) => match chunk.unwrap() {
                    Some(chunk) => received.extend_from_slice(&chunk),
                    None => break,
                },
            }
        }

        feeding.await.unwrap();
        assert_eq!(received.len(), 200_000);
        assert!(received.iter().enumerate().all(|(n, byte)| *byte == n as u8));
    }

    #[tokio::test]
    async fn a_picture_is_sent_from_memory_as_it_was_when_it_was_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, vec![1; 200_000]).unwrap();
        let mut reader = large(Source::File(path.clone())).await;
        std::fs::write(&path, vec![2; 300_000]).unwrap();
        assert_eq!(reader.hash, Some(blake3::hash(&[1; 200_000])));
        assert_eq!(drain(&mut reader).await, 200_000);
        assert!(reader.rewind().await.unwrap());
        assert_eq!(drain(&mut reader).await, 200_000);
    }

    #[tokio::test]
    async fn a_file_that_grows_meanwhile_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, vec![1; 1_000_000]).unwrap();
        let mut reader = large(Source::File(path.clone())).await;
        assert_eq!(drain(&mut reader).await, 1_000_000);
        assert!(reader.rewind().await.unwrap());

        std::fs::write(&path, vec![1; 1_000_001]).unwrap();
        let error = loop {
            match reader.next().await {
                Ok(chunk) => assert!(chunk.is_some(), "it has one byte more than it had"),
                Err(error) => break error,
            }
        };
        assert_eq!(error.kind, Kind::File);
    }

    #[tokio::test]
    async fn only_a_new_mtime_shows_that_a_file_has_shrunk() {
        for (mtime_s, expected) in [(1, "ends after 0 of its 1000000 bytes"), (2, "changed while")] {
            let temp = tempfile::NamedTempFile::new().unwrap();
            let resize = |size, mtime_s| {
                temp.as_file().set_len(size).unwrap();
                temp.as_file().set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(mtime_s)).unwrap();
            };
            resize(1_000_000, 1);
            let mut reader = large(Source::File(temp.path().into())).await;
            resize(0, mtime_s);
            let error = reader.next().await.unwrap_err();
            assert!(error.message.contains(expected), "{error}");
        }
    }

    /// Reads a file that was written an hour ago or just now, while `meanwhile` happens to it. Returns
    /// whether the bytes read are accepted.
    async fn is_accepted(is_old: bool, meanwhile: impl FnOnce(&Path, SystemTime)) -> bool {
        const HOUR: std::time::Duration = std::time::Duration::from_secs(3_600);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, vec![1; 1_000_000]).unwrap();
        let time = SystemTime::now() - if is_old { HOUR } else { std::time::Duration::ZERO };
        std::fs::File::options().write(true).open(&path).unwrap().set_modified(time).unwrap();

        let mut reader = large(Source::File(path.clone())).await;
        let mut hasher = blake3::Hasher::new();
        hasher.update(&reader.next().await.unwrap().unwrap());
        meanwhile(&path, time);
        while let Some(chunk) = reader.next().await.unwrap() {
            hasher.update(&chunk);
        }

        let result = reader.confirm(&hasher.finalize()).await;
        result.map_err(|error| assert_eq!(error.kind, Kind::File)).is_ok()
    }

    #[tokio::test]
    async fn a_mixture_of_two_states_of_a_file_is_refused() {
        let writable = |path: &Path| std::fs::File::options().write(true).open(path).unwrap();
        let rewrite = |path: &Path| writable(path).write_all_at(&[2; 1_000_000], 0).unwrap();
        for is_old in [true, false] {
            assert!(is_accepted(is_old, |_, _| {}).await);
            assert!(!is_accepted(is_old, |path, _| rewrite(path)).await);
            // A program that copies timestamps does this. Two changes within one clock tick look the same.
            let keep_time = |path: &Path, time| {
                rewrite(path);
                writable(path).set_modified(time).unwrap();
            };
            assert!(!is_accepted(is_old, keep_time).await);
        }
    }

    #[tokio::test]
    async fn a_file_that_is_replaced_or_renamed_meanwhile_is_read_to_its_end() {
        for is_old in [true, false] {
            let replace = |path: &Path, _| {
                let new = path.with_extension("new");
                std::fs::write(&new, vec![2; 1_000_000]).unwrap();
                std::fs::rename(new, path).unwrap();
            };
            assert!(is_accepted(is_old, replace).await);
            let readable = std::os::unix::fs::PermissionsExt::from_mode(0o444);
            assert!(is_accepted(is_old, |path, _| std::fs::set_permissions(path, readable).unwrap()).await);
        }
    }

    #[tokio::test]
    async fn proc_and_sys_files_are_read() {
        for path in ["/proc/self/status", "/sys/kernel/mm/transparent_hugepage/enabled", "/proc/uptime"] {
            if !Path::new(path).exists() {
                continue;
            }
            let opened = Source::File(path.into()).open().await.unwrap();
            let OpenedSource::Inline(bytes) = opened else { panic!("{path} is large") };
            assert!(!bytes.is_empty(), "{path}");
        }
    }

    /// A camera creates the file first and fills it afterwards.
    #[tokio::test]
    async fn a_file_that_is_filled_while_it_is_read_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        std::fs::write(&path, "").unwrap();
        let monitored = MonitoredFile::new(File::open(&path).await.unwrap()).await.unwrap();
        std::fs::write(&path, vec![1; 200_000]).unwrap();
        let mut reader = ChunkReader::new("photo", None, Input::Generated(Box::new(monitored)));
        assert_eq!(drain(&mut reader).await, 200_000);
        let hash = blake3::hash(&[1; 200_000]);
        assert_eq!(reader.confirm(&hash).await.unwrap_err().kind, Kind::File);
    }

    #[tokio::test]
    async fn a_file_that_is_not_there_is_a_local_error() {
        let Err(error) = Source::File("/nowhere/at/all".into()).open().await else { panic!("it is there") };
        assert_eq!(error.kind, Kind::File);
        assert!(error.message.contains("/nowhere/at/all"));
        let Err(error) = Source::File("/".into()).open().await else { panic!("it is a file") };
        assert!(error.message.contains("directory"));
    }
}
