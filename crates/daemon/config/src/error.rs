//! Errors in a configuration, worded so that the next step is clear.

use std::fmt;
use std::path::PathBuf;

/// Where a value came from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    Default,
    /// A line of a file. `line` counts from 1; 0 is the file as a whole.
    File {
        path: PathBuf,
        line: usize,
    },
    /// The environment variable of this name.
    Env(String),
    /// The flag of this name, which is given without the dashes.
    Flag(&'static str),
}

/// One error to correct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingError {
    pub source: Source,
    /// What is wrong, usually with the key and the value.
    pub problem: String,
    /// What is allowed, or what to do next.
    pub advice: String,
}

/// All errors of a configuration, in the order of the layers. Never empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    pub errors: Vec<SettingError>,
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Default => f.write_str("default"),
            Source::File { path, line: 0 } => write!(f, "{}", path.display()),
            Source::File { path, line } => write!(f, "{}:{line}", path.display()),
            Source::Env(name) => write!(f, "environment {name}"),
            Source::Flag(long) => write!(f, "--{long}"),
        }
    }
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}\n    {}", self.source, self.problem, self.advice)
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.errors.len() {
            1 => write!(f, "1 error in the configuration")?,
            n => write!(f, "{n} errors in the configuration")?,
        }
        self.errors.iter().try_for_each(|error| write!(f, "\n  {}", error.to_string().replace('\n', "\n  ")))
    }
}

impl std::error::Error for ConfigError {}

/// The longest piece of a user's text that an error quotes.
const QUOTED_MAX_CHARS: usize = 80;

/// Whether a character looks like a plain space, or like nothing.
pub(super) fn is_invisible(c: char) -> bool {
    c.is_whitespace() && !c.is_ascii()
        || matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}

/// Escapes and shortens a user's text to fit on one line of an error. Adds no quotation marks.
pub(super) fn quoted(text: &str) -> String {
    let mut excerpt = visible(&text.chars().take(QUOTED_MAX_CHARS).collect::<String>());
    if text.chars().nth(QUOTED_MAX_CHARS).is_some() {
        excerpt.push_str("...");
    }
    excerpt
}

/// Escapes the control characters and invisible characters in `text`.
pub(super) fn visible(text: &str) -> String {
    let escape =
        |c: char| if c.is_control() || is_invisible(c) { c.escape_default().collect() } else { vec![c] };
    text.chars().flat_map(escape).collect()
}
