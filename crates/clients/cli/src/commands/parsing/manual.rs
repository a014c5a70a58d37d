//! `rusty-kv --write-manual DIR` writes the manual pages and shell completions, so that packaging needs no second
//! build. It reads no settings and contacts no cluster.

use std::fs;
use std::io;
use std::path::Path;

use clap_complete::{Generator as _, Shell};

use crate::commands::parsing::{command, completion_script};

pub const FLAG: &str = "--write-manual";

pub fn write(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;

    let mut root = command().disable_help_subcommand(true);
    root.build();
    write_pages(&root, dir)?;

    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        atomic_file::write(dir.join(shell.file_name("rusty-kv")), completion_script(&mut command(), shell))?;
    }
    Ok(())
}

/// Writes the pages of a command and its subcommands. `clap_mangen::generate_to` would not check their close.
fn write_pages(command: &clap::Command, dir: &Path) -> io::Result<()> {
    for subcommand in command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()) {
        write_pages(subcommand, dir)?;
    }

    let page = clap_mangen::Man::new(command.clone());
    let mut text = Vec::new();
    page.render(&mut text)?;
    atomic_file::write(dir.join(page.get_filename()), text)
}
