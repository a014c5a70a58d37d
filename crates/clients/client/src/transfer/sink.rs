//! Where downloaded bytes are written.
//!
//! The bytes for a file wait in a separate file until they are verified. Only then does that file replace the
//! destination, or is it copied into it. Anything that is not a regular file (`/dev/null`, a named pipe, a
//! card) is written to as the bytes arrive. Bytes written to a stream cannot be taken back: it may end early
//! or with a wrong hash, and the caller reports that.

use std::io::{self, ErrorKind};
use std::os::fd::AsFd as _;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use tokio::fs::File;
use tokio::io::{AsyncSeekExt, AsyncWrite, AsyncWriteExt};
use tokio::task::spawn_blocking;

use crate::error::{Error, Kind};
use crate::meta::WallTime;
use crate::transfer::folder::{Folder, FolderFile};
use crate::transfer::partial_file::try_set_mtime;
use crate::transfer::partial_writer::PartialWriter;
use crate::transfer::target::TargetFile;
use crate::transfer::{local_io, stdio};

/// An output that takes a value's bytes in order.
pub struct Sink<'a> {
    /// The name of the output in error messages.
    name: String,
    output: Output<'a>,
    /// Whether any bytes have been passed to `write`.
    has_written: bool,
    failure: Option<ErrorKind>,
    keeps_mtime: bool,
    /// The modification time that the file gets.
    mtime: Option<SystemTime>,
}

enum Output<'a> {
    File(Box<PendingOutput>),
    FolderFile(Box<FolderFile>),
    Direct(DirectOutput),
    /// A duplicate of stdout or stderr: a stream that may be redirected to a file.
    Standard(File),
    Stream(Box<dyn AsyncWrite + Send + Unpin + 'a>),
}

/// A download to a regular file, whose bytes wait in a partial file until they are verified.
struct PendingOutput {
    writer: PartialWriter,
    target: TargetFile,
}

/// A device or a pipe, or a file that must be written in place because no separate file can be made.
struct DirectOutput {
    file: File,
    is_regular: bool,
}

impl<'a> Sink<'a> {
    /// Writes to a file, whose directory must exist. An existing file keeps its owner, its mode and its hard
    /// links. Symbolic links are followed.
    pub async fn file(path: &Path) -> Result<Sink<'static>, Error> {
        let name = path.display().to_string();
        let stream = |stream: io::Result<std::fs::File>| {
            let stream = stream.map_err(|error| Error::file(format!("cannot write {name}"), error))?;
            Ok(Sink::standard(&name, stream))
        };
        let path = path.to_path_buf();

