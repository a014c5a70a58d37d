//! The commands for cameras.

use std::time::Duration;

use clap::Subcommand;

use super::units::parse_age;

#[derive(Subcommand)]
pub enum Camera {
    /// Set up a camera, and print what to enter in it
    ///
    /// Creates an access key that can only add files to cams/NAME/, over HTTP and FTP, and the bucket `cams` if it
    /// is missing. Files that are already in the folder stay. A camera whose access key was revoked gets a new one.
    Add(AddCamera),
    /// List the cameras, with their last picture, pictures per day and size
    List,
    /// Remove a camera and revoke its access key; its pictures stay
    Remove(RemoveCamera),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv camera add [OPTIONS] <NAME>")]
pub struct AddCamera {
    /// The name of its folder in cams/: up to 64 letters, digits, `.`, `_` and `-`
    pub name: String,
    /// Raise the alert `camera-silent` when the camera has sent no picture for this long: 10m, 12h, 2d
    #[arg(long, value_name = "TIME", value_parser = parse_age)]
    pub silent_after: Option<Duration>,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv camera remove [OPTIONS] <NAME>")]
pub struct RemoveCamera {
    /// The camera's name, as `rusty-kv camera list` shows it
    pub name: String,
}
