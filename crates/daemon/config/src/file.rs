//! Files as a layer of the configuration: one TOML file, and the files in `conf.d` beside it.

use std::fs::File;
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};

use toml::de::{DeTable, DeValue};

use super::did_you_mean;
use super::error::{Source, is_invisible, quoted};
use super::options::{self, SECTIONS};
use super::settings::Settings;

/// Larger files are refused.
const CONFIG_FILE_MAX_BYTES: u64 = 1 << 20;

/// Reads `path`, then each `*.toml` of the `conf.d` beside it in name order, except hidden files. `path` may
/// be missing unless it is `required`. Returns the files that were read, in order, and those that were ignored
/// because of their names.
pub fn read(path: &Path, required: bool, settings: &mut Settings) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let (mut files, mut ignored) = (Vec::new(), Vec::new());
    if required || !is_missing(path) {
        files.push(path.to_owned());
    }

    // Notepad adds this extension, and Windows hides it.
    let txt_copy = path.with_added_extension("txt");
    if txt_copy.exists() {
        ignored.push(txt_copy);
    }

    let folder = path.with_file_name("conf.d");
    match list_drop_ins(&folder) {
        Ok(entries) => {
            for entry in entries {
                let name = entry.file_name().unwrap_or_default().to_string_lossy();
                if name.ends_with(".toml") && !name.starts_with('.') {
                    files.push(entry);
                } else if !is_silently_ignored(&name) {
                    ignored.push(entry);
                }
            }
        }
        Err(error) => settings.add_error(
            whole_file(&folder),
            format!("cannot be listed: {error}"),
            "make it readable for this user",
        ),
    }

    for file in &files {
        match read_text(file) {
            Ok(text) => settings
                .in_line_order(|settings| FileReader { path: file, text: &text, settings }.read_document()),
            Err(UnreadableFile { problem, advice }) => settings.add_error(whole_file(file), problem, advice),
        }
    }

    (files, ignored)
}

/// Whether a file in `conf.d` is not meant as configuration: the package's README, and what editors leave.
fn is_silently_ignored(name: &str) -> bool {
    name == "README" || name.ends_with('~') || name.ends_with(".swp")
}

/// Returns whether nothing exists at `path`. A dangling link does not count as missing, so that it is
/// reported as an error.
fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Lists the entries of `conf.d` in name order. A missing folder counts as empty.
fn list_drop_ins(folder: &Path) -> io::Result<Vec<PathBuf>> {
    if is_missing(folder) {
        return Ok(Vec::new());
    }
    let mut files = folder.read_dir()?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}

/// Why a file cannot be read as text, and what to do.
#[derive(Debug, PartialEq, Eq)]
struct UnreadableFile {
    problem: String,
    advice: &'static str,
}

/// Reads a UTF-8 file of at most `CONFIG_FILE_MAX_BYTES`.
fn read_text(path: &Path) -> Result<String, UnreadableFile> {
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(CONFIG_FILE_MAX_BYTES + 1).read_to_end(&mut bytes));
    read.map_err(|error| UnreadableFile {
        problem: format!("cannot be read: {error}"),
        advice: "name an existing, readable TOML file",
    })?;

    if bytes.len() as u64 > CONFIG_FILE_MAX_BYTES {
        let problem = format!("cannot be read: it is larger than {CONFIG_FILE_MAX_BYTES} bytes");
        return Err(UnreadableFile { problem, advice: "name a TOML file with the keys of a node" });
    }
    decode_utf8(bytes)
}

/// Decodes UTF-8. The parser accepts the byte order mark that some editors put in front.
fn decode_utf8(bytes: Vec<u8>) -> Result<String, UnreadableFile> {
    // UTF-16 without a byte order mark is recognized by the zero bytes between the letters.
    let is_utf16 = bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") || bytes.contains(&0);
    if is_utf16 {
        let advice = "save it as UTF-8: in Notepad by \"Save as\", where \"Encoding\" stands below the name";
        return Err(UnreadableFile { problem: "is saved as UTF-16, and TOML is UTF-8".into(), advice });
    }

    String::from_utf8(bytes).map_err(|error| {
        let before = &error.as_bytes()[..error.utf8_error().valid_up_to()];
        let line = 1 + before.iter().filter(|byte| **byte == b'\n').count();
        let problem = format!("is not UTF-8: line {line} has a letter in another encoding");
        UnreadableFile { problem, advice: "save it as UTF-8, or write that line without the letter" }
    })
}

/// Looks for a hard-to-see cause of a syntax error in the line at byte `offset`, such as a curly quote from
/// an editor or a web page. Returns its description for the error message.
fn editor_damage(text: &str, offset: usize) -> Option<&'static str> {
    let line = text.lines().nth(text.get(..offset)?.matches('\n').count())?;
    if line.contains('\r') {
        return Some("it has a carriage return without a line feed");
    }
    line.chars().take_while(|c| *c != '#').find_map(|c| match c {
        '\u{2018}'..='\u{201f}' | '«' | '»' => Some("it has a curly quote"),
        c if is_invisible(c) => Some("it has a no-break space or another invisible character"),
        _ => None,
    })
}