        // If stdout is redirected to a log, opening it by name would overwrite the log from its beginning.
        match stdio::descriptor(&path) {
            Some(1) => stream(stdio::stdout()),
            Some(2) => stream(stdio::stderr()),
            descriptor => {
                let output = spawn_blocking(move || open_output(&path, descriptor.is_some()));
                match output.await.expect("opening a file does not panic") {
                    Ok(output) => Ok(Sink::new(name, output)),
                    Err(error) if error.kind() == ErrorKind::IsADirectory => {
                        let message = format!("cannot write {name}: it is a directory");
                        Err(Error::new(Kind::File, message, "name a file in it"))
                    }
                    Err(error) => Err(Error::file(format!("cannot write {name}"), error)),
                }
            }
        }
    }

    /// Writes to a stream, such as stdout. `name` identifies the stream in error messages.
    pub fn stream(name: &str, stream: impl AsyncWrite + Send + Unpin + 'a) -> Sink<'a> {
        Sink::new(name.into(), Output::Stream(Box::new(stream)))
    }

    /// Like [`Sink::stream`] for a duplicate of stdout or stderr, but also notices the failed writes that a
    /// share reports only at a close.
    #[doc(hidden)]
    pub fn standard(name: &str, stream: std::fs::File) -> Sink<'static> {
        Sink::new(name.into(), Output::Standard(File::from_std(stream)))
    }

    fn new(name: String, output: Output<'_>) -> Sink<'_> {
        Sink { name, output, has_written: false, failure: None, keeps_mtime: false, mtime: None }
    }

    /// Gives the file the modification time that was stored with the value, if there is one
    /// ([`Ready::with_mtime`](crate::Ready::with_mtime)). Has no effect on streams and devices.
    pub fn with_mtime(self) -> Sink<'a> {
        Sink { keeps_mtime: true, ..self }
    }

    /// Records the modification time that was stored with the value. Has no effect without `with_mtime`.
    pub(crate) fn set_mtime(&mut self, mtime: Option<SystemTime>) {
        self.mtime = if self.keeps_mtime { mtime } else { None };
    }

    /// Returns the kind of the latest I/O error, if there was one. A full disk needs another remedy than a
    /// file that is too large.
    pub fn failure(&self) -> Option<ErrorKind> {
        self.failure
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let is_first = !self.has_written;
        self.has_written |= !bytes.is_empty();
        let result = match &mut self.output {
            Output::File(pending) => local_io::bounded(&self.name, pending.writer.write(bytes)).await?,
            Output::FolderFile(folder_file) => {
                local_io::bounded(&self.name, folder_file.write(bytes)).await?
            }
            // The reader of a pipe, such as a pager, may take any time.
            Output::Direct(direct) => direct.write(bytes, is_first).await,
            Output::Standard(file) => file.write_all(bytes).await,
            Output::Stream(stream) => stream.write_all(bytes).await,
        };
        result.map_err(|error| self.record_failure(error))
    }

    /// Starts again at the first byte. Returns false if bytes cannot be taken back.
    pub(crate) async fn rewind(&mut self) -> Result<bool, Error> {
        let file = match &mut self.output {
            Output::File(pending) => pending.writer.file().await,
            Output::FolderFile(folder_file) => folder_file.writer.file().await,
            Output::Direct(direct) if direct.is_regular => Ok(&mut direct.file),
            Output::Direct(_) | Output::Standard(_) | Output::Stream(_) => return Ok(!self.has_written),
        };

        let truncate = async {
            let file = file?;
            file.rewind().await?;
            file.set_len(0).await
        };
        truncate.await.map(|()| true).map_err(|error| self.record_failure(error))
    }

    /// Completes the output once all bytes are written and verified. A single file is made durable, then
    /// visible. A file of a `Folder` is durable only after `Folder::sync`.
    pub(crate) async fn commit(&mut self) -> Result<(), Error> {
        let result = match &mut self.output {
            Output::File(pending) => pending.commit(self.mtime).await,
            Output::FolderFile(folder_file) => {
                let size = folder_file.writer.bytes_written;
                local_io::bounded_pass(&self.name, size, folder_file.commit(self.mtime)).await?
            }
            Output::Direct(direct) => direct.commit(!self.has_written).await,
            Output::Standard(file) => close_duplicate(file).await,
            Output::Stream(stream) => stream.flush().await,
        };
        result.map_err(|error| self.record_failure(error))
    }

    /// Remembers the kind of an I/O error, and converts the error for the caller.
    fn record_failure(&mut self, error: io::Error) -> Error {
        self.failure = Some(error.kind());
        let error = Error::file(format!("cannot write {}", self.name), error);
        // A named pipe must receive all bytes. Only a stream may end early without an error message, as in
        // `get k | head`.
        if matches!(self.output, Output::Standard(_) | Output::Stream(_)) {
            error
        } else {
            Error { kind: Kind::File, ..error }
        }
    }
}

impl Folder {
    /// Opens a file of the folder for writing, and creates any missing parents. `written` is when the value
    /// was written. It becomes the file's modification time, unless [`Sink::with_mtime`] finds a stored one.
    pub async fn sink(
        self: &Arc<Folder>,
        path: &Path,
        written: Option<WallTime>,
    ) -> Result<Sink<'static>, Error> {
        let name = self.path.join(path).display().to_string();
        let folder = self.clone();
        let path = path.to_path_buf();
        let folder_file = spawn_blocking(move || folder.create_file(&path, written)).await;
        match folder_file.expect("opening a file does not panic") {
            Ok(folder_file) => Ok(Sink::new(name, Output::FolderFile(Box::new(folder_file)))),
            Err(error) => Err(Error::file(format!("cannot write {name}"), error)),
        }
    }
}

