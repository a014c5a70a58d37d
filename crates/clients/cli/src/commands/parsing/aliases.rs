//! Handles the words that people type out of habit from other programs. A synonym is accepted. An option or a
//! command that has no meaning here gets a tip with the command to type.

use std::ffi::OsString;

use clap::{
    Command, FromArgMatches as _,
    error::{ContextKind, ContextValue},
};

use super::Args;

/// Under a noun such as `bucket`, any word of a row names the subcommand that is in this row.
const SYNONYMS: [&[&str]; 3] =
    [&["list", "ls", "show"], &["remove", "rm", "delete", "del", "revoke"], &["add", "new", "create"]];
/// The synonyms that the help and the completions show.
const VISIBLE: [&str; 3] = ["list", "ls", "rm"];
/// The noun that gets no synonyms: `cluster add` sounds like adding a board, and must not create a cluster.
const WITHOUT_SYNONYMS: &str = "cluster";

/// Option clusters of `ls` that are read as `-l`, which already shows all keys, and units on a terminal. `-h`
/// alone remains the help.
const LONG_LISTINGS: [&str; 7] = ["-lh", "-hl", "-la", "-al", "-lah", "-lha", "-alh"];

const RECURSIVE: &[&str] = &["-r", "-R", "--recursive"];
/// Tips for rejected options. Each has the command, the options, and what to type instead.
const OPTION_TIPS: [(&str, &[&str], &str); 10] = [
    ("list", RECURSIVE, "all levels are listed anyway: rusty-kv list PREFIX"),
    ("list", &["--prefix"], "the argument is a prefix: rusty-kv list PREFIX"),
    ("watch", &["--prefix"], "the argument is a prefix: rusty-kv watch PREFIX"),
    ("delete", &["--prefix"], "the prefix follows the option: rusty-kv delete --prefix PREFIX"),
    ("get", RECURSIVE, "to fetch a folder: rusty-kv download PREFIX/ DIR"),
    (
        "download",
        &["-r", "-R", "--recursive", "--prefix"],
        "to fetch a folder: rusty-kv download PREFIX/ DIR",
    ),
    ("set", RECURSIVE, "to store a folder: rusty-kv upload DIR --to PREFIX/"),
    ("upload", RECURSIVE, "to store a folder: rusty-kv upload DIR --to PREFIX/"),
    ("sync", &["-r", "-R", "--recursive", "-a"], "all levels are synced anyway: rusty-kv sync DIR PREFIX/"),
    (
        "backup",
        &["--keep"],
        "this is a number of backups, not a time; for 4 weeks of nightly ones: --keep 28",
    ),
];

const MEMBERS_TIP: &str = "to list the boards: rusty-kv member list";
/// Tips for unknown commands. Each has the parent command if any, the unknown words, and what to type
/// instead. A tip repeats no argument, which may be a token.
const COMMAND_TIPS: [(Option<&str>, &[&str], &str); 10] = [
    (None, &["health", "info"], "to see the state of the cluster: rusty-kv status"),
    (None, &["keys"], "to list keys: rusty-kv list PREFIX; for access keys: rusty-kv key list"),
    (None, &["mb", "mkdir"], "folders need not be created; for a bucket: rusty-kv bucket create NAME"),
    (
        None,
        &["export", "dump"],
        "to save everything: rusty-kv backup DIR; to fetch a folder: rusty-kv download PREFIX/ DIR",
    ),
    (
        None,
        &["import"],
        "to store a folder: rusty-kv upload DIR --to PREFIX/; to load a backup: rusty-kv restore DIR",
    ),
    (
        Some("cluster"),
        &["status", "info", "health", "show"],
        "to see the state of the cluster: rusty-kv status",
    ),
    (Some("cluster"), &["nodes", "members", "list", "ls"], MEMBERS_TIP),
    (None, &["nodes", "node", "boards", "members"], MEMBERS_TIP),
    (None, &["join"], "on a board: sudo rusty-kv cluster join TOKEN; on your computer: rusty-kv login TOKEN"),
    (None, &["undelete", "undo"], "to get a deleted file back: rusty-kv trash restore KEY"),
];

/// Adds the synonyms as aliases to each noun's subcommands, except for words that the noun already uses.
pub fn with_synonyms(root: Command) -> Command {
    root.mut_subcommands(|noun| {
        if noun.get_name() == WITHOUT_SYNONYMS {
            return noun;
        }

        let taken: Vec<String> = noun
            .get_subcommands()
            .flat_map(|verb| verb.get_all_aliases().chain([verb.get_name()]))
            .map(String::from)
            .collect();
        noun.mut_subcommands(|verb| {
            let row = SYNONYMS.into_iter().find(|row| row.contains(&verb.get_name())).unwrap_or_default();
            let free = row.iter().filter(|word| !taken.iter().any(|name| name == *word));
            free.fold(verb, |verb, word| {
                if VISIBLE.contains(word) { verb.visible_alias(*word) } else { verb.alias(*word) }
            })
        })
    })
}

