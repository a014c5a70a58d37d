//! The arguments of `login`.

use std::path::PathBuf;

use clap::Subcommand;

use crate::input::args::text_selector;

#[derive(clap::Args)]
#[command(
    override_usage = "rusty-kv login [OPTIONS] <TOKEN>\n       rusty-kv login [OPTIONS] <COMMAND>",
    subcommand_negates_reqs = true
)]
pub struct Login {
    /// The token that `rusty-kv token new --client` printed, or - to read it from stdin, to keep it out of
    /// the process list
    #[arg(required = true)]
    pub token: Option<String>,
    #[command(subcommand)]
    pub command: Option<LoginCommand>,
}

#[derive(Subcommand)]
pub enum LoginCommand {
    /// List the logins of all users, with the day of their last use
    List {
        /// Also list the revoked ones
        #[arg(long)]
        all: bool,
    },
    /// End a login on all boards, for good, together with the token that it was made with
    #[command(override_usage = "rusty-kv login revoke [OPTIONS] <LOGIN>")]
    Revoke {
        /// Its name or id, as `rusty-kv login list` shows them
        #[arg(value_parser = text_selector())]
        login: String,
        /// If several logins have this name, revoke them all
        #[arg(long)]
        all: bool,
    },
    /// Write this user's login as PEM files, for a gRPC program in another language
    #[command(override_usage = "rusty-kv login export [OPTIONS] <DIR>")]
    Export {
        /// The directory for ca.pem, cert.pem, key.pem and server-name; an earlier export is replaced
        dir: PathBuf,
    },
}
