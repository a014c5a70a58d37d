//! Writes to disks and to SFTP, SMB and FTP servers, where an interrupted transfer leaves the beginning of a
//! file behind.
//!
//! A file is written as a *part* with a unique name, and is renamed when it is complete and its final name is
//! still free. If the server forbids that, the file is written *in place*, under its final name. A rename is
//! tried again after each start, and once a day.
//!
//! Parts are the only files that a mirror deletes. The hourly check deletes those that have not changed for
//! an hour. It spares a part that is being written, whatever the server's clock says.
//!
//! In a nested `Result`, the inner error concerns one file, and the outer one ends the whole write.

use std::{
    cell::{Cell, RefCell},
    io,
    path::Path,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep};

use super::session::{ListedFile, Session, Upload};
use crate::commands::mirror::{
    machine::{cannot_stage, now_ms},
    remote::common::rclone_log::{FileVerdict, RcloneResult, UploadSource, is_name_forbidden},
};
use crate::files::{
    exclude::Exclude,
    walk::{Walk, WalkEntry},
};
use client::Error;

/// The remote folder for parts. The manual's recovery excludes all names that begin with `.rusty-kv-mirror`.
const FOLDER: &str = ".rusty-kv-mirror-parts";
/// How long a part must seem unchanged before it is deleted. Another board or `mirror check` may still be
/// writing a younger one.
const STALE_AFTER: Duration = Duration::from_hours(1);
/// How long a part that seems stale is watched for growth. New files wait that long after a takeover.
const GROWTH_WAIT: Duration = Duration::from_secs(5);
/// How often a rename is tried, so that a broken connection is not mistaken for a server that forbids
/// renames.
const RENAME_ATTEMPTS: u32 = 2;
/// How long files are written in place after the server has refused a rename. Each new attempt costs a second
/// transfer, and leaves a part that the server may not let us delete.
const RENAME_PAUSE: Duration = Duration::from_hours(24);

/// Writes files as parts, and remembers whether the server refuses to rename them.
#[derive(Default)]
pub struct PartWriter {
    /// When the server last accepted a file only under its final name.
    rename_refused_at: Cell<Option<Instant>>,
    /// The paths of this process's parts. A path lives as long as its write, even if that is cancelled.
    own_parts: RefCell<Vec<Weak<str>>>,
}

impl PartWriter {
    /// Writes the files of `source`, and returns a verdict for each. The caller must have found the names
    /// free.
    pub async fn write(&self, session: &Session, source: UploadSource<'_>) -> Result<RcloneResult, Error> {
        let uploads = match source {
            UploadSource::Folder(folder) => uploads_in(folder)?,
            UploadSource::Stream { url, name } => vec![Upload::of_stream(url, name)],
        };

        // A disk is synced once for all files. On a slow link, each file should get its name as soon as it
        // can.
        let group_size = if session.is_local() { usize::MAX } else { 1 };
        let verdicts: Vec<_> = stream::iter(uploads.chunks(group_size))
            .map(|group| self.write_group(session, group))
            .buffer_unordered(session.files_at_once())
            .try_concat()
            .await?;
        Ok(RcloneResult::of_verdicts(verdicts))
    }

    /// Writes all files of a group as parts, syncs once, and then renames them. Returns each file's name and
    /// verdict.
    async fn write_group(
        &self,
        session: &Session,
        group: &[Upload],
    ) -> Result<Vec<(String, FileVerdict)>, Error> {
        let mut verdicts = Vec::new();
        if self.rename_refused_at.get().is_some_and(|time| time.elapsed() < RENAME_PAUSE) {
            for upload in group {
                verdicts.push((upload.name.clone(), write_in_place(session, upload).await?));
            }
            return Ok(verdicts);
        }

        let mut parts = Vec::new();
        for upload in group {
            parts.push(self.write_part(session, upload).await?);
        }

        // Sync before renaming, or a power cut could keep the new name and lose the contents.
        session.sync().await?;

        for (upload, part) in group.iter().zip(parts) {
            let verdict = match part {
                Ok(part) => self.rename(session, &part, upload).await?,
                Err(why) if is_name_forbidden(&why) => write_in_place(session, upload).await?,
                Err(why) => FileVerdict::Failed(why),
            };
            verdicts.push((upload.name.clone(), verdict));
        }
        Ok(verdicts)
    }

