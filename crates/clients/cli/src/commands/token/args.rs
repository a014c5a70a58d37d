//! The arguments of `token`.

use std::time::Duration;

use clap::{Subcommand, ValueEnum};

use super::cloud_init::CloudInit;
use crate::input::args::{Bytes, parse_duration, selector, text_selector};

#[derive(Subcommand)]
pub enum TokenCommand {
    /// Print a new token, and the command to use it with
    New(NewToken),
    /// List the tokens; their secrets cannot be shown again
    Show,
    /// Revoke a token, so that it can no longer be used; the logins made with it stay
    Revoke(RevokeToken),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv token new [OPTIONS]")]
pub struct NewToken {
    /// Make a token for users; otherwise it is for boards
    #[arg(long)]
    pub client: bool,
    /// The name of the logins that are made with it [default: USER@HOST of who logs in]
    #[arg(long, requires = "client")]
    pub name: Option<String>,
    /// What the users may do [default: write]
    #[arg(long, value_enum, default_value_t, requires = "client", hide_default_value = true)]
    pub role: Role,
    /// Allow only the keys in this folder
    #[arg(long, requires = "client", value_parser = selector())]
    pub prefix: Option<Bytes>,
    /// With --prefix: add no slash to it, and so allow all keys that begin with it
    #[arg(long, requires = "prefix")]
    pub literal: bool,
    /// How long the token is valid: 24h, 30m, ... [default: 24h]
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "24h", hide_default_value = true)]
    pub ttl: Option<Duration>,
    /// How often the token can be used [default: any number of times]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub uses: Option<u32>,
    #[command(flatten)]
    pub first_boot: CloudInit,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Role {
    Read,
    #[default]
    Write,
    Admin,
}

#[derive(clap::Args)]
pub struct RevokeToken {
    /// The token's id, as `rusty-kv token show` lists it
    #[arg(value_parser = text_selector())]
    pub id: String,
}
