//! The process that decodes one picture: `rusty-kvd` with a flag that no manual shows.
//!
//! It reads the picture from stdin and writes a JPEG to stdout. Before it reads anything it gives up all that a
//! decoder does not need, for good: it cannot open files or sockets, take more memory or time than the largest
//! picture needs, or leave a core dump. When memory is short, the system ends it first.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    process::ExitCode,
};

use rustix::process::{Resource, Rlimit, getrlimit, setpriority_process, setrlimit};
use thumbnails::Error;

/// As the only argument.
pub const FLAG: &str = "--make-thumbnail";

/// What the decoders may take, the file, and as much again as the program has before it begins.
const MEMORY_MAX_BYTES: usize = thumbnails::MEMORY_MAX_BYTES + thumbnails::FILE_MAX_BYTES + (16 << 20);
/// Several times what the largest pictures take on a PC.
const CPU_MAX_S: u64 = 20;
const NICENESS_MAX: i32 = 19;
/// Of all processes, this one is to go first.
const OOM_SCORE_MAX: &str = "1000";

const LIMITS: [(Resource, u64); 5] = [
    (Resource::Data, MEMORY_MAX_BYTES as u64),
    (Resource::Cpu, CPU_MAX_S),
    (Resource::Nofile, 0),
    (Resource::Fsize, 0),
    (Resource::Core, 0),
];

/// Numbers that no panic, signal or shell uses.
const EXIT_CODES: [(i32, Error); 3] = [(10, Error::NoPicture), (11, Error::Damaged), (12, Error::TooLarge)];

/// What an exit code says of the picture.
pub fn error_of(exit_code: i32) -> Option<Error> {
    EXIT_CODES.into_iter().find_map(|(code, error)| (code == exit_code).then_some(error))
}

/// The exit code that says so.
pub fn exit_code_of(error: &Error) -> u8 {
    let known = EXIT_CODES.iter().find(|(_, other)| other == error);
    known.expect("each error has a code").0 as u8
}

/// The main function of the process.
pub fn main() -> ExitCode {
    match decode() {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(error)) => ExitCode::from(exit_code_of(&error)),
        Err(error) => {
            let _ = writeln!(io::stderr(), "rusty-kvd: {error}");
            ExitCode::FAILURE
        }
    }
}

fn decode() -> io::Result<Result<(), Error>> {
    confine()?;
    // Unused capacity costs nothing, and growing would briefly take twice the memory.
    let mut picture = Vec::with_capacity(thumbnails::FILE_MAX_BYTES + 1);
    io::stdin().lock().take(thumbnails::FILE_MAX_BYTES as u64 + 1).read_to_end(&mut picture)?;
    match thumbnails::thumbnail(&picture) {
        Ok(jpeg) => {
            let mut output = io::stdout().lock();
            output.write_all(&jpeg)?;
            output.flush()?;
            Ok(Ok(()))
        }
        Err(error) => Ok(Err(error)),
    }
}

fn confine() -> io::Result<()> {
    // A system that forbids these two still has the limits.
    let _ = setpriority_process(None, NICENESS_MAX);
    let _ = fs::write("/proc/self/oom_score_adj", OOM_SCORE_MAX);
    for (resource, most) in LIMITS {
        let most = Some(getrlimit(resource).maximum.map_or(most, |lower| lower.min(most)));
        setrlimit(resource, Rlimit { current: most, maximum: most })?;
    }
    Ok(())
}
