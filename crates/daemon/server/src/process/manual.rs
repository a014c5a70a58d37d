//! `rusty-kvd --write-manual DIR` writes the manual page and shell completions, so that packaging needs no
//! second build. It reads no configuration and opens no data.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::process::ExitCode;

use clap::Command;
use clap_complete::Shell;
use clap_mangen::Man;

pub const FLAG: &str = "--write-manual";

pub fn main(command: &Command, dir: &Path) -> ExitCode {
    let Err(error) = write(command, dir) else { return ExitCode::SUCCESS };
    let _ = writeln!(io::stderr(), "rusty-kvd: cannot write the manual to {}: {error}", dir.display());
    ExitCode::FAILURE
}

fn write(command: &Command, dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    Man::new(command.clone()).section("8").generate_to(dir)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        clap_complete::generate_to(shell, &mut command.clone(), "rusty-kvd", dir)?;
    }
    Ok(())
}
