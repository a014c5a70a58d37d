//! The scripts that complete commands in a shell, for `completion` and for the package.

use clap_complete::Shell;

/// Generates the completion script for `shell`.
pub fn script(grammar: &mut clap::Command, shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, grammar, "rusty-kv", &mut script);
    // For bash, clap_complete 4.6 spells the hyphen of a program's name in two ways, so that nothing after the
    // first word would be completed.
    String::from_utf8_lossy(&script).replace("rusty__subcmd__kv", "rusty__kv")
}
