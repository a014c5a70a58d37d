//! Runs the decoder process (`super::decoder`): streams a picture to it, and collects the thumbnail or the
//! error.

use std::{process::Stdio, sync::Once, time::Duration};

use bytes::Bytes;
use thumbnails::Size;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    process::Command,
    time::timeout,
};
use tokio_stream::{Stream, StreamExt as _};

use super::{
    ThumbnailError,
    decoder::{self, Priority},
};

/// The bytes of a stored picture, in chunks.
pub trait PictureStream: Stream<Item = store::Result<Bytes>> + Unpin {}

impl<T: Stream<Item = store::Result<Bytes>> + Unpin> PictureStream for T {}

/// How long the process may run, including the time to fetch the picture from another board.
const DECODE_TIMEOUT: Duration = Duration::from_secs(30);
/// The most output that is read from the process. No thumbnail is this large.
const THUMBNAIL_MAX_BYTES: u64 = 4 << 20;

/// Returns the command that starts this program as a decoder. `/proc/self/exe` is the running version, even
/// after an upgrade has replaced its file.
pub fn own_program(size: Size, priority: Priority) -> Command {
    let mut program = Command::new("/proc/self/exe");
    program.arg0("rusty-kvd").args(decoder::arguments(size, priority));
    program
}

/// Runs `program` on the picture, and returns the thumbnail. After `DECODE_TIMEOUT` the process is killed,
/// and the picture counts as too large.
pub async fn make(program: Command, picture: impl PictureStream) -> Result<Bytes, ThumbnailError> {
    make_within(DECODE_TIMEOUT, program, picture).await
}

async fn make_within(
    time_limit: Duration,
    program: Command,
    mut picture: impl PictureStream,
) -> Result<Bytes, ThumbnailError> {
    let Some(Ok(beginning)) = picture.next().await else { return Err(ThumbnailError::Busy) };
    // The first bytes rule out most other files, without reading the rest or starting a process.
    if !thumbnails::is_picture(&beginning) {
        return Err(thumbnails::Error::NoPicture.into());
    }

    timeout(time_limit, decode(program, beginning, picture)).await.unwrap_or_else(|_| {
        log::info!("a picture took too long to decode; it has no thumbnail for now");
        Err(thumbnails::Error::TooLarge.into())
    })
}

