//! Makes sure that a release is built from a commit, and from nothing else.

use std::path::Path;
use std::process::Command;

use crate::shell;

/// Returns the commit that is checked out. Fails if there are changes or untracked files.
pub fn clean_commit(root: &Path) -> Result<String, String> {
    commit(root, "--untracked-files=normal")
}

/// Like [`clean_commit`], but allows untracked files, since the release itself may be among them.
pub fn commit_without_changes(root: &Path) -> Result<String, String> {
    commit(root, "--untracked-files=no")
}

/// Returns the hash of `HEAD` if `git status`, with the option `untracked`, lists nothing.
fn commit(root: &Path, untracked: &str) -> Result<String, String> {
    let changes = git(root, &["status", "--porcelain", untracked])?;
    if !changes.is_empty() {
        return Err(format!(
            "the working tree is not clean; commit or remove these:\n{}",
            changes.trim_end()
        ));
    }
    Ok(git(root, &["rev-parse", "HEAD"])?.trim().to_owned())
}

fn git(root: &Path, args: &[&str]) -> Result<String, String> {
    shell::output(Command::new("git").current_dir(root).args(args))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn changed_and_untracked_files_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::write(root.join("tracked"), "one").unwrap();
        git(root, &["init"]).unwrap();
        git(root, &["add", "."]).unwrap();
        let settings =
            ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"];
        git(root, &[&settings[..], &["commit", "--message", "Begin"]].concat()).unwrap();
        let commit = clean_commit(root).unwrap();

        fs::write(root.join("stray"), "").unwrap();
        assert!(clean_commit(root).unwrap_err().contains("stray"));
        assert_eq!(commit_without_changes(root), Ok(commit));

        fs::write(root.join("tracked"), "changed").unwrap();
        assert!(commit_without_changes(root).unwrap_err().contains("tracked"));
    }
}
