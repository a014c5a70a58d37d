//! The name of this program in a command that the user is meant to paste.
//!
//! Such a command must reach the same cluster as the one that printed it. So it repeats the *cluster options*
//! of the command line: `--addr` and `--cluster`. A name that only looks like a command stays as it is, if it
//! is in quotes or comes from the command line.

use std::{
    env,
    sync::{LazyLock, OnceLock},
};

use super::quote::quote;

const NAME: &str = "rusty-kv";
/// What precedes a command in a message, unless the command begins a line. `sudo` is not among these, because
/// such a command is meant for a board, whose own node it uses.
const LEAD_INS: [&str; 4] = ["`", ": ", "(", "&& "];
/// The commands that need no cluster.
const WITHOUT_CLUSTER: [&str; 4] = ["discover", "help", "download --stale", "backup --stale"];

/// The cluster options as shell words, each with a space in front.
static CLUSTER_OPTIONS: OnceLock<String> = OnceLock::new();
/// The lines of this process's arguments that could be mistaken for commands.
static LOOKALIKE_ARGUMENTS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let arguments: Vec<_> = env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned()).collect();
    arguments
        .iter()
        .flat_map(|word| word.lines())
        .filter(|line| line.contains("rusty-kv "))
        .map(String::from)
        .collect()
});

/// Records the cluster options. Values from the environment are left out, because the next command has them
/// too. Only the first call counts.
pub fn set_cluster_options(addr: Option<&str>, cluster: Option<&str>) {
    let mut options = String::new();
    for (flag, variable, value) in
        [("--addr", "RUSTY_KV_ADDR", addr), ("--cluster", "RUSTY_KV_CLUSTER", cluster)]
    {
        if let Some(value) = value
            && value != env::var(variable).unwrap_or_default()
        {
            options += &format!(" {flag} {}", quote(value));
        }
    }
    CLUSTER_OPTIONS.get_or_init(|| options);
}

/// Returns `rusty-kv` and the cluster options, with `sudo` in front if this process was started with it: on a
/// board, only root is logged in and can read the backups.
pub fn program() -> String {
    let has_sudo = env::var_os("SUDO_USER").is_some() && rustix::process::geteuid().is_root();
    format!("{}{NAME}{}", if has_sudo { "sudo " } else { "" }, cluster_options())
}

/// Adds the cluster options to the commands in a message that lack them. Much advice comes from the libraries
/// and from the nodes, which do not know the command line.
pub fn with_cluster_options(message: &str) -> String {
    message
        .split_inclusive('\n')
        .map(|line| add_options(line, cluster_options(), &LOOKALIKE_ARGUMENTS))
        .collect()
}

fn cluster_options() -> &'static str {
    CLUSTER_OPTIONS.get().map_or("", String::as_str)
}

fn add_options(line: &str, options: &str, arguments: &[String]) -> String {
    let mut result = String::new();
    let mut copied = 0;
    let mut command_start = None;

    for (start, _) in line.match_indices("rusty-kv ") {
        // A key in a command may contain any text, which must stay as it is.
        if command_start.is_some_and(|command_start| ends_inside_quotes(&line[command_start..start])) {
            continue;
        }
        if is_in_quoted_name(line, start)
            || arguments.iter().any(|argument| is_in_argument(line, start, argument))
        {
            continue;
        }
        command_start = Some(start);

        let end = start + NAME.len();
        let (before, words) = (&line[..start], &line[end + 1..]);
        let is_command = before.trim().is_empty() || LEAD_INS.iter().any(|lead_in| before.ends_with(lead_in));
        let needs_options =
            !words.starts_with('-') && !WITHOUT_CLUSTER.iter().any(|verb| words.starts_with(verb));
        if is_command && needs_options {
            result += &line[copied..end];
            result += options;
            copied = end;
        }
    }
    result + &line[copied..]
}

/// Returns whether the byte at `position` belongs to a name in single or double quotes. An apostrophe, or a
/// quote without a partner, begins no name.
fn is_in_quoted_name(line: &str, position: usize) -> bool {
    // Blank out the escaped quotes, and keep all offsets.
    let line = line.replace(r"'\''", "____").replace("\\\"", "__");

    let mut name_end = 0;
    for (open, mark) in line[..position].match_indices(['\'', '"']) {
        if open < name_end || line[..open].ends_with(char::is_alphanumeric) {
            continue;
        }
        // A second quote at the start of a word opens another name, and does not close this one.
        if let Some((name, rest)) = line[open + 1..].split_once(mark)
            && !name.ends_with(' ')
            && !rest.starts_with(char::is_alphanumeric)
        {
            name_end = line.len() - rest.len();
        }
    }
    position < name_end
}

/// Returns whether the program's name at `position` is a part of `argument`, which the line repeats.
fn is_in_argument(line: &str, position: usize, argument: &str) -> bool {
    // An argument that begins with the program's name may equal a real hint. It counts only as the subject of
    // an error.
    if line[..position] == *"rusty-kv: " && line[position..].starts_with(argument) {
        return true;
    }
    line.match_indices(argument).any(|(start, _)| start < position && position < start + argument.len())
}

/// Returns whether a command is still inside single quotes at the end of `text`. A backtick outside of them
/// ends the command.
fn ends_inside_quotes(text: &str) -> bool {
    let mut is_quoted = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (character, is_quoted) {
            ('\'', _) => is_quoted = !is_quoted,
            ('\\', false) => drop(characters.next()),
            ('`', false) => break,
            _ => {}
        }
    }
    is_quoted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_for_this_cluster_get_the_options() {
        for expected in [
            "rusty-kv: no leader; `rusty-kv@ status` shows each node's state (rusty-kv@ member list)",
            "  rusty-kv@ download a b && rusty-kv@ delete a",
            r"to fetch it: rusty-kv@ get 'it'\''s: rusty-kv list' && rusty-kv@ delete a",
            "rusty-kv --addr pi1 delete 'a: rusty-kv list'",
            "`sudo rusty-kv token new` on a board, or `rusty-kv discover`",
            "another rusty-kv process is using /etc/rusty-kv now",
        ] {
            assert_eq!(add_options(&expected.replace('@', ""), "@", &[]), expected);
        }
    }

    #[test]
    fn names_stay_as_they_are() {
        let arguments = ["old (rusty-kv 1)", "rusty-kv status"].map(String::from);
        for expected in [
            r#"no key begins with "a: rusty-kv list"; see `rusty-kv@ list`"#,
            r#"the name "a\": rusty-kv list" is taken"#,
            r"first: mkdir 'it'\''s (rusty-kv list)' && rusty-kv@ download a",
            "the node's disk is full: rusty-kv@ status shows the boards' space",
            r"skipped '90s.jpg: rusty-kv@ get ''\''90s.jpg'",
            "there is no key old (rusty-kv 1): rusty-kv@ list",
            "rusty-kv: rusty-kv status is no file; see `rusty-kv@ status`",
        ] {
            assert_eq!(add_options(&expected.replace('@', ""), "@", &arguments), expected);
        }
    }
}