fn whole_file(path: &Path) -> Source {
    Source::File { path: path.to_owned(), line: 0 }
}

/// Reads one file and checks it against the table of keys.
struct FileReader<'a> {
    path: &'a Path,
    text: &'a str,
    settings: &'a mut Settings,
}

impl FileReader<'_> {
    /// Parses the file and applies its keys. If it has syntax errors, only records those.
    fn read_document(mut self) {
        let (table, errors) = DeTable::parse_recoverable(self.text);
        let mut last_damage = None;
        for error in &errors {
            let source = error.span().map_or_else(|| whole_file(self.path), |span| self.source(&span));
            let cause = error.span().and_then(|span| editor_damage(self.text, span.start));
            // One damaged character causes several parser errors in its line. Report it once.
            if cause.is_some()
                && last_damage.replace((source.clone(), cause)) == Some((source.clone(), cause))
            {
                continue;
            }
            self.settings.add_error(
                source,
                format!("is not TOML: {}", quoted(cause.unwrap_or(error.message()))),
                match cause {
                    Some(_) => "type plain quotes and spaces, and save it with line ends of Unix or Windows",
                    None => "write key = value lines under [section] lines",
                },
            );
        }

        // After a syntax error the parser only guesses, which would lead to further errors that are not real.
        if !errors.is_empty() {
            return;
        }

        for (name, value) in table.get_ref() {
            self.read_section(name.get_ref(), &name.span(), value.get_ref());
        }
    }

    /// Reads one top-level entry, which must be the table of a known section.
    fn read_section(&mut self, section: &str, span: &Range<usize>, value: &DeValue<'_>) {
        let source = self.source(span);
        let is_known = SECTIONS.iter().any(|(known, _)| *known == section);
        match value {
            DeValue::Table(keys) if is_known => {
                for (name, value) in keys {
                    self.read_key(section, name.get_ref(), &name.span(), value.get_ref(), &value.span());
                }
            }
            DeValue::Table(_) => {
                let advice = match did_you_mean::section(section) {
                    Some(meant) => format!("did you mean [{meant}]?"),
                    None => format!("sections: {}", SECTIONS.map(|(known, _)| known).join(", ")),
                };
                self.settings.add_error(source, format!("unknown section [{}]", quoted(section)), advice);
            }
            _ if is_known => {
                let advice = format!("write [{section}] on a line of its own, once, and its keys below");
                self.settings.add_error(
                    source,
                    format!("{section} is a section and has no value itself"),
                    advice,
                );
            }
            _ => {
                let advice = match did_you_mean::key("", section) {
                    Some(meant) => format!("did you mean {} under [{}]?", meant.name(), meant.section()),
                    None => format!(
                        "every key must be under one of the sections {}",
                        SECTIONS.map(|(known, _)| known).join(", ")
                    ),
                };
                self.settings.add_error(
                    source,
                    format!("unknown key {} outside of every section", quoted(section)),
                    advice,
                );
            }
        }
    }

    /// Applies one `name = value` of a section, or records why the name or the value is not allowed.
    fn read_key(
        &mut self,
        section: &str,
        name: &str,
        name_span: &Range<usize>,
        value: &DeValue<'_>,
        value_span: &Range<usize>,
    ) {
        let Some(key) = options::find(&format!("{section}.{name}")) else {
            let known: Vec<&str> = options::in_section(section).map(|key| key.name()).collect();
            let advice = match did_you_mean::key(section, name) {
                Some(meant) if meant.section() == section => format!("did you mean {}?", meant.name()),
                Some(meant) => format!("did you mean {} under [{}]?", meant.name(), meant.section()),
                None => format!("keys of [{section}]: {}", known.join(", ")),
            };
            let source = self.source(name_span);
            return self.settings.add_error(
                source,
                format!("unknown key {section}.{}", quoted(name)),
                advice,
            );
        };

        let source = self.source(value_span);
        match key.kind.from_toml(value) {
            Some(value) => self.settings.set(key, value, source),
            None => {
                let mut allowed = key.kind.allowed_in_toml();
                if value.as_str().is_some_and(|text| key.kind.from_text(text).is_some()) {
                    allowed.push_str(", without quotes");
                }
                self.settings.reject(key, &self.text[value_span.clone()], source, allowed);
            }
        }
    }

    /// Returns the file and the line in which `span` begins.
    fn source(&self, span: &Range<usize>) -> Source {
        let line = 1 + self.text.as_bytes()[..span.start].iter().filter(|byte| **byte == b'\n').count();
        Source::File { path: self.path.to_owned(), line }
    }
}