    /// Transfers a file to a new part, and returns the part's path.
    async fn write_part(
        &self,
        session: &Session,
        upload: &Upload,
    ) -> Result<Result<Arc<str>, String>, Error> {
        // Create the final folder first. A file whose folder cannot exist is retried forever, and must not be
        // transferred each time.
        if upload.name.contains('/')
            && let Err(why) = session.create_folders_of(&upload.name).await?
        {
            return Ok(Err(why));
        }

        let part = self.new_part(now_ms())?;
        if let Err(why) = session.copy(upload, &part).await? {
            discard(session, &part).await?;
            // Keep the random name out of the message, because the worker suppresses only identical warnings.
            return Ok(Err(why.replace(&*part, &upload.name)));
        }
        Ok(Ok(part))
    }

    /// Returns the path for a new part. The part is not stale as long as the caller holds this path.
    fn new_part(&self, now_ms: u64) -> Result<Arc<str>, Error> {
        let random = getrandom::u64().map_err(|error| {
            Error::file("cannot name a temporary file", io::Error::other(error.to_string()))
        })?;
        let part = Arc::from(format!("{FOLDER}/{}", part_name(now_ms, random)));

        let mut own_parts = self.own_parts.borrow_mut();
        own_parts.retain(|own| own.strong_count() > 0);
        own_parts.push(Arc::downgrade(&part));
        Ok(part)
    }

    /// Gives a complete part its final name. If the server keeps refusing, sends the file again, in place.
    async fn rename(&self, session: &Session, part: &str, upload: &Upload) -> Result<FileVerdict, Error> {
        for _ in 0..RENAME_ATTEMPTS {
            // Check the name again: rclone's move overwrites, and the transfer may have taken hours.
            if let Err(why) = check_free(session, &upload.name).await? {
                discard(session, part).await?;
                return Ok(FileVerdict::Failed(why));
            }
            match session.rename(part, &upload.name).await? {
                Ok(()) => return Ok(FileVerdict::Done),
                // The part is gone, perhaps with its disk.
                Err(why) if !matches!(session.size(part).await?, Ok(Some(_))) => {
                    return Ok(FileVerdict::Failed(why));
                }
                Err(_) => {}
            }
        }

        // The server seems to forbid renames.
        discard(session, part).await?;
        let verdict = write_in_place(session, upload).await?;
        if verdict == FileVerdict::Done {
            self.rename_refused_at.set(Some(Instant::now()));
        }
        Ok(verdict)
    }

    /// Deletes the parts that interrupted transfers have left, as far as the server allows that.
    pub async fn delete_stale_parts(&self, session: &Session) -> Result<(), Error> {
        let list = async || Ok(session.list_unchanged(FOLDER, STALE_AFTER).await?.unwrap_or_default());
        for part in self.stale_parts(list, now_ms()).await? {
            discard(session, &part).await?;
        }
        Ok(())
    }

    /// Returns the paths of the parts that nobody writes any more. `list` returns the files whose time at the
    /// server is old. That alone proves nothing: a server's clock may be behind, and FTP may list local times.
    async fn stale_parts(
        &self,
        list: impl AsyncFn() -> Result<Vec<ListedFile>, Error>,
        now_ms: u64,
    ) -> Result<Vec<String>, Error> {
        let path_of = |file: &ListedFile| format!("{FOLDER}/{}", file.name);
        let mut files = list().await?;
        // A complete part has the modification time of its picture, so only its name tells its age.
        files.retain(|file| is_old_part(&file.name, now_ms) && !self.is_writing(&path_of(file)));
        if files.is_empty() {
            return Ok(Vec::new());
        }

        // Another process, such as `mirror check`, may be writing one of them.
        sleep(GROWTH_WAIT).await;
        let files_later = list().await?;
        Ok(files.iter().filter(|file| files_later.contains(file)).map(path_of).collect())
    }

    fn is_writing(&self, part: &str) -> bool {
        self.own_parts.borrow().iter().filter_map(Weak::upgrade).any(|own| *own == *part)
    }
}

