//! Asks before `--overwrite` replaces anything. The question names the folders that are affected.

use std::io::{IsTerminal as _, stderr, stdin};

use backup::progress::{OutcomeSink, RestoreOutcome};
use client::Error;

use super::args::Restore;
use crate::{
    cluster::folders::folders_of,
    terminal::{escape::escape, prompt::ask_yes_no, text::counted},
};

/// The most folders and files that the question names.
const NAMED_MAX: usize = 10;

/// Collects, during a preview, the keys that the restore would replace.
pub struct Replacements<'a> {
    prefix: &'a [u8],
    files: u64,
    /// The first folders and files right below the prefix, with their counts.
    named: Vec<(Vec<u8>, u64)>,
}

/// Returns whether the user has to confirm replacements. Scripts are not asked, including those that redirect
/// only stderr, which would hide the question.
pub fn must_ask(args: &Restore) -> bool {
    args.overwrite && !args.yes && !args.dry_run && stdin().is_terminal() && stderr().is_terminal()
}

impl Replacements<'_> {
    pub fn below(prefix: &[u8]) -> Replacements<'_> {
        Replacements { prefix, files: 0, named: Vec::new() }
    }

    /// Asks the user, and returns whether to continue. Returns true without asking if nothing would be
    /// replaced.
    pub async fn confirm(&self) -> Result<bool, Error> {
        Ok(self.files == 0 || ask_yes_no(&self.question()).await?)
    }

    fn question(&self) -> String {
        let mut text = format!("this replaces {} with different contents:\n", counted(self.files, "file"));

        let mut others = self.files;
        for (name, files) in &self.named {
            let count =
                if name.ends_with(b"/") { format!(" ({})", counted(*files, "file")) } else { String::new() };
            text.push_str(&format!("  {}{count}\n", escape(name)));
            others -= files;
        }
        if others > 0 {
            text.push_str(&format!("  and {others} more\n"));
        }

        text + "continue?"
    }
}

impl OutcomeSink for Replacements<'_> {
    /// Ignores the outcome, which the restore itself reports later.
    fn add(&mut self, _: RestoreOutcome<'_>) {}

    fn would_write(&mut self, key: &[u8], replaces: bool) -> Result<(), Error> {
        if !replaces {
            return Ok(());
        }

        self.files += 1;
        let name = folders_of(key, self.prefix).next().unwrap_or(key);
        if let Some((_, files)) = self.named.last_mut().filter(|(last, _)| last == name) {
            *files += 1;
        } else if self.named.len() < NAMED_MAX {
            self.named.push((name.to_vec(), 1));
        }
        Ok(())
    }
}