/// Pipes `beginning` and the rest of the picture through the process. Dropping the future kills the process.
async fn decode(
    mut program: Command,
    beginning: Bytes,
    mut picture: impl PictureStream,
) -> Result<Bytes, ThumbnailError> {
    let report_failure = |error: std::io::Error| {
        log::warn!(error:%; "the process that makes thumbnails does not work");
        ThumbnailError::Busy
    };

    // The process inherits no files or sockets, because the node opens all of them with close-on-exec.
    let mut process = program
        .env_clear()
        .envs(decoder::ENVIRONMENT)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .map_err(report_failure)?;
    let mut input = process.stdin.take().expect("piped");
    let output = process.stdout.take().expect("piped");

    // Write and read concurrently, so that a full pipe cannot block both processes.
    let feed = async move {
        let mut next = Some(Ok(beginning));
        while let Some(chunk) = next {
            // A failed read from the store must not look like a truncated picture.
            let chunk = chunk.map_err(|_| ThumbnailError::Busy)?;
            // A process that has seen enough closes its end, and its exit code says why.
            if input.write_all(&chunk).await.is_err() {
                break;
            }
            next = picture.next().await;
        }
        Ok(())
    };
    let read = async {
        let mut jpeg = Vec::new();
        let read = output.take(THUMBNAIL_MAX_BYTES).read_to_end(&mut jpeg).await;
        read.map(|_| jpeg).map_err(report_failure)
    };
    let ((), jpeg) = tokio::try_join!(feed, read)?;

    let status = process.wait().await.map_err(report_failure)?;
    let error = match status.code() {
        Some(0) => return Ok(jpeg.into()),
        // An I/O error in the process says nothing about the picture.
        Some(1) => return Err(report_failure(std::io::Error::other("it failed"))),
        Some(code) if code == i32::from(decoder::EXIT_NO_SANDBOX) => {
            static WARNING: Once = Once::new();
            WARNING.call_once(|| log::warn!("{}", ThumbnailError::NoSandbox));
            return Err(ThumbnailError::NoSandbox);
        }
        Some(code) => decoder::error_of(code).unwrap_or(thumbnails::Error::Damaged),
        // A signal has killed the process, normally at one of its resource limits.
        None => thumbnails::Error::TooLarge,
    };
    log::debug!(status:%, error:%; "no thumbnail");
    Err(error.into())
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use thumbnails::Error;

    use super::*;

    /// Enough to look like a JPEG, and more than a pipe holds.
    const PICTURE: &[u8] = &[0xFF; 300_000];

    fn shell(script: &str) -> Command {
        let mut shell = Command::new("/bin/sh");
        shell.arg("-c").arg(script);
        shell
    }

    fn picture<const N: usize>(chunks: [store::Result<&'static [u8]>; N]) -> impl PictureStream {
        tokio_stream::iter(chunks.map(|chunk| chunk.map(Bytes::from_static)))
    }

    fn intact() -> impl PictureStream {
        picture([Ok(&[0xFF, 0xD8, 0xFF]), Ok(PICTURE)])
    }

    #[tokio::test]
    async fn the_picture_goes_in_and_the_thumbnail_comes_out() {
        assert_eq!(make(shell("wc -c"), intact()).await.unwrap().trim_ascii(), b"300003");
    }

    #[tokio::test]
    async fn exit_codes_map_to_errors() {
        for error in [Error::NoPicture, Error::Damaged, Error::TooLarge] {
            let code = decoder::exit_code_of(&error);
            // The process may exit before it has read everything.
            assert_eq!(make(shell(&format!("exit {code}")), intact()).await, Err(error.into()));
        }
        assert_eq!(make(shell("exit 101"), intact()).await, Err(Error::Damaged.into()), "a panic");
        assert_eq!(make(shell("kill -9 $$"), intact()).await, Err(Error::TooLarge.into()), "a limit");
        let no_sandbox = shell(&format!("exit {}", decoder::EXIT_NO_SANDBOX));
        assert_eq!(make(no_sandbox, intact()).await, Err(ThumbnailError::NoSandbox));
    }

    #[tokio::test]
    async fn a_decoder_that_hangs_is_ended() {
        let dir = tempfile::tempdir().unwrap();
        let mark = dir.path().join("pid");
        let script = format!("echo $$ > {}; exec sleep 1000", mark.display());

        let mut limit = Duration::from_millis(500);
        // On a busy machine the process may be killed before it has written its id.
        let process = loop {
            assert_eq!(make_within(limit, shell(&script), intact()).await, Err(Error::TooLarge.into()));
            match std::fs::read_to_string(&mark) {
                Ok(process) if process.ends_with('\n') => break process,
                _ => limit *= 2,
            }
            assert!(limit < Duration::from_secs(60), "it never starts");
        };

        let begun = Instant::now();
        while std::path::Path::new("/proc").join(process.trim()).exists() {
            assert!(begun.elapsed() < Duration::from_secs(10), "the process is still there");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    #[tokio::test]
    async fn what_cannot_be_read_now_is_not_held_against_the_picture() {
        let gone = || Err(store::Error::NotFound);
        assert_eq!(make(shell("cat"), picture([gone()])).await, Err(ThumbnailError::Busy));
        let cut = picture([Ok(&[0xFF, 0xD8, 0xFF]), gone()]);
        assert_eq!(make(shell("cat"), cut).await, Err(ThumbnailError::Busy));
        assert_eq!(make(Command::new("/nowhere"), intact()).await, Err(ThumbnailError::Busy));
        assert_eq!(make(shell("exit 1"), intact()).await, Err(ThumbnailError::Busy));
    }

    #[tokio::test]
    async fn other_files_start_no_process() {
        let text = picture([Ok(b"Not a picture, but a text")]);
        assert_eq!(make(Command::new("/nowhere"), text).await, Err(Error::NoPicture.into()));
    }
}
