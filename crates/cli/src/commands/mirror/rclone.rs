//! One run of `rclone copy`, which lists nothing at the remote, and changes no file that it can see there.

use std::{collections::HashMap, env, ffi::OsStr, io::ErrorKind, path::Path, process::Stdio};

use serde::Deserialize;
use tokio::process::Command;

use crate::terminal::text::clean;
use client::{Error, Kind};

/// Preallocation would leave an empty file at each attempt on a full disk. The last two options let
/// a credential work that may only add objects.
const OPTIONS: &str = "copy --no-traverse --immutable --no-update-modtime --retries=1 --use-json-log --log-level=INFO \
                       --stats=0 --ask-password=false --local-no-preallocate --s3-no-check-bucket --s3-no-head";
/// For little memory, and for an early answer from a remote that is down. The user's environment overrides them.
const DEFAULTS: [(&str, &str); 7] = [
    ("GOGC", "20"),
    ("RCLONE_BUFFER_SIZE", "0"),
    ("RCLONE_MULTI_THREAD_STREAMS", "0"),
    ("RCLONE_S3_UPLOAD_CONCURRENCY", "1"),
    ("RCLONE_LOW_LEVEL_RETRIES", "3"),
    ("RCLONE_CONTIMEOUT", "10s"),
    ("RCLONE_TIMEOUT", "60s"),
];

pub struct Rclone {
    to: String,
    bwlimit: Option<String>,
}

/// What became of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is there, by this run or an earlier one.
    Done,
    /// Another file has its name.
    Differs,
    /// Some file has its name, and the remote refuses to replace it.
    Exists,
    Failed(String),
}

pub struct Run {
    /// `None` if all files are there.
    pub error: Option<String>,
    named: HashMap<String, Verdict>,
}

#[derive(Deserialize)]
struct Line {
    level: String,
    msg: String,
    object: Option<String>,
}

impl Rclone {
    /// Fails if rclone is missing, or rejects the limit.
    pub async fn find(to: String, bwlimit: Option<String>) -> Result<Rclone, Error> {
        let rclone = Rclone { to, bwlimit };
        match rclone.command().arg("version").output().await {
            Ok(output) if output.status.success() => Ok(rclone),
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
            Err(error) => Err(Error::file("cannot run rclone", error)),
        }
    }

    fn command(&self) -> Command {
        let mut command = Command::new("rclone");
        command.envs(DEFAULTS.into_iter().filter(|(name, _)| env::var_os(name).is_none()));
        command.args(self.bwlimit.iter().map(|limit| format!("--bwlimit={limit}")));
        // Ctrl+C must not reach it, or it would leave half a file.
        command.stdin(Stdio::null()).process_group(0).kill_on_drop(true);
        command
    }

    pub async fn copy_folder(&self, folder: &Path) -> Result<Run, Error> {
        self.copy(self.command(), folder.as_os_str()).await
    }

    /// `list` is a file with the name. The URL is a secret, so it is no argument.
    pub async fn copy_url(&self, url: &str, list: &Path) -> Result<Run, Error> {
        let mut command = self.command();
        command.env("RCLONE_HTTP_URL", url).arg("--files-from-raw").arg(list);
        self.copy(command, ":http:".as_ref()).await
    }

    async fn copy(&self, mut command: Command, source: &OsStr) -> Result<Run, Error> {
        let is_local = !self.to.split('/').next().unwrap_or_default().contains(':');
        // rclone would create it, on the card if its disk is not mounted.
        if is_local && !Path::new(&self.to).is_dir() {
            let message = format!("{} is no folder", clean(&self.to));
            return Err(Error::new(
                Kind::File,
                message,
                "mount its disk, or create it; an rclone remote has a colon, as in offsite:cams",
            ));
        }
        let output =
            command.args(OPTIONS.split_whitespace()).arg("--").arg(source).arg(&self.to).output().await;
        let output = output.map_err(|error| Error::file("cannot run rclone", error))?;
        Ok(Run::parse(output.status.success(), &String::from_utf8_lossy(&output.stderr)))
    }
}

impl Run {
    fn parse(is_success: bool, log: &str) -> Run {
        let (mut named, mut error) = (HashMap::new(), None);
        for text in log.lines() {
            // rclone prints some fatal errors as plain text, after the date and the time.
            let plain = || Line {
                level: "error".into(),
                msg: text.trim_start_matches(|c: char| !c.is_alphabetic()).into(),
                object: None,
            };
            let Line { level, msg, object } = serde_json::from_str(text).unwrap_or_else(|_| plain());
            let verdict = match &level[..] {
                "info" if msg.starts_with("Copied") => Verdict::Done,
                "debug" | "info" | "notice" | "warning" => continue,
                _ if msg.contains(rules::EXISTS_SAME) => Verdict::Done,
                _ if msg.ends_with(": is a directory") => Verdict::Differs,
                _ if msg.contains(rules::EXISTS_DIFFERENT)
                    || msg.contains("immutable file modified")
                    || msg.contains("between immutable objects") =>
                {
                    Verdict::Differs
                }
                _ if msg.contains(rules::EXISTS) || msg.contains("PreconditionFailed") => Verdict::Exists,
                _ => Verdict::Failed(
                    error.get_or_insert_with(|| clean(msg.lines().next().unwrap_or_default())).clone(),
                ),
            };
            if let Some(object) = object {
                named.entry(object).or_insert(verdict);
            }
        }
        Run { error: (!is_success).then(|| error.unwrap_or_else(|| "rclone has failed".into())), named }
    }

    /// `None` if the run has failed without a word about this file.
    pub fn verdict(&self, name: &str) -> Option<Verdict> {
        self.named.get(name).cloned().or_else(|| self.error.is_none().then_some(Verdict::Done))
    }

    /// Adds files that rclone never saw.
    pub fn with(mut self, verdicts: Vec<(String, Verdict)>) -> Run {
        self.named.extend(verdicts);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exists_is_not_denied() {
        let verdict = |msg: &str| {
            let line = serde_json::json!({"level": "error", "msg": msg, "object": "a"});
            Run::parse(false, &line.to_string()).verdict("a").unwrap()
        };
        let refusal = |compared| {
            verdict(&format!("Failed to copy: 403 AccessDenied: {}{compared}, and", rules::EXISTS))
        };
        assert_eq!(
            ["", rules::EXISTS_SAME, rules::EXISTS_DIFFERENT].map(refusal),
            [Verdict::Exists, Verdict::Done, Verdict::Differs]
        );
        assert_eq!(verdict("Failed to copy: open /srv/a: is a directory"), Verdict::Differs);
        assert!(matches!(verdict("Failed to copy: 403 AccessDenied"), Verdict::Failed(_)));
        let fatal = Run::parse(false, "2026/12/20 10:00:00 Failed to create file system");
        assert_eq!(
            (fatal.verdict("a"), fatal.error.as_deref()),
            (None, Some("Failed to create file system"))
        );
    }
}
