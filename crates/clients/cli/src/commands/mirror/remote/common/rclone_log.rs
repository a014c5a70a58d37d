//! Derives a verdict for each file from rclone's log, and classifies rclone's error messages. Pure.
//!
//! A file that the log does not mention has no verdict, even after a successful run.

use std::{collections::HashMap, path::Path, process::Output};

use serde::Deserialize;

use crate::terminal::text::clean;
use client::{Error, Kind, Reason};

/// The files to send: all in a local folder, under their paths within it, or one that is read from a URL.
#[derive(Clone, Copy)]
pub enum UploadSource<'a> {
    Folder(&'a Path),
    Stream { url: &'a str, name: &'a str },
}

/// The outcome of an attempt to send a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileVerdict {
    /// The file is at the remote, sent by this run or an earlier one.
    Done,
    /// A different file, or a folder, has the name.
    Differs,
    /// A file with unknown contents has the name, and is not replaced.
    Exists,
    /// Like `Exists`, but the remote has said whether the size and the time are the same.
    Refused {
        is_same: bool,
    },
    Failed(String),
}

/// The outcome of one run of rclone, or of a write through a session.
pub struct RcloneResult {
    /// Why the run has failed; `None` if it has succeeded.
    pub error: Option<String>,
    /// The verdicts by file name.
    verdicts: HashMap<String, FileVerdict>,
}

/// A line of rclone's JSON log.
#[derive(Deserialize)]
struct Line {
    level: String,
    msg: String,
    /// The file that the line is about, if any.
    object: Option<String>,
}

impl RcloneResult {
    /// Reads the exit status and the log of a finished run.
    pub fn of(output: &Output) -> RcloneResult {
        RcloneResult::parse(output.status.success(), &String::from_utf8_lossy(&output.stderr))
    }

    /// Builds a result without a log. The first failure becomes its `error`.
    pub fn of_verdicts(verdicts: Vec<(String, FileVerdict)>) -> RcloneResult {
        let error = verdicts.iter().find_map(|(_, verdict)| match verdict {
            FileVerdict::Failed(why) => Some(why.clone()),
            _ => None,
        });
        RcloneResult { error, verdicts: verdicts.into_iter().collect() }
    }

    /// Collects the first verdict on each file. All files that failed share the log's first error message.
    fn parse(is_success: bool, log: &str) -> RcloneResult {
        let mut verdicts = HashMap::new();
        let mut error = None;
        // Recent versions report the failure of a command as a notice.
        let mut last_notice = None;

        // rclone's first debug lines are plain text, and can show secrets from the environment.
        for text in log.lines().filter(|text| text.starts_with('{') || !text.contains("DEBUG :")) {
            // rclone prints some fatal errors as plain text, after the date and the time.
            let plain = || Line {
                level: "error".into(),
                msg: text.trim_start_matches(|c: char| !c.is_alphabetic()).into(),
                object: None,
            };
            let Line { level, msg, object } = serde_json::from_str(text).unwrap_or_else(|_| plain());

            let verdict = match &level[..] {
                "info" if msg.contains("Copied (") => FileVerdict::Done,
                "debug" if msg == "Unchanged skipping" => FileVerdict::Done,
                "notice" if object.is_none() && msg.starts_with("Failed to ") => {
                    last_notice = Some(clean(&msg));
                    continue;
                }
                "debug" | "info" | "notice" | "warning" => continue,
                _ if msg.contains(rules::EXISTS_SAME) => FileVerdict::Refused { is_same: true },
                _ if msg.contains(rules::EXISTS_DIFFERENT) => FileVerdict::Refused { is_same: false },
                _ if msg.ends_with(": is a directory") => FileVerdict::Differs,
                _ if msg.contains("immutable file modified") || msg.contains("between immutable objects") => {
                    FileVerdict::Differs
                }
                _ if msg.contains(rules::EXISTS) || msg.contains("PreconditionFailed") => FileVerdict::Exists,
                _ => FileVerdict::Failed(
                    error.get_or_insert_with(|| clean(msg.lines().next().unwrap_or_default())).clone(),
                ),
            };
            if let Some(object) = object {
                verdicts.entry(object).or_insert(verdict);
            }
        }

        RcloneResult {
            error: (!is_success).then(|| error.or(last_notice).unwrap_or_else(|| "rclone has failed".into())),
            verdicts,
        }
    }

