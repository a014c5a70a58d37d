//! The commands for files: one at a time, many, and whole folders.

use std::path::PathBuf;

use super::{Bytes, When, bytes};

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv upload [OPTIONS] <KEY> <FILE>\n       \
                      rusty-kv upload [OPTIONS] <FILE>... --to <PREFIX/>",
    after_long_help = "\
Examples:
  rusty-kv upload front.jpg photo.jpg             # photo.jpg under the key front.jpg
  rusty-kv upload *.jpg --to cams/holiday/        # each under its own name
  rusty-kv upload photos --to cams/               # the whole folder: cams/photos/...
  rusty-kv upload photos/ --to cams/holiday/      # what is in the folder: cams/holiday/..."
)]
pub struct Upload {
    /// With --to, files and folders; else the key and the file to store under it, or - for stdin
    ///
    /// A folder goes in whole and keeps its name; with a slash at its end, only what is in it goes in. Links
    /// and devices in a folder are skipped. What is there with the same bytes is not sent again, so the same
    /// command goes on after an interruption.
    #[arg(value_parser = bytes(), required = true, value_name = "FILE")]
    pub words: Vec<Bytes>,
    /// Store each file under its own name, below this
    #[arg(long, value_name = "PREFIX/", value_parser = bytes(), conflicts_with = "if_revision")]
    pub to: Option<Bytes>,
    /// Also store old files for which a full bucket with delete-oldest deletes newer ones
    #[arg(long, requires = "to")]
    pub evict_newer: bool,
    #[command(flatten)]
    pub condition: When,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv download [OPTIONS] <KEY> [FILE]\n       \
                      rusty-kv download [OPTIONS] <PREFIX/> <DIR>")]
pub struct Download {
    /// The key to read; with a slash at its end, everything below it
    #[arg(value_parser = bytes())]
    pub key: Bytes,
    /// The file or folder to write to, or - for stdout [default: the last part of the key, in this folder]
    ///
    /// Nothing is written outside of the folder, nor through links in it. Files that have the same bytes
    /// already are not fetched again.
    #[arg(value_name = "FILE")]
    pub file: Option<PathBuf>,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv sync [OPTIONS] <DIR> <PREFIX/>")]
pub struct Sync {
    /// The folder on this machine; only what is in it is stored, not its name
    #[arg(value_name = "DIR")]
    pub folder: PathBuf,
    /// Where its files go
    #[arg(value_name = "PREFIX/", value_parser = bytes())]
    pub prefix: Bytes,
    /// Go on until Ctrl+C, and store each file once its writer has closed it
    ///
    /// While the cluster is unavailable, the files wait in the folder, however long it takes.
    #[arg(long)]
    pub watch: bool,
    /// Also store old files for which a full bucket with delete-oldest deletes newer ones
    #[arg(long, conflicts_with = "watch")]
    pub evict_newer: bool,
    /// Also delete the keys below PREFIX/ whose files are not in the folder
    ///
    /// Keys stay where the folder looks like an unplugged disk: a folder without files, a mount point without
    /// its disk, or a link to nothing. They also stay if their files may have been renamed to files that were not
    /// uploaded. The command counts them and exits with 7.
    #[arg(long)]
    pub delete: bool,
    /// Confirm that the missing files are gone, even where the folder looks like an unplugged disk
    #[arg(short, long, requires = "delete", conflicts_with = "watch")]
    pub yes: bool,
}

#[derive(clap::Args)]
pub struct Copy {
    /// The key; with a slash at its end, everything below it. For local files there are upload and download
    #[arg(value_parser = bytes())]
    pub from: Bytes,
    /// The new key; with a slash at its end, the name stays and this comes before it
    #[arg(value_parser = bytes())]
    pub to: Bytes,
    /// Go on even if a full bucket with delete-oldest then deletes some of these keys, or newer ones
    #[arg(long)]
    pub evict_newer: bool,
}