/// Lists the files below a local folder. Their paths within it become their names at the remote.
fn uploads_in(folder: &Path) -> Result<Vec<Upload>, Error> {
    let folder = std::path::absolute(folder).map_err(cannot_stage)?;
    let mut uploads = Vec::new();
    for entry in Walk::within(&folder, Vec::new(), &Exclude::default()) {
        if let WalkEntry::File(file) = entry {
            uploads.push(Upload::of_file(&file));
        }
    }
    Ok(uploads)
}

/// Transfers a file directly to its final name, unless that name is taken.
async fn write_in_place(session: &Session, upload: &Upload) -> Result<FileVerdict, Error> {
    if let Err(why) = check_free(session, &upload.name).await? {
        return Ok(FileVerdict::Failed(why));
    }

    let Err(why) = session.copy(upload, &upload.name).await? else { return Ok(FileVerdict::Done) };
    // The lookup sees only files, so the name may belong to a folder.
    Ok(if session.is_folder(&upload.name).await? { FileVerdict::Differs } else { FileVerdict::Failed(why) })
}

/// Returns an inner error if a file has this name, or if the lookup fails.
async fn check_free(session: &Session, name: &str) -> Result<Result<(), String>, Error> {
    Ok(match session.size(name).await? {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err("its name was taken at the remote meanwhile".into()),
        Err(why) => Err(why),
    })
}

/// Deletes a part, and ignores the server's refusal to do so.
async fn discard(session: &Session, part: &str) -> Result<(), Error> {
    let _tried_again_when_stale = session.delete(part).await?;
    Ok(())
}

fn part_name(started_ms: u64, random: u64) -> String {
    format!("{started_ms}-{random:016x}.part")
}

/// Returns the start time in a part's name, or `None` if the name does not come from [`part_name`].
fn started_ms(name: &str) -> Option<u64> {
    let (started_ms, random) = name.strip_suffix(".part")?.split_once('-')?;
    let started_ms = started_ms.parse().ok()?;
    let random = u64::from_str_radix(random, 16).ok()?;
    (part_name(started_ms, random) == name).then_some(started_ms)
}

fn is_old_part(name: &str, now_ms: u64) -> bool {
    started_ms(name)
        .is_some_and(|started_ms| Duration::from_millis(now_ms.abs_diff(started_ms)) >= STALE_AFTER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_grow_old() {
        let now_ms = 1 + STALE_AFTER.as_millis() as u64;
        assert!(is_old_part(&part_name(1, 0xab), now_ms));
        assert!(!is_old_part(&part_name(2, 0xab), now_ms));
        for foreign in ["1-ab.part", "1-00000000000000ab.jpg", "video.part", "a/1-00000000000000ab.part"] {
            assert!(!is_old_part(foreign, now_ms), "{foreign}");
        }
    }

    const DAY_MS: u64 = 86_400_000;

    fn listed(part: &str, size: i64) -> ListedFile {
        ListedFile { name: part.rsplit('/').next().unwrap().into(), size }
    }

    #[tokio::test(start_paused = true)]
    async fn own_part_is_spared_until_its_write_ends() {
        let writer = PartWriter::default();
        let part = writer.new_part(0).unwrap();
        let path = part.to_string();
        let list = async || Ok(vec![listed(&path, 100)]);
        assert_eq!(writer.stale_parts(list, DAY_MS).await.unwrap(), [""; 0]);

        drop(part);
        assert_eq!(writer.stale_parts(list, DAY_MS).await.unwrap(), [path.as_str()]);
    }

    #[tokio::test(start_paused = true)]
    async fn part_of_another_process_is_spared_while_it_grows() {
        let other = PartWriter::default();
        let [growing, abandoned] = [0, 0].map(|started_ms| other.new_part(started_ms).unwrap());
        let started_at = Instant::now();
        let list = async || {
            let growth = i64::from(started_at.elapsed() >= GROWTH_WAIT);
            Ok(vec![listed(&growing, 100 + growth), listed(&abandoned, 100)])
        };
        assert_eq!(PartWriter::default().stale_parts(list, DAY_MS).await.unwrap(), [&*abandoned]);
    }
}
