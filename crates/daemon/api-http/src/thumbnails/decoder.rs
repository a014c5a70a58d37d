//! The process that decodes one picture: `rusty-kvd` with an undocumented flag. `decoder_client` starts it.
//!
//! It enters its `sandbox`, reads the picture from stdin, and writes a JPEG to stdout.

use std::{
    env,
    io::{self, Read as _, Write as _},
    process::ExitCode,
};

use thumbnails::{Error, Size};

use super::sandbox;

/// The first argument, which makes `rusty-kvd` a decoder. The thumbnail's longer side in pixels may follow,
/// and then `idle`.
pub const FLAG: &str = "--make-thumbnail";
const IDLE: &str = "idle";

/// The whole environment of the process. With its first allocation, which may precede `main`, mimalloc would
/// reserve an arena of 1 GiB. That exceeds the sandbox's limit, and allocations inside it would have no limit.
pub const ENVIRONMENT: [(&str, &str); 1] = [("MIMALLOC_ARENA_RESERVE", "0")];

/// Memory for the program itself, in addition to the decoders' and the file's.
const PROGRAM_BYTES: usize = 16 << 20;

/// The CPU priority of the decoder process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// The highest niceness, for a thumbnail that a request waits for.
    Low,
    /// `SCHED_IDLE`, for background work.
    Idle,
}

/// Returns the command-line arguments that `main` parses.
pub(super) fn arguments(size: Size, priority: Priority) -> impl Iterator<Item = String> {
    [FLAG.into(), size.side().to_string()]
        .into_iter()
        .chain((priority == Priority::Idle).then(|| IDLE.into()))
}

/// The exit codes for errors in the picture. No panic, signal or shell uses these numbers.
const EXIT_CODES: [(i32, Error); 3] = [(10, Error::NoPicture), (11, Error::Damaged), (12, Error::TooLarge)];
pub(super) const EXIT_NO_SANDBOX: u8 = 13;

/// Returns the error in the picture that an exit code stands for, or `None` for any other code.
pub fn error_of(exit_code: i32) -> Option<Error> {
    EXIT_CODES.into_iter().find_map(|(code, error)| (code == exit_code).then_some(error))
}

/// Returns the exit code that reports this error.
pub fn exit_code_of(error: &Error) -> u8 {
    let known = EXIT_CODES.iter().find(|(_, other)| other == error);
    known.expect("each error has a code").0 as u8
}

/// The main function of the process.
pub fn main() -> ExitCode {
    let mut arguments = env::args().skip(2);
    let size = Size::fitting(arguments.next().and_then(|side| side.parse().ok()).unwrap_or(0));
    if arguments.next().is_some_and(|priority| priority == IDLE) {
        sandbox::use_idle_priority();
    }

    let memory_bytes = thumbnails::memory_max_bytes(size) + thumbnails::FILE_MAX_BYTES + PROGRAM_BYTES;
    if sandbox::enter(memory_bytes).is_err() {
        return ExitCode::from(EXIT_NO_SANDBOX);
    }

    match decode(size) {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => ExitCode::from(exit_code_of(&error)),
        Err(error) => {
            let _ = writeln!(io::stderr(), "rusty-kvd: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Reads the picture from stdin, and writes its thumbnail to stdout. The outer error is about the pipes, and
/// the inner one about the picture.
fn decode(size: Size) -> io::Result<Result<(), Error>> {
    // Unused capacity costs nothing, and growing would briefly take twice the memory.
    let mut picture = Vec::with_capacity(thumbnails::FILE_MAX_BYTES + 1);
    io::stdin().lock().take(thumbnails::FILE_MAX_BYTES as u64 + 1).read_to_end(&mut picture)?;

    match thumbnails::thumbnail(&picture, size) {
        Ok(jpeg) => {
            let mut output = io::stdout().lock();
            output.write_all(&jpeg)?;
            output.flush()?;
            Ok(Ok(()))
        }
        Err(error) => Ok(Err(error)),
    }
}
