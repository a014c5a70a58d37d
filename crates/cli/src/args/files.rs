//! The commands for files: one at a time, many, and whole folders.

use std::path::PathBuf;

use super::{Bytes, When, bytes};
use crate::exclude::Pattern;

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv upload [OPTIONS] <KEY> <FILE>\n       \
                      rusty-kv upload [OPTIONS] <FILE>... --to <PREFIX/>",
    mut_arg("if_absent", |arg| arg.short('n').visible_alias("no-clobber")),
    after_long_help = "\
Examples:
  rusty-kv upload front.jpg photo.jpg             # photo.jpg under the key front.jpg
  rusty-kv upload *.jpg --to holiday/rome/        # each under its own name
  rusty-kv upload photos --to holiday/            # the whole folder: holiday/photos/...
  rusty-kv upload photos/ --to holiday/rome/      # what is in the folder: holiday/rome/...
  rpicam-still -o - | rusty-kv upload - --to cams/front/    # named by its time"
)]
pub struct Upload {
    /// With --to, files and folders; else the key and the file to store under it, or - for stdin
    ///
    /// A folder is uploaded recursively under its own name; with a trailing slash, only its contents are.
    /// Links and devices in a folder are skipped. Unchanged files are not sent again, so the same command
    /// resumes after an interruption.
    #[arg(value_parser = bytes(), required = true, value_name = "FILE")]
    pub words: Vec<Bytes>,
    /// Store each file under its own name, below this prefix; stdin is named by its time
    #[arg(long, value_name = "PREFIX/", value_parser = bytes(), conflicts_with = "if_revision")]
    pub to: Option<Bytes>,
    /// Upload old files even if a full bucket with delete-oldest then deletes newer ones
    #[arg(long, requires = "to")]
    pub evict_newer: bool,
    /// Leave out the files and folders that match, such as '*.tmp' or 'cache/'; may be repeated
    ///
    /// A pattern matches at any depth, or only directly below the prefix if it begins with a slash. With a trailing
    /// slash it matches only folders.
    #[arg(long, value_name = "PATTERN", requires = "to")]
    pub exclude: Vec<Pattern>,
    /// Only show what would be stored and replaced
    #[arg(long, requires = "to")]
    pub dry_run: bool,
    /// Do not ask before files are replaced where there is no trash
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub condition: When,
}

impl Upload {
    pub fn is_stdin_only(&self) -> bool {
        matches!(&self.words[..], [word] if word.0 == b"-")
    }
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv download [OPTIONS] <KEY> [FILE]\n       \
                      rusty-kv download [OPTIONS] <PREFIX/> <DIR>")]
pub struct Download {
    /// The key to read; with a trailing slash, all keys below it
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// The file or folder to write to, or - for stdout [default: the last part of the key, in this folder]
    ///
    /// Nothing is written outside of the folder, nor through links in it. Unchanged files are not downloaded
    /// again.
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Read what this board has, without a quorum; it may lack the latest writes. Requires root on a board
    #[arg(long)]
    pub stale: bool,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv sync [OPTIONS] <DIR> <PREFIX/>")]
pub struct Sync {
    /// The local folder; its own name does not become part of the keys
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// The prefix to store its files under
    #[arg(value_name = "PREFIX/", value_parser = bytes())]
    pub prefix: Bytes,
    /// Keep running until Ctrl+C, and store each file once its writer has closed it
    ///
    /// While the cluster is unavailable, the files wait in the folder, however long it takes.
    #[arg(long)]
    pub watch: bool,
    /// Upload old files even if a full bucket with delete-oldest then deletes newer ones
    #[arg(long, conflicts_with = "watch")]
    pub evict_newer: bool,
    /// Also delete the keys below PREFIX/ whose files are not in the folder
    ///
    /// Keys stay where the folder looks like an unplugged disk: an empty folder that no earlier run saw as an
    /// ordinary one with files, a mount point without its disk, or a dangling link. They also stay if their files
    /// may have been renamed to files that were not uploaded. The command counts them and exits with 7.
    #[arg(long)]
    pub delete: bool,
    /// Confirm that the missing files are gone, even where the folder looks like an unplugged disk
    #[arg(short, long, requires = "delete", conflicts_with = "watch")]
    pub yes: bool,
    /// Leave out the files and folders that match, such as '*.tmp' or 'cache/'; may be repeated
    ///
    /// A pattern matches at any depth, or only directly below the prefix if it begins with a slash. With a trailing
    /// slash it matches only folders. --delete never deletes a key that matches.
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<Pattern>,
    /// Only show what would be stored, replaced and deleted
    #[arg(long, conflicts_with = "watch")]
    pub dry_run: bool,
}

#[derive(clap::Args)]
pub struct Copy {
    /// The key; with a trailing slash, all keys below it. For local files there are upload and download
    #[arg(value_parser = bytes())]
    pub from: Bytes,
    /// The new key; with a trailing slash, or if it is a folder of a bucket, a prefix for the old name
    #[arg(value_parser = bytes())]
    pub to: Bytes,
    /// FROM may be a folder without a trailing slash; if TO has one, the folder keeps its name below TO
    #[arg(short, long, short_alias = 'R')]
    pub recursive: bool,
    /// Proceed even if a full bucket with delete-oldest then deletes some of these keys, or newer ones
    #[arg(long)]
    pub evict_newer: bool,
    /// Keep existing keys that have different contents, and their sources; exit with 1 if there are any
    #[arg(short, long)]
    pub no_clobber: bool,
    /// Do not ask before keys are replaced where there is no trash
    #[arg(short, long)]
    pub yes: bool,
}
