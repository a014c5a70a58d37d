//! Drives rclone by starting one process, a *run*, for each request. This reaches every service.
//!
//! No run lists a folder at the remote, so the cost does not grow with the copy. Sending a picture takes up
//! to 3 requests on S3, of which one is the upload. It takes 7 with rclone's `b2` backend, which logs in at
//! each run. The checks in `copy::audit` come on top.

use std::{
    collections::HashMap,
    env,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    process::{Output, Stdio},
    sync::Arc,
};

use serde::Deserialize;
use tempfile::TempDir;
use tokio::{io::AsyncReadExt as _, process::Command};

use super::common::{
    config::{Destination, join, split_remote},
    disk::{self, LocalDisk},
    rclone_log::{RcloneResult, UploadSource, is_damage, is_refused, is_withheld, remote_error},
};
use crate::commands::mirror::machine::{cannot_stage, temp_dir_in_memory};
use crate::terminal::text::clean;
use client::{Error, Kind};

/// The most names that one run may look up. If all lookups fail, rclone 1.60 hangs with more than twice as
/// many names as it has checkers.
pub const LOOKUP_NAMES_MAX: usize = 16;
const READ_BUFFER_BYTES: usize = 64 << 10;
/// The verb for a credential that may not look files up. rclone tries anyway, and takes the name to be free.
pub const ADD: &str = "copy --immutable";
/// The verb for names that were found free. It may replace existing files.
pub const WRITE_UNCHECKED: &str = "copy --no-check-dest --s3-no-head-object";

/// The options of every run that reaches the remote.
///
/// Only the debug log names a file that was there already. Preallocation would leave an empty file at each
/// attempt on a full disk. The last two options let a credential work that may only add objects.
const OPTIONS: &str = "--no-traverse --no-update-modtime --retries=1 --use-json-log --log-level=DEBUG --stats=0 \
                       --local-no-preallocate --s3-no-check-bucket --s3-no-head";
/// Environment defaults for a streamed file.
///
/// Object lock demands checksums, which rclone computes for a stream only in a multipart upload. While a part
/// passes a slow link, the stream is idle, and must not time out.
const STREAM_DEFAULTS: [(&str, &str); 2] = [("RCLONE_S3_UPLOAD_CUTOFF", "0"), ("RCLONE_TIMEOUT", "30m")];
/// Environment defaults that save memory, and make rclone give up early on a remote that is down. The user's
/// environment overrides them.
const DEFAULTS: [(&str, &str); 7] = [
    ("GOGC", "20"),
    ("RCLONE_BUFFER_SIZE", "0"),
    ("RCLONE_MULTI_THREAD_STREAMS", "0"),
    ("RCLONE_S3_UPLOAD_CONCURRENCY", "1"),
    ("RCLONE_LOW_LEVEL_RETRIES", "3"),
    ("RCLONE_CONTIMEOUT", "10s"),
    ("RCLONE_TIMEOUT", "60s"),
];

/// The rclone program, set up for one destination.
pub struct Rclone {
    /// The destination: an rclone remote such as `offsite:cams`, or a local folder.
    to: String,
    bwlimit: Option<String>,
    /// rclone's configuration file; `None` leaves the choice to rclone.
    config: Option<PathBuf>,
    /// `None` if the destination is on another machine.
    pub disk: Option<Arc<LocalDisk>>,
}

/// The result of reading a file at the remote. A missing file reads as empty.
pub enum ReadOutcome {
    Hash(blake3::Hash),
    /// The file cannot be decrypted.
    Damaged,
    /// The credential may not read the file, or the file is archived.
    Withheld,
    Failed(String),
}

/// An entry in the output of `rclone lsjson`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    path: String,
    size: i64,
}

