//! The grammar of the whole command line, from which the parser, the help, the manual pages and the
//! completions are made. It lies beside the commands because `backup` and `completion` read it.

mod aliases;
mod completion;
mod help;
pub mod manual;

use std::{
    ffi::OsString,
    io::{Write as _, stdout},
};

use clap::{CommandFactory as _, Parser, error::ErrorKind};

use super::Verb;
use crate::{
    input::args::Global,
    process::exit::Exit,
    terminal::console::{Console, Format},
};
use client::{Error, standard};
pub use completion::script as completion_script;

const AFTER_HELP: &str = "\
Exit codes:
   0  done
   1  key absent, condition false, or question declined
   2  usage
   3  not executed, safe to retry
   4  outcome unknown
   5  rejected
   6  verification failed
   7  local file error
  10  degraded (status --check, alerts, doctor), not to be stopped (can-stop)
  11  unavailable (status --check, alerts), broken (doctor)
 124  the lock was lost (lock, elect)
 125  the command never ran (lock, elect)

~/.config/rusty-kv/client.toml may set addr, cluster, timeout, output and quiet.
The manual is in /usr/share/doc/rusty-kv-cli/docs; start with README.md.
In the archive, it is in share/doc/rusty-kv-cli/docs.";

#[derive(Parser)]
#[command(
    name = "rusty-kv",
    bin_name = "rusty-kv",
    version,
    about = "Stores keys and files on a cluster of small boards",
    after_help = AFTER_HELP,
    max_term_width = 120
)]
pub struct Args {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub verb: Verb,
}

/// Parses a command line. If there is no command to run, prints the help, the version or the usage error, and
/// returns the exit code as `Err`.
pub fn parse(argv: impl IntoIterator<Item = OsString>) -> Result<Args, Exit> {
    parse_with_grouped_help(&argv.into_iter().collect::<Vec<_>>()).map_err(|error| {
        if error.use_stderr() {
            let _stderr_closed = error.print();
            return Exit::Usage;
        }

        let printed = standard::stdout().and_then(|duplicate| {
            error.print()?;
            stdout().flush()?;
            atomic_file::close(duplicate)
        });
        let console = Console::new(Format::Text, false);
        printed
            .map_or_else(|error| console.fail(&Error::file("cannot write to stdout", error)), |()| Exit::Done)
    })
}

/// Parses `argv`, and parses it again with groups if the result is a help text. Ordinary runs thus do not pay
/// for rendering the groups.
fn parse_with_grouped_help(argv: &[OsString]) -> Result<Args, clap::Error> {
    aliases::parse(command(), argv).or_else(|error| match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            aliases::parse(help::with_groups(command()), argv)
        }
        _ => Err(error),
    })
}

/// Returns the whole grammar, which is also used for manual pages and completions.
pub fn command() -> clap::Command {
    aliases::with_synonyms(Args::command())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{commands::set::Set, input::args::Bytes};
    use client::Condition;

    #[test]
    fn the_grammar_is_sound() {
        command().debug_assert();
    }

    #[test]
    fn groups_do_not_change_the_help_of_a_command() {
        for name in command().get_subcommands().map(clap::Command::get_name) {
            for words in [["rusty-kv", "help", name], ["rusty-kv", name, "--help"]] {
                let plain = command().try_get_matches_from(words).unwrap_err();
                let grouped = parse_with_grouped_help(&words.map(OsString::from)).err().unwrap();
                assert_eq!(grouped.to_string(), plain.to_string());
            }
        }
    }

    /// Parses `words` as the arguments of `set`.
    fn set(words: &[&str]) -> Set {
        let argv = ["rusty-kv", "set"].iter().chain(words).map(OsString::from);
        match parse(argv) {
            Ok(Args { verb: Verb::Set(set), .. }) => set,
            _ => panic!("{words:?}"),
        }
    }

    #[test]
    fn values_may_look_like_options() {
        for (words, value) in [
            (&["k", "-5"][..], "-5"),
            (&["k", ""], ""),
            (&["k", "-x y"], "-x y"),
            (&["k", "--json"], "--json"),
            (&["k", "v", "--json"], "v"),
            (&["k", "--", "--quiet"], "--quiet"),
            (&["-q", "k", "-5", "--if-absent"], "-5"),
            (&["k", "-5", "-o", "json"], "-5"),
            (&["k", "-o", "json", "-5"], "-5"),
        ] {
            assert_eq!(set(words).value, Some(Bytes(value.into())), "{words:?}");
        }

        assert_eq!(set(&["k", "--file", "f"]).file, Some("f".into()));
        assert_eq!(
            set(&["k", "v", "--if-revision", "7"]).condition.condition(),
            Some(Condition::Revision(7))
        );
    }
}
