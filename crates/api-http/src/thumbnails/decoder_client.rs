//! The node's end of the process that decodes a picture.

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

pub trait PictureStream: Stream<Item = store::Result<Bytes>> + Unpin {}

impl<T: Stream<Item = store::Result<Bytes>> + Unpin> PictureStream for T {}

/// From the start of the process to its end. The picture may come from another board meanwhile.
const DECODE_TIMEOUT: Duration = Duration::from_secs(30);
/// No thumbnail is as large as this.
const THUMBNAIL_MAX_BYTES: u64 = 4 << 20;

/// The program that runs here, also after an upgrade has replaced its file.
pub fn own_program(size: Size, priority: Priority) -> Command {
    let mut program = Command::new("/proc/self/exe");
    program.arg0("rusty-kvd").args(decoder::arguments(size, priority));
    program
}

/// Has a picture decoded by the program, which is ended if it takes too long.
pub async fn make(program: Command, picture: impl PictureStream) -> Result<Bytes, ThumbnailError> {
    make_within(DECODE_TIMEOUT, program, picture).await
}

async fn make_within(
    time_limit: Duration,
    program: Command,
    mut picture: impl PictureStream,
) -> Result<Bytes, ThumbnailError> {
    let Some(Ok(beginning)) = picture.next().await else { return Err(ThumbnailError::Busy) };
    // Most files that are no pictures need neither be read to their end nor cost a process.
    if !thumbnails::is_picture(&beginning) {
        return Err(thumbnails::Error::NoPicture.into());
    }
    timeout(time_limit, decode(program, beginning, picture)).await.unwrap_or_else(|_| {
        log::info!("a picture took too long to decode; it has no thumbnail for now");
        Err(thumbnails::Error::TooLarge.into())
    })
}

async fn decode(
    mut program: Command,
    beginning: Bytes,
    mut picture: impl PictureStream,
) -> Result<Bytes, ThumbnailError> {
    let report_failure = |error: std::io::Error| {
        log::warn!(error:%; "the process that makes thumbnails does not work");
        ThumbnailError::Busy
    };
    // It inherits no file or socket: each of the node's is closed when a program starts.
    let mut process = program
        .env_clear()
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .map_err(report_failure)?;
    let mut input = process.stdin.take().expect("piped");
    let output = process.stdout.take().expect("piped");
    let feed = async move {
        let mut next = Some(Ok(beginning));
        while let Some(chunk) = next {
            // A picture that cannot be read to its end must not look like one that was cut short.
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
        // It says nothing of the picture.
        Some(1) => return Err(report_failure(std::io::Error::other("it failed"))),
        Some(code) if code == i32::from(decoder::EXIT_NO_SANDBOX) => {
            static WARNING: Once = Once::new();
            WARNING.call_once(|| log::warn!("{}", ThumbnailError::NoSandbox));
            return Err(ThumbnailError::NoSandbox);
        }
        Some(code) => decoder::error_of(code).unwrap_or(thumbnails::Error::Damaged),
        // It was ended at one of its limits.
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
            // It may end before it has read everything.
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
        // On a busy machine it may be ended before it has written its id.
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