impl Rclone {
    /// Sets up rclone for the destination `to`, and resolves that in rclone's configuration. Fails if rclone
    /// is missing, or rejects `bwlimit`.
    pub async fn find(
        to: String,
        bwlimit: Option<String>,
        config: Option<PathBuf>,
    ) -> Result<(Rclone, Destination), Error> {
        let rclone = Rclone { to, bwlimit, config, disk: None };
        rclone.check_program().await?;

        // A configuration that cannot be read fails the first transfer, with rclone's own message.
        let dump = output(rclone.command().args(["config", "dump"])).await?;
        let destination =
            Destination::of(&rclone.to, &serde_json::from_slice(&dump.stdout).unwrap_or_default());
        let disk = destination.local_folder.clone().map(|folder| Arc::new(LocalDisk::new(folder)));
        Ok((Rclone { disk, ..rclone }, destination))
    }

    /// Fails unless rclone is installed, and starts with our options.
    async fn check_program(&self) -> Result<(), Error> {
        match self.command().arg("version").output().await {
            Ok(output) if output.status.success() => Ok(()),
            Ok(output) => {
                let why = String::from_utf8_lossy(&output.stderr);
                Err(Error::new(
                    Kind::Usage,
                    format!("rclone does not start: {}", clean(why.lines().next().unwrap_or_default())),
                    "",
                ))
            }
            Err(error) if error.kind() == ErrorKind::NotFound => Err(Error::new(
                Kind::File,
                "a mirror needs rclone, which is not installed",
                "sudo apt install rclone",
            )),
            Err(error) => Err(cannot_run(error)),
        }
    }

    /// Returns an rclone command with the common settings, but without a subcommand.
    pub fn command(&self) -> Command {
        let mut command = Command::new("rclone");
        set_defaults(&mut command, &DEFAULTS);
        command.envs(self.config.iter().map(|path| ("RCLONE_CONFIG", path)));
        command.arg("--ask-password=false");
        command.args(self.bwlimit.iter().map(|limit| format!("--bwlimit={limit}")));
        // Its own process group shields rclone from Ctrl+C, after which it would leave half a file.
        command.stdin(Stdio::null()).process_group(0).kill_on_drop(true);
        command
    }

    /// Looks up at most [`LOOKUP_NAMES_MAX`] names, and returns the sizes of the files that exist. The inner
    /// error says why the lookup has failed.
    pub async fn look_up(&self, names: &[String]) -> Result<Result<HashMap<String, i64>, String>, Error> {
        let mut command =
            self.remote_command("lsjson --recursive --files-only --no-modtime --no-mimetype").await?;
        let _list = limit_to_names(&mut command, names)?;
        let output = output(command.arg("--").arg(self.root())).await?;
        if let Some(why) = RcloneResult::of(&output).error {
            return Ok(Err(why));
        }

        Ok(match serde_json::from_slice::<Vec<Listed>>(&output.stdout) {
            Ok(listed) => Ok(listed.into_iter().map(|file| (file.path, file.size)).collect()),
            Err(error) => Err(format!("rclone has printed no list of files: {error}")),
        })
    }

    /// Downloads at most [`LOOKUP_NAMES_MAX`] files into `folder`. A file that does not arrive is no error.
    pub async fn fetch(&self, names: &[String], folder: &Path) -> Result<(), Error> {
        let mut command = self.remote_command("copy").await?;
        let _list = limit_to_names(&mut command, names)?;
        output(command.arg("--").arg(self.root()).arg(folder)).await.map(drop)
    }

    /// Reads a file at the remote, and hashes it.
    pub async fn read(&self, name: &str) -> Result<ReadOutcome, Error> {
        // rclone 1.60 reports a damaged last block like a broken connection, which rarely happens three times
        // in a row.
        for _ in 0..3 {
            match self.read_once(name).await? {
                ReadOutcome::Failed(why) if why.ends_with("output: unexpected EOF") => {}
                outcome => return Ok(outcome),
            }
        }
        Ok(ReadOutcome::Damaged)
    }