/// Opens the kind of output that suits `path`. `is_descriptor` means that the path stands for an open file
/// descriptor, whose file must be written in place.
fn open_output(path: &Path, is_descriptor: bool) -> io::Result<Output<'static>> {
    let existing = std::fs::metadata(path).ok();
    if existing.as_ref().is_some_and(|meta| meta.is_dir()) {
        return Err(ErrorKind::IsADirectory.into());
    }

    let is_regular = existing.is_none_or(|meta| meta.is_file());
    if is_descriptor || !is_regular {
        let file = std::fs::File::options().write(true).open(path)?;
        return Ok(Output::Direct(DirectOutput { file: File::from_std(file), is_regular }));
    }

    let target = TargetFile::find(path)?;
    Ok(match target.create_partial()? {
        Some(partial) => {
            let writer = PartialWriter::new(partial)?;
            Output::File(Box::new(PendingOutput { writer, target }))
        }
        None => Output::Direct(DirectOutput { file: File::from_std(target.open()?), is_regular }),
    })
}

/// Reports the failed writes to a file that stays open, by closing a duplicate on a blocking thread.
async fn close_duplicate(file: &mut File) -> io::Result<()> {
    file.flush().await?;
    let duplicate = file.as_fd().try_clone_to_owned()?;
    spawn_blocking(move || atomic_file::close(duplicate.into())).await?
}

impl PendingOutput {
    async fn commit(&mut self, mtime: Option<SystemTime>) -> io::Result<()> {
        self.writer.file().await?.flush().await?;
        let is_replaceable = self.writer.with_partial(|partial| {
            try_set_mtime(&partial.file, mtime);
            self.target.is_replaceable_by(partial)
        })?;
        if is_replaceable {
            self.writer.file().await?.sync_all().await?;
        }

        let mut partial = self.writer.close_then(Ok).await?;
        let result = self.target.commit(&mut partial, is_replaceable, mtime);
        result.and(spawn_blocking(move || partial.close()).await?)
    }
}

impl DirectOutput {
    /// Writes the next bytes. A regular file is truncated only on the first write, so that it keeps its old
    /// content until new bytes have arrived.
    async fn write(&mut self, bytes: &[u8], is_first: bool) -> io::Result<()> {
        if is_first && self.is_regular {
            self.file.set_len(0).await?;
        }
        self.file.write_all(bytes).await
    }

    async fn commit(&mut self, is_empty: bool) -> io::Result<()> {
        // An empty value must truncate the old file too.
        self.write(b"", is_empty).await?;
        self.file.flush().await?;

        match self.file.sync_all().await {
            // Pipes and most devices store nothing that could be synced.
            Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {}
            synced => synced?,
        }
        close_duplicate(&mut self.file).await
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns the names of the entries in `dir`.
    pub fn names(dir: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(dir).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[tokio::test]
    async fn file_appears_only_on_commit() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let path = dir.join("photo");
        let mut sink = Sink::file(&path).await.unwrap();
        sink.write(b"wrong start").await.unwrap();
        assert!(!path.exists());

        assert!(sink.rewind().await.unwrap());
        sink.write(b"image").await.unwrap();
        sink.commit().await.unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"image");
        assert_eq!(names(dir), ["photo"]);
    }

    #[tokio::test]
    async fn dropped_sink_keeps_the_old_file() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let path = dir.join("photo");
        std::fs::write(&path, "old").unwrap();

        let mut sink = Sink::file(&path).await.unwrap();
        sink.write(b"new").await.unwrap();
        drop(sink);
        assert_eq!(std::fs::read(&path).unwrap(), b"old");
        assert_eq!(names(dir), ["photo"]);
    }

    #[tokio::test]
    async fn a_link_stays_a_link_and_a_name_of_full_length_works() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let long = dir.join("n".repeat(255));
        let link = dir.join("link");
        std::fs::write(&long, "old").unwrap();
        std::os::unix::fs::symlink(&long, &link).unwrap();

        let mut sink = Sink::file(&link).await.unwrap();
        sink.write(b"new").await.unwrap();
        sink.commit().await.unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read(&long).unwrap(), b"new");
    }

    #[tokio::test]
    async fn a_device_is_written_to_and_stays_a_device() {
        let mut sink = Sink::file(Path::new("/dev/null")).await.unwrap();
        sink.write(b"gone").await.unwrap();
        sink.commit().await.unwrap();
        assert!(!std::fs::metadata("/dev/null").unwrap().is_file());
        assert!(!sink.rewind().await.unwrap());
    }

    #[tokio::test]
    async fn a_missing_directory_is_a_local_error() {
        let Err(error) = Sink::file(Path::new("/nowhere/at/all")).await else { panic!("it is there") };
        assert_eq!(error.kind, Kind::File);
    }
}
