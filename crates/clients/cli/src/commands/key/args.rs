//! The arguments of `key`.

use clap::{Subcommand, ValueEnum};

use crate::input::args::{Bytes, selector, text_selector};

#[derive(Subcommand)]
pub enum Key {
    /// Print a new access key, and how to use it with curl, rclone, restic and aws
    New(NewKey),
    /// List the access keys; on a terminal, also their creation and last use. Secrets cannot be shown again
    List,
    /// Give an access key or a camera a new secret; the old one stops working, with its links and sessions
    Rotate(RotateKey),
    /// Revoke an access key, so that it no longer grants access
    Revoke(RevokeKey),
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv key new [OPTIONS] <NAME>")]
pub struct NewKey {
    /// What the access key is for, such as a camera or a backup
    pub name: String,
    /// What its owner may do; `add` stores new objects, and neither reads, replaces nor deletes any [default:
    /// write]
    #[arg(long, value_enum, default_value_t, hide_default_value = true)]
    pub role: KeyRole,
    /// Allow only this bucket or folder
    #[arg(long, value_name = "BUCKET/PATH", value_parser = selector())]
    pub prefix: Option<Bytes>,
    /// With --prefix: add no slash to PATH, and so allow all objects that begin with it
    #[arg(long, requires = "prefix")]
    pub literal: bool,
    /// Let the secret cross the network unencrypted, for a device that cannot use https; the secret then has
    /// 16 characters
    #[arg(long)]
    pub allow_http: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum KeyRole {
    Read,
    Add,
    #[default]
    Write,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv key rotate [OPTIONS] <ID>")]
pub struct RotateKey {
    /// The access key's id, as `rusty-kv key list` shows it, or its name if no other one has it
    #[arg(value_parser = text_selector())]
    pub id: String,
}

#[derive(clap::Args)]
#[command(override_usage = "rusty-kv key revoke [OPTIONS] <ID>")]
pub struct RevokeKey {
    /// The access key's id, as `rusty-kv key list` shows it, or its name if no other one has it
    #[arg(value_parser = text_selector())]
    pub id: String,
}