    /// Hashes the output of one `rclone cat`. A refused connection is an `Err`, so that the caller can pause.
    async fn read_once(&self, name: &str) -> Result<ReadOutcome, Error> {
        let mut command = self.remote_command("cat").await?;
        let _list = limit_to_names(&mut command, &[name.into()])?;
        command.arg("--").arg(self.root()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(cannot_run)?;
        let mut stdout = child.stdout.take().expect("it is piped");

        let hash = async {
            let mut hasher = blake3::Hasher::new();
            let mut buffer = vec![0; READ_BUFFER_BYTES];
            while let count @ 1.. = stdout.read(&mut buffer).await? {
                hasher.update(&buffer[..count]);
            }
            Ok(hasher.finalize())
        };
        let (hash, output) = tokio::try_join!(hash, child.wait_with_output()).map_err(cannot_run)?;

        Ok(match RcloneResult::of(&output).error {
            None => ReadOutcome::Hash(hash),
            Some(why) if is_refused(&remote_error(&why)) => return Err(remote_error(&why)),
            Some(why) if is_damage(&why) => ReadOutcome::Damaged,
            Some(why) if is_withheld(&why) => ReadOutcome::Withheld,
            Some(why) => ReadOutcome::Failed(why),
        })
    }

    /// Looks the name up and writes the file in one run. Unlike `copy`, this stops if the lookup fails.
    pub async fn write_if_free(&self, file: &Path, name: &str) -> Result<RcloneResult, Error> {
        let mut command = self.remote_command("copyto --ignore-existing").await?;
        Ok(RcloneResult::of(&output(command.arg("--").arg(file).arg(join(&self.to, name))).await?))
    }

    /// Sends `source` to the destination in one run. `verb` is [`ADD`] or [`WRITE_UNCHECKED`].
    pub async fn copy(&self, verb: &str, source: UploadSource<'_>) -> Result<RcloneResult, Error> {
        let mut command = self.remote_command(verb).await?;
        let (path, _list) = match source {
            UploadSource::Folder(folder) => (folder, None),
            UploadSource::Stream { url, name } => {
                set_defaults(&mut command, &STREAM_DEFAULTS);
                // The URL is a secret, and an argument would show in the process list.
                command.env("RCLONE_HTTP_URL", url);
                (Path::new(":http:"), Some(limit_to_names(&mut command, &[name.into()])?))
            }
        };
        Ok(RcloneResult::of(&output(command.arg("--").arg(path).arg(self.root())).await?))
    }

    /// Returns the destination as a folder. The final slash saves rclone from asking whether it is a file.
    pub fn root(&self) -> String {
        join(&self.to, "")
    }

    /// Checks the destination, and returns a command that runs `verb`, a subcommand with its options.
    async fn remote_command(&self, verb: &str) -> Result<Command, Error> {
        self.check_destination().await?;
        let mut command = self.command();
        command.args(verb.split_whitespace()).args(OPTIONS.split_whitespace());
        Ok(command)
    }

    /// Fails if the destination is a missing local folder, or is on a disk that is not mounted, because
    /// rclone would create it on the card.
    pub async fn check_destination(&self) -> Result<(), Error> {
        disk::run(&self.disk, LocalDisk::check).await?;

        if split_remote(&self.to).is_none() && !Path::new(&self.to).is_dir() {
            let message = format!("{} is no folder", clean(&self.to));
            return Err(Error::new(
                Kind::File,
                message,
                "mount its disk, or create it; an rclone remote has a colon, as in offsite:cams",
            ));
        }
        Ok(())
    }
}

/// Limits the command to these names. The returned folder has their list, and must outlive the run.
fn limit_to_names(command: &mut Command, names: &[String]) -> Result<TempDir, Error> {
    let folder = temp_dir_in_memory()?;
    let list = folder.path().join("names");
    atomic_file::write(&list, names.join("\n")).map_err(cannot_stage)?;
    command.arg(format!("--checkers={}", LOOKUP_NAMES_MAX / 2)).arg("--files-from-raw").arg(list);
    Ok(folder)
}

/// Sets those of the environment variables that the user has not set.
fn set_defaults(command: &mut Command, defaults: &[(&str, &str)]) {
    command.envs(defaults.iter().copied().filter(|(name, _)| env::var_os(name).is_none()));
}

async fn output(command: &mut Command) -> Result<Output, Error> {
    command.output().await.map_err(cannot_run)
}

fn cannot_run(error: io::Error) -> Error {
    Error::file("cannot run rclone", error)
}
