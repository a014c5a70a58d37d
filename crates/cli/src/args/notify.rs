//! The commands for notifications.

use std::time::Duration;

use clap::{Subcommand, ValueEnum};

use super::units::parse_duration;

#[derive(Subcommand)]
pub enum Notify {
    /// Send alerts to a URL: one message when a condition has lasted a while, and one when it ends
    ///
    /// Adding a URL again changes the settings that are given. user:password@ in the URL is sent as basic authentication.
    Add(AddReceiver),
    /// Call a URL every minute while the cluster serves and stores, for a service that raises the alarm when the calls stop
    #[command(override_usage = "rusty-kv notify heartbeat [OPTIONS] <URL>")]
    Heartbeat {
        /// An http or https URL; - reads it from stdin, which keeps it out of the shell's history
        url: String,
    },
    /// List the receivers, and whether deliveries to them work
    List,
    /// Remove a receiver and its undelivered messages
    #[command(override_usage = "rusty-kv notify remove [OPTIONS] <RECEIVER>")]
    Remove {
        /// Its id, as `rusty-kv notify list` shows it, or its URL; - reads either from stdin
        receiver: String,
    },
    /// Send a test message now; exits with 1 unless every receiver accepts it
    Test {
        /// Only to the receiver with this id or URL; - reads either from stdin
        receiver: Option<String>,
    },
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv notify add [OPTIONS] <URL>")]
pub struct AddReceiver {
    /// An http or https URL; - reads it from stdin, which keeps it out of the shell's history
    pub url: String,
    /// How the messages are sent [default: slack, discord or telegram for their URLs, otherwise json]
    #[arg(long, value_enum)]
    pub format: Option<NotifyFormat>,
    /// How long a condition must last: 30s, 10m, 1h [default: 2m]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    pub after: Option<Duration>,
}

#[derive(Clone, Copy, ValueEnum)]
pub enum NotifyFormat {
    /// A JSON object with alert, state, subject, message and since
    Json,
    /// Text with a title, a priority and a tag, for the URL of an ntfy topic
    Ntfy,
    /// For an incoming webhook of Slack
    Slack,
    /// For the webhook of a Discord channel
    Discord,
    /// For a Telegram bot; the URL ends with /botTOKEN/sendMessage?chat_id=ID
    Telegram,
}
