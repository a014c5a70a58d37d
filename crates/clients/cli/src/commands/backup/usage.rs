//! Refuses arguments that were meant as a subcommand: `backup list` must not save all secrets in `./list`.

use clap::Command;

use super::args::Backup;
use crate::{
    commands::parsing,
    terminal::{escape::escape, quote::quote},
};
use client::{Error, Kind};

/// Fails if the directory argument looks like a subcommand, or if a key is given without `--list`.
pub fn check(args: &Backup) -> Result<(), Error> {
    if args.list {
        return Ok(());
    }

    // `backup` is a command too, but also the natural name for a backup directory.
    let verb = args.dir.to_str().filter(|word| *word != "backup" && is_verb(&parsing::command(), word));
    match (verb, &args.key) {
        (Some(verb), key) if key.is_some() || !args.verify && !args.dir.exists() => {
            let dir = key.as_ref().map_or("DIR".into(), |dir| quote(&escape(&dir.0)));
            let suggestion = match verb {
                "verify" => format!("`rusty-kv backup --verify {dir}` checks the backups"),
                "restore" => format!("`rusty-kv restore {dir}` restores a backup"),
                "create" | "new" | "add" | "run" => format!("`rusty-kv backup {dir}` makes a backup"),
                _ => format!("`rusty-kv backup --list {dir}` shows the backups"),
            };
            let next = format!("{suggestion}; for a new directory of this name, write ./{verb}");
            Err(Error::new(Kind::Usage, format!("`backup` has no subcommand `{verb}`"), next))
        }
        (_, Some(_)) => Err(Error::new(
            Kind::Usage,
            "`backup` takes one directory, and a key only with --list",
            "`rusty-kv backup DIR --prefix PREFIX` saves only some keys",
        )),
        (_, None) => Ok(()),
    }
}

/// Returns whether the word names a command, at any level. Groups such as `camera` do not count.
fn is_verb(command: &Command, word: &str) -> bool {
    let is_named = command.get_all_aliases().chain([command.get_name(), "help"]).any(|name| name == word);
    is_named && !command.has_subcommands() || command.get_subcommands().any(|inner| is_verb(inner, word))
}
