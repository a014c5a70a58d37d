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
    clap_mangen::generate_to(command(), dir)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        fs::write(dir.join(shell.file_name("rusty-kv")), completion_script(&mut command(), shell))?;
    }
    Ok(())
}
