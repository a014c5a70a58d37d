//! The arguments of `camera`.

use clap::Subcommand;

use crate::input::args::parse_age;
use client::Client;

#[derive(Subcommand)]
pub enum Camera {
    /// Set up a camera, and print what to enter in it
    ///
    /// Creates an access key that can only add files to cams/NAME/, over HTTP and FTP, and the bucket `cams` if it
    /// is missing. Files that are already in the folder stay. A camera whose access key was revoked gets a new one.
    Add(AddCamera),
    /// List the cameras, with their last picture, pictures per day and size
    List,
    /// Change when a camera counts as silent; its password stays
    Set(SetCamera),
    /// Remove a camera and revoke its access key; its pictures stay, but lose their share
    Remove(RemoveCamera),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv camera add [OPTIONS] <NAME>")]
pub struct AddCamera {
    /// The name of its folder in cams/: up to 64 letters, digits, `.`, `_` and `-`
    pub name: String,
    /// Raise the alert `camera-silent` when the camera has sent no picture for this long: 10m, 12h, 2d, or `off`.
    /// Without it, the time follows from the camera's usual pauses
    #[arg(long = "silent-after", value_name = "TIME", value_parser = parse_silence)]
    pub silent_after_s: Option<u64>,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv camera set [OPTIONS] <NAME> --silent-after <TIME>")]
pub struct SetCamera {
    /// The camera's name, as `rusty-kv camera list` shows it
    pub name: String,
    /// Raise the alert `camera-silent` when the camera has sent no picture for this long: 10m, 12h, 2d. `off` never
    /// raises it, and `auto` chooses the time from the camera's usual pauses
    #[arg(long = "silent-after", value_name = "TIME", value_parser = parse_silence)]
    pub silent_after_s: u64,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv camera remove [OPTIONS] <NAME>")]
pub struct RemoveCamera {
    /// The camera's name, as `rusty-kv camera list` shows it
    pub name: String,
}

/// Parses `--silent-after` into the API's form: whole seconds, with special values for `off` and `auto`.
fn parse_silence(text: &str) -> Result<u64, String> {
    match text {
        "off" => Ok(Client::SILENT_AFTER_OFF_S),
        "auto" => Ok(0),
        time => match parse_age(time) {
            Ok(time) => Ok(time.as_millis().div_ceil(1_000) as u64),
            Err(error) => Err(format!("{error}; or use `off` or `auto`")),
        },
    }
}