    /// Returns the verdict on a file, or `None` if rclone has said nothing about it.
    pub fn verdict(&self, name: &str) -> Option<FileVerdict> {
        self.verdicts.get(name).cloned()
    }

    /// Returns the verdict on a file, but fails unless the name is known to exist at the remote now.
    pub fn require(&self, name: &str) -> Result<FileVerdict, Error> {
        match self.verdict(name) {
            Some(FileVerdict::Failed(_)) | None => Err(remote_error(self.why_unsent())),
            Some(verdict) => Ok(verdict),
        }
    }

    /// Returns the reason to report for a file that has not arrived.
    pub fn why_unsent(&self) -> &str {
        self.error.as_deref().unwrap_or("rclone has skipped a file without a reason")
    }

    /// Adds the verdicts on files that rclone never saw.
    pub fn with(mut self, verdicts: Vec<(String, FileVerdict)>) -> RcloneResult {
        self.verdicts.extend(verdicts);
        self
    }
}

/// Wraps a message about the remote in an error that is safe to retry.
pub fn remote_error(why: &str) -> Error {
    Error::new(Kind::NotExecuted, format!("the remote fails: {why}"), "").because(Reason::MirrorRemote)
}

pub fn is_remote_error(error: &Error) -> bool {
    error.reason == Reason::MirrorRemote
}

/// Returns whether a firewall may have refused the connection, or may count it as a failed login.
pub fn is_refused(error: &Error) -> bool {
    is_remote_error(error) && mentions(&error.message, &["connection refused", "couldn't connect ssh"])
}

/// Returns whether rclone's message says that it cannot reach an SFTP, SMB or FTP server, or cannot log in.
pub fn is_failed_login(why: &str) -> bool {
    mentions(
        why,
        &[
            "couldn't connect ssh",
            "couldn't connect smb",
            "couldn't initialize smb",
            "failed to make ftp connection",
        ],
    )
}

/// Returns whether rclone's message about an upload says that no file may be created under that name.
pub fn is_name_forbidden(why: &str) -> bool {
    // Samba treats a name in its `veto files` as missing. FTP's reply 553 means "file name not allowed".
    let is_vetoed = why.contains("failed to open: ") && why.ends_with("file does not exist");
    is_denied(why) || is_vetoed || why.contains("stor: 553 ")
}

/// Returns whether rclone's message is FTP's reply 501 to a listing. Some servers give it for a missing folder
/// (RFC 3659, 7.2.1), and rclone 1.60 expects 550.
pub fn is_unlistable(why: &str) -> bool {
    (why.starts_with("501 ") || why.contains(": 501 ")) && !why.contains("stor: ")
}

/// Returns whether rclone's message is one with which a remote rejects a name that is too long. Several of
/// them have other causes too, so ask only about a long name.
pub fn is_length_rejected(why: &str) -> bool {
    let disk_and_s3 = ["too long", "toolong"];
    let sftp = ["bad message", "ssh_fx_bad_message", "ssh_fx_failure"];
    let smb = ["name invalid", "name is invalid", "name is not valid"];
    let ftp = ["stor: 550 ", "stor: 553 "];
    is_unlistable(why) || mentions(why, &[&disk_and_s3[..], &sftp, &smb, &ftp].concat())
}

/// Returns whether rclone's message says that a file has the name of one of the folders in a path.
pub fn is_below_file(why: &str) -> bool {
    // The case matters: "Not a directory" comes from this program's own staging folder.
    why.contains("not a directory")
}

/// Returns whether rclone's message says that the credential lacks a permission.
pub fn is_denied(why: &str) -> bool {
    mentions(
        why,
        &["forbidden", "denied", "unauthorized", "(401 ", "(403 ", "error 403", "authorizationpermission"],
    )
}

