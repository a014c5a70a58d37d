//! Writes the manual pages and shell completions of `rusty-kv` into a directory, for the package.

use std::path::PathBuf;

use clap_complete::{Generator as _, Shell};
use cli::{command, completion_script};

fn main() -> std::io::Result<()> {
    let dir = PathBuf::from(std::env::args_os().nth(1).expect("usage: rusty-kv_manual DIR"));
    std::fs::create_dir_all(&dir)?;
    clap_mangen::generate_to(command(), &dir)?;
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        std::fs::write(dir.join(shell.file_name("rusty-kv")), completion_script(&mut command(), shell))?;
    }
    Ok(())
}
