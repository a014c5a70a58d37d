//! Sends some files, which wait in memory meanwhile.
//!
//! A file gets its plain name only where that cannot replace another one: the key was never overwritten, and the remote
//! can compare files. Otherwise, or if the name is taken, it gets one with its hash.

use std::{
    env, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use proto::v1::WrittenFile;
use tempfile::TempDir;

use super::{
    names::name_of,
    rclone::{Rclone, Run, Verdict},
    stream,
};
use crate::{files::report::is_fatal, lost};
use client::{Client, Error, Folder, Kind, WallTime};

/// Of a batch. A larger file is streamed.
pub const STAGED_MAX_BYTES: u64 = 12 << 20;
/// Each interrupted transfer can leave a part of the file under one of its names.
const NAMES_MAX: u32 = 100;
const PROBE_NAME: &str = ".rusty-kv-mirror";
const PROBE_TEXT: &str = "rusty-kv mirror writes this file to test the remote. You can delete it.\n";

pub struct Sender<'a> {
    client: &'a Client,
    rclone: &'a Rclone,
    prefix: &'a [u8],
    compares: bool,
}

/// A file that has not arrived, and why.
type Failure<'f> = (&'f WrittenFile, String);

struct Waiting<'f> {
    file: &'f WrittenFile,
    /// `None` if it is streamed.
    staged: Option<PathBuf>,
    name_number: u32,
}

impl<'a> Sender<'a> {
    pub async fn probed(
        client: &'a Client,
        rclone: &'a Rclone,
        prefix: &'a [u8],
    ) -> Result<Sender<'a>, Error> {
        let sender = Sender { client, rclone, prefix, compares: false };
        Ok(Sender { compares: sender.probe().await?, ..sender })
    }

    /// Fails unless the remote works. Returns whether it notices that a name is taken by another file. With a credential
    /// that may write but not read, it does not.
    pub async fn probe(&self) -> Result<bool, Error> {
        let folder = in_memory()?;
        for copies in 1..=2 {
            fs::write(folder.path().join(PROBE_NAME), PROBE_TEXT.repeat(copies)).map_err(cannot_stage)?;
            let run = self.rclone.copy_folder(folder.path()).await?;
            match run.verdict(PROBE_NAME) {
                Some(Verdict::Differs) => return Ok(true),
                Some(Verdict::Done | Verdict::Exists) => {}
                Some(Verdict::Failed(_)) | None => {
                    let message = format!("the remote fails: {}", run.error.unwrap_or_default());
                    return Err(Error::new(Kind::NotExecuted, message, ""));
                }
            }
        }
        Ok(false)
    }

    /// A file above [`STAGED_MAX_BYTES`] must be the only one.
    pub async fn send<'f>(&self, files: &'f [WrittenFile]) -> Result<Vec<Failure<'f>>, Error> {
        let (mut waiting, mut failures) = (Vec::new(), Vec::new());
        if files.is_empty() {
            return Ok(failures);
        }
        let memory = in_memory()?;
        let folder = Arc::new(Folder::open(memory.path()).map_err(cannot_stage)?);
        // S3 clients mark folders with empty keys.
        for (number, file) in
            files.iter().enumerate().filter(|(_, file)| file.size > 0 || !file.key.ends_with(b"/"))
        {
            let is_plain = self.compares && !file.overwritten && self.name(file, 0).is_some();
            let mut one = Waiting { file, staged: None, name_number: (!is_plain).into() };
            if file.size <= STAGED_MAX_BYTES {
                one.staged = Some(memory.path().join(number.to_string()));
                match self.stage(&folder, number.to_string().as_ref(), file).await {
                    Ok(true) => {}
                    Ok(false) => continue,
                    Err(error) if is_fatal(&error) => return Err(error),
                    Err(error) => {
                        failures.push((file, error.message));
                        continue;
                    }
                }
            }
            waiting.push(one);
        }
        while !waiting.is_empty() {
            let run = self.copy(&waiting, memory.path()).await?;
            let verdicts: Vec<_> = waiting.iter().map(|one| run.verdict(&self.current_name(one))).collect();
            let is_stuck = verdicts.iter().all(Option::is_none);
            for (one, verdict) in std::mem::take(&mut waiting).into_iter().zip(verdicts) {
                match verdict {
                    Some(Verdict::Done) => {}
                    Some(Verdict::Exists) if one.name_number > 0 => {}
                    Some(Verdict::Exists | Verdict::Differs) if one.name_number < NAMES_MAX => {
                        waiting.push(Waiting { name_number: one.name_number + 1, ..one });
                    }
                    Some(Verdict::Exists | Verdict::Differs) => {
                        failures.push((one.file, "all its names are taken".into()))
                    }
                    Some(Verdict::Failed(why)) => failures.push((one.file, why)),
                    None if is_stuck => failures.push((one.file, run.error.clone().unwrap_or_default())),
                    // rclone is silent about a file that was there already.
                    None => waiting.push(one),
                }
            }
        }
        Ok(failures)
    }

    /// Returns false if the key no longer has this revision.
    async fn stage(&self, folder: &Arc<Folder>, path: &Path, file: &WrittenFile) -> Result<bool, Error> {
        let written = file.written.map(|time| WallTime { ms: time.ms, is_certain: time.certain });
        let mut sink = folder.sink(path, written).await?.with_mtime();
        let found = lost::download(self.client, &file.key, &mut sink, &mut |_, _| {}, &|_| {}).await?;
        Ok(found.is_some_and(|meta| meta.modify_revision == file.revision))
    }

    async fn copy(&self, waiting: &[Waiting<'_>], memory: &Path) -> Result<Run, Error> {
        let tree = TempDir::new_in(memory).map_err(cannot_stage)?;
        let mut unlinked = Vec::new();
        for one in waiting {
            let name = self.current_name(one);
            let Some(staged) = &one.staged else {
                let list = tree.path().join("name");
                fs::write(&list, name).map_err(cannot_stage)?;
                return stream::serve(self.client, one.file, async |url| {
                    self.rclone.copy_url(url, &list).await
                })
                .await;
            };
            let path = tree.path().join(&name);
            // This fails if one key is a folder of another.
            if let Err(error) =
                fs::create_dir_all(path.parent().unwrap_or(&path)).and_then(|()| fs::hard_link(staged, &path))
            {
                unlinked.push((name, Verdict::Failed(error.to_string())));
            }
        }
        Ok(self.rclone.copy_folder(tree.path()).await?.with(unlinked))
    }

    fn current_name(&self, one: &Waiting<'_>) -> String {
        self.name(one.file, one.name_number).expect("only a plain name can be missing")
    }

    fn name(&self, file: &WrittenFile, number: u32) -> Option<String> {
        name_of(file.key.strip_prefix(self.prefix).unwrap_or(&file.key), &file.hash, number)
    }
}

/// Below `/run` in a service or a session.
fn in_memory() -> Result<TempDir, Error> {
    let named =
        ["RUNTIME_DIRECTORY", "XDG_RUNTIME_DIR"].into_iter().filter_map(env::var_os).map(PathBuf::from);
    let parent = named.into_iter().find(|path| path.is_dir()).unwrap_or_else(|| "/dev/shm".into());
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new()
        .prefix("rusty-kv-mirror-")
        .permissions(private)
        .tempdir_in(parent)
        .map_err(cannot_stage)
}

fn cannot_stage(error: io::Error) -> Error {
    Error::file("cannot keep a batch in memory", error)
}