/// Parses `argv`. If that fails, tries it with `--json` as a value, and then with `-l` for the
/// `LONG_LISTINGS`. If all fail, returns the first error, with a tip if one applies.
pub fn parse(grammar: Command, argv: &[OsString]) -> Result<Args, clap::Error> {
    let matches = grammar.clone().try_get_matches_from(argv).or_else(|error| {
        // For compatibility, `set KEY --json` stores the text `--json`.
        let without_json = grammar.clone().mut_arg("json", |json| json.long("output-json"));
        let with_plain_l = argv.iter().map(|word| {
            let is_long_listing = LONG_LISTINGS.iter().any(|options| word == *options);
            if is_long_listing { OsString::from("-l") } else { word.clone() }
        });

        without_json
            .try_get_matches_from(argv)
            .or_else(|_| grammar.clone().try_get_matches_from(with_plain_l))
            .map_err(|_| with_tip(error, grammar, argv))
    })?;
    Args::from_arg_matches(&matches)
}

/// Adds the matching tip, if there is one, to an error about a command or an option.
fn with_tip(mut error: clap::Error, grammar: Command, argv: &[OsString]) -> clap::Error {
    let matches = grammar.ignore_errors(true).try_get_matches_from(argv).unwrap_or_default();
    drop_misleading_tips(&mut error, matches.subcommand_name());

    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) {
        let tip = COMMAND_TIPS
            .iter()
            .find(|(noun, words, _)| matches.subcommand_name() == *noun && words.contains(&word.as_str()));
        if let Some((_, _, tip)) = tip {
            // The most similar name can be the opposite of what is meant: `delete` for `undelete`.
            error.remove(ContextKind::SuggestedSubcommand);
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![(*tip).into()]));
            return error;
        }
    }

    let Some(ContextValue::String(invalid)) = error.get(ContextKind::InvalidArg) else { return error };
    // A known option is followed by the name of its value.
    let option = invalid.split(' ').next().unwrap_or_default();
    let is_conflict = error.kind() == clap::error::ErrorKind::ArgumentConflict;
    let tip = OPTION_TIPS.iter().find(|(verb, options, _)| {
        !is_conflict && matches.subcommand_name() == Some(*verb) && options.contains(&option)
    });
    if let Some((_, _, tip)) = tip {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![(*tip).into()]));
    }
    error
}

/// Removes those of clap's own tips that lead astray: names that only share some letters with the given word,
/// and the advice to pass an unknown option as a value.
fn drop_misleading_tips(error: &mut clap::Error, verb: Option<&str>) {
    let given = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg));
    let given = given.map(ToString::to_string).unwrap_or_default();

    for kind in [ContextKind::SuggestedSubcommand, ContextKind::SuggestedArg] {
        let mut names = match error.remove(kind) {
            Some(ContextValue::String(name)) => vec![name],
            Some(ContextValue::Strings(names)) => names,
            _ => continue,
        };
        names.retain(|name| is_meant_by(name, &given));
        if !names.is_empty() {
            error.insert(kind, ContextValue::Strings(names));
        }
    }

    if let Some(ContextValue::StyledStrs(mut tips)) = error.remove(ContextKind::Suggested) {
        // Only the value of `set` may well look like a long option.
        let is_option = given.starts_with("--") && verb != Some("set");
        tips.retain(|tip| !(is_option && tip.to_string().contains(&format!("-- {given}"))));
        if !tips.is_empty() {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(tips));
        }
    }
}

/// Returns whether `given` is a part of `name`, goes on after it, or has at most one typo in four letters.
fn is_meant_by(name: &str, given: &str) -> bool {
    let [name, given] = [name, given].map(|word| word.trim_start_matches('-'));
    let typos_max = (given.len() / 4).max(1);
    name.split('-').any(|part| part.starts_with(given))
        || name.starts_with(given)
        || given.starts_with(name)
        || strsim::osa_distance(name, given) <= typos_max
}

#[cfg(test)]
mod tests {
    use crate::command;

    #[test]
    fn synonyms_name_the_same_subcommand() {
        let grammar = command();
        let resolve = |noun, verb| Some(grammar.find_subcommand(noun)?.find_subcommand(verb)?.get_name());

        for (noun, list, remove, add) in [
            ("bucket", "list", "delete", "create"),
            ("camera", "list", "remove", "add"),
            ("key", "list", "revoke", "new"),
            ("member", "list", "remove", "add"),
            ("notify", "list", "remove", "add"),
            ("token", "show", "revoke", "new"),
        ] {
            assert_eq!(["ls", "list"].map(|verb| resolve(noun, verb)), [Some(list); 2]);
            assert_eq!(["rm", "remove", "delete"].map(|verb| resolve(noun, verb)), [Some(remove); 3]);
            assert_eq!(["add", "new", "create"].map(|verb| resolve(noun, verb)), [Some(add); 3]);
        }
        assert_eq!(resolve("cluster", "add"), None);
    }
}
