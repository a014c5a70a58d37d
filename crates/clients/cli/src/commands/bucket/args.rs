//! The arguments of `bucket`.

use clap::{Subcommand, ValueEnum};

use crate::input::args::{parse_age, parse_size};

#[derive(Subcommand)]
pub enum Bucket {
    /// Create a bucket; the keys that begin with its name and a slash are its objects
    #[command(override_usage = "rusty-kv bucket create [OPTIONS] <NAME>")]
    Create(SetBucket),
    /// Set a bucket's age and size limits and its trash; options that are omitted keep their values
    #[command(override_usage = "rusty-kv bucket set [OPTIONS] <NAME>")]
    Set {
        #[command(flatten)]
        rules: SetBucket,
        /// Only show how many objects the new rules would delete now
        #[arg(long)]
        dry_run: bool,
    },
    /// List the buckets; on a terminal, also their rules and usage
    List,
    /// Delete a bucket, which must be empty
    #[command(override_usage = "rusty-kv bucket delete [OPTIONS] <NAME>")]
    Delete(BucketName),
}

#[derive(clap::Args)]
pub struct BucketName {
    /// 3 to 63 characters: a-z, 0-9, `.` and `-`
    pub name: String,
}

#[derive(clap::Args)]
pub struct SetBucket {
    /// 3 to 63 characters: a-z, 0-9, `.` and `-`
    pub name: String,
    /// Delete objects that were last written longer ago than this: 1y, 4w, 30d, 12h; or `forever`
    #[arg(long, value_name = "TIME", value_parser = parse_keep)]
    pub keep: Option<Limit>,
    /// Largest total size of the objects: 20GiB, 500MB; or `none`
    #[arg(long, value_name = "SIZE", value_parser = parse_max)]
    pub max: Option<Limit>,
    /// What happens to new objects when the bucket has this size, or the disks are nearly full [default:
    /// refuse]
    #[arg(long, value_enum)]
    pub when_full: Option<WhenFull>,
    /// How long deleted and replaced objects stay in the trash: 30d, 12h; or `off` [default for a new bucket: 7d]
    #[arg(long, value_name = "TIME", value_parser = parse_trash)]
    pub trash: Option<Limit>,
    /// Do not ask for confirmation if objects will be deleted now
    #[arg(short, long)]
    pub yes: bool,
}

/// The value of `--keep` or `--trash` in seconds, or of `--max` in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Clears the setting: `forever`, `none` or `off`.
    None,
    To(u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WhenFull {
    /// They are refused
    Refuse,
    /// The oldest objects are deleted to free space
    DeleteOldest,
}

fn parse_keep(text: &str) -> Result<Limit, String> {
    match text {
        // `none` is accepted too, because that is the word for `--max`.
        "forever" | "none" => Ok(Limit::None),
        _ => match parse_age(text).map_err(|why| format!("{why}; `forever` keeps all"))? {
            age if age.as_secs() == 0 => Err("it must be at least a second".into()),
            // Round up, so that objects are never kept for less time than was asked.
            age => Ok(Limit::To(age.as_secs() + u64::from(age.subsec_nanos() > 0))),
        },
    }
}

fn parse_trash(text: &str) -> Result<Limit, String> {
    if text == "off" {
        return Ok(Limit::None);
    }
    match parse_age(text).map_err(|why| format!("{why}; `off` turns the trash off"))?.as_secs() {
        0 => Err("it must be at least a second; `off` turns the trash off".into()),
        seconds => Ok(Limit::To(seconds)),
    }
}

fn parse_max(text: &str) -> Result<Limit, String> {
    if text == "none" { Ok(Limit::None) } else { parse_size(text).map(Limit::To) }
}