/// Returns whether rclone (since 1.72) has not started, because it may not look up the folder that `crypt`
/// wraps.
pub fn is_root_denied(why: &str) -> bool {
    why.contains("create file system") && why.contains("HeadObject") && is_denied(why)
}

/// Returns whether rclone's message says that a file may not be read, or is in an archive tier.
pub fn is_withheld(why: &str) -> bool {
    is_denied(why) || mentions(why, &["glacier", "invalidobjectstate", "archive tier"])
}

/// Returns whether rclone's message says that a file cannot be decrypted.
pub fn is_damage(why: &str) -> bool {
    mentions(
        why,
        &["decrypted block", "not an encrypted file", "too short to be encrypted", "truncated block"],
    )
}

/// Returns whether the message contains one of the lowercase phrases, ignoring its case.
fn mentions(why: &str, phrases: &[&str]) -> bool {
    let why = why.to_lowercase();
    phrases.iter().any(|phrase| why.contains(phrase))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_is_no_evidence() {
        let run =
            RcloneResult::parse(true, r#"{"level": "debug", "msg": "Unchanged skipping", "object": "a"}"#);
        assert_eq!([run.verdict("a"), run.verdict("b")], [Some(FileVerdict::Done), None]);
    }

    #[test]
    fn debug_lines_are_never_shown() {
        let log = "2026/12/20 10:00:00 DEBUG : Setting --password secret\n\
                   {\"level\": \"notice\", \"msg\": \"Failed to cat: Forbidden\"}";
        assert_eq!(RcloneResult::parse(false, log).why_unsent(), "Failed to cat: Forbidden");
    }

    #[test]
    fn forbidden_name_differs_from_failed_login() {
        for why in [
            "update stor: 550 Permission denied.",
            "update stor: 553 Could not create file.",
            "failed to open: open 1.part: file does not exist",
        ] {
            assert!(is_name_forbidden(why) && !is_failed_login(why), "{why}");
        }
        for why in [
            "couldn't connect SMB: response error: The attempted logon is invalid.",
            // Samba's `max connections` is reached.
            "couldn't initialize SMB: response error: Insufficient system resources exist",
            r#"NewFs: failed to make FTP connection to "nas:21": 530 Login incorrect."#,
        ] {
            assert!(is_failed_login(why) && !is_name_forbidden(why), "{why}");
        }
    }

    #[test]
    fn outage_is_no_rejection_of_a_name() {
        for why in ["lstat /mnt/x: file name too long", "update stor: 553 Could not create file."] {
            assert!(is_length_rejected(why) && !is_below_file(why), "{why}");
        }
        for why in ["write tcp 192.0.2.1:501: broken pipe", "no space left on device", "i/o timeout"] {
            assert!(!is_length_rejected(why) && !is_below_file(why), "{why}");
        }
        assert!(is_below_file("is a file not a directory"));
        assert!(!is_below_file(&std::io::Error::from(rustix::io::Errno::NOTDIR).to_string()));
    }

    #[test]
    fn exists_is_not_denied() {
        let verdict = |msg: &str| {
            let line = serde_json::json!({"level": "error", "msg": msg, "object": "a"});
            RcloneResult::parse(false, &line.to_string()).verdict("a").unwrap()
        };
        let refusal = |compared| {
            verdict(&format!("Failed to copy: 403 AccessDenied: {}{compared}, and", rules::EXISTS))
        };

        assert_eq!(
            ["", rules::EXISTS_SAME, rules::EXISTS_DIFFERENT].map(refusal),
            [
                FileVerdict::Exists,
                FileVerdict::Refused { is_same: true },
                FileVerdict::Refused { is_same: false }
            ]
        );
        assert_eq!(verdict("Failed to copy: open /srv/a: is a directory"), FileVerdict::Differs);
        assert!(matches!(verdict("Failed to copy: 403 AccessDenied"), FileVerdict::Failed(_)));

        let fatal = RcloneResult::parse(false, "2026/12/20 10:00:00 Failed to create file system");
        assert_eq!(
            (fatal.verdict("a"), fatal.error.as_deref()),
            (None, Some("Failed to create file system"))
        );
    }
}
