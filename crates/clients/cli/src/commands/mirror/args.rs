//! The arguments of `mirror`.

use std::time::Duration;

use clap::Subcommand;

use crate::input::args::{Bytes, parse_duration, selector, text_selector};

/// The lowest `--alert-after`. A mirror records its position only once a minute, so a shorter time would
/// raise false alarms.
const ALERT_AFTER_MIN: Duration = Duration::from_secs(90);

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv mirror [OPTIONS] <PREFIX> --to <REMOTE:PATH>\n       rusty-kv mirror [OPTIONS] <COMMAND>",
    subcommand_negates_reqs = true,
    after_help = "It runs until it is stopped, and never deletes or replaces a file at the remote. Run it on every board: \
                  one works, and the others take over."
)]
pub struct Mirror {
    /// A bucket, or a folder in one
    #[arg(required = true, value_parser = selector())]
    pub prefix: Option<Bytes>,
    /// An rclone remote with its path, or a local folder that exists
    #[arg(long, required = true, value_name = "REMOTE:PATH", value_parser = text_selector())]
    pub to: Option<String>,
    /// The mirror's name in lists and alerts [default: made from the bucket and --to]
    #[arg(long, value_parser = text_selector())]
    pub name: Option<String>,
    /// Limit the bandwidth, as rclone's option does: 500k, or "08:00,500k 23:00,off"
    #[arg(long, value_name = "RATE")]
    pub bwlimit: Option<String>,
    /// Raise the alert mirror-behind when it is stopped, or a file waits, for this long
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_alert_after)]
    pub alert_after: Duration,
    #[command(subcommand)]
    pub command: Option<MirrorCommand>,
}

#[derive(Subcommand)]
pub enum MirrorCommand {
    /// Show which board runs each mirror, how far behind it is, and when it was verified
    List,
    /// Read all files back from the remote, and name those that are missing or damaged
    #[command(override_usage = "rusty-kv mirror check [OPTIONS] <NAME>")]
    Check(MirrorCheck),
    /// Accept a new or emptied remote as the mirror's copy, without filling it; test the password first
    #[command(override_usage = "rusty-kv mirror adopt [OPTIONS] <NAME>")]
    Adopt(MirrorAdopt),
    /// Forget a mirror that is stopped, which ends its alert; its files stay at the remote
    #[command(override_usage = "rusty-kv mirror remove [OPTIONS] <NAME>")]
    Remove {
        /// As `rusty-kv mirror list` shows it
        #[arg(value_parser = text_selector())]
        name: String,
    },
}

#[derive(clap::Args)]
pub struct MirrorCheck {
    /// As `rusty-kv mirror list` shows it
    #[arg(value_parser = text_selector())]
    pub name: String,
    /// Send those files; a new or emptied remote becomes the mirror's copy
    #[arg(long)]
    pub send: bool,
    /// The mirror's own --to, if `rusty-kv mirror list` does not show all of it
    #[arg(long, value_name = "REMOTE:PATH", value_parser = text_selector())]
    pub to: Option<String>,
}

#[derive(clap::Args)]
pub struct MirrorAdopt {
    /// As `rusty-kv mirror list` shows it
    #[arg(value_parser = text_selector())]
    pub name: String,
    /// Do not ask for confirmation
    #[arg(short, long)]
    pub yes: bool,
    /// The mirror's own --to, if `rusty-kv mirror list` does not show all of it
    #[arg(long, value_name = "REMOTE:PATH", value_parser = text_selector())]
    pub to: Option<String>,
}

fn parse_alert_after(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        time if time < ALERT_AFTER_MIN => Err(format!("at least {} s are needed", ALERT_AFTER_MIN.as_secs())),
        time => Ok(time),
    }
}
