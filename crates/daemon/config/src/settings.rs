//! The values of the keys, each with its source. Later layers override earlier ones.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;

use toml::de::DeValue;

use super::error::{SettingError, Source, quoted};
use super::options::{Default, KEYS, Key};
use super::value::Value;

/// The values from the layers read so far, and the errors in them.
///
/// The typed getters, such as `integer`, return `None` if the key has no value or a value for it was
/// rejected. They panic if the value has another type.
pub struct Settings {
    /// The latest allowed value of each key, by the key's path.
    values: BTreeMap<&'static str, (Value, Source)>,
    /// The paths of the keys for which any layer had a wrong value. A later layer does not clear this.
    rejected_keys: BTreeSet<&'static str>,
    errors: Vec<SettingError>,
}

/// The value of a key that need not be set.
pub enum Setting<T> {
    Unset,
    Set(T),
    /// The given value is wrong, which is already recorded as an error.
    Broken,
}

impl Settings {
    /// Creates settings that hold only the built-in defaults.
    pub fn defaults() -> Settings {
        let mut values = BTreeMap::new();
        for key in KEYS {
            if let Default::Fixed(literal) = key.default {
                let value =
                    DeValue::parse(literal).ok().and_then(|value| key.kind.from_toml(value.get_ref()));
                values.insert(key.path, (value.expect("a default is allowed for its key"), Source::Default));
            }
        }
        Settings { values, rejected_keys: BTreeSet::new(), errors: Vec::new() }
    }

    /// Sets a value, which overrides earlier ones.
    pub fn set(&mut self, key: &'static Key, value: Value, source: Source) {
        self.values.insert(key.path, (value, source));
    }

    /// Sets a value from the text of a flag or a variable, or records an error if it is not allowed for
    /// `key`.
    pub fn set_text(&mut self, key: &'static Key, text: &OsStr, source: Source) {
        let quoted_text = format!("\"{}\"", text.display());
        match text.to_str().map(|text| key.kind.from_text(text)) {
            Some(Some(value)) => self.set(key, value, source),
            Some(None) => self.reject(key, &quoted_text, source, key.kind.allowed_in_text()),
            None => self.reject(key, &quoted_text, source, "UTF-8 text".to_owned()),
        }
    }

    /// Records that `written` is not allowed for `key`. Checks across keys then leave the key out.
    pub fn reject(&mut self, key: &'static Key, written: &str, source: Source, allowed: String) {
        self.rejected_keys.insert(key.path);
        self.add_error(
            source,
            format!("{} = {} is not allowed", key.path, quoted(written)),
            format!("allowed: {allowed}"),
        );
    }

    pub fn add_error(&mut self, source: Source, problem: impl Into<String>, advice: impl Into<String>) {
        self.errors.push(SettingError { source, problem: problem.into(), advice: advice.into() });
    }

    /// Runs `read`, then sorts the errors that it found by line, because the parser yields keys by name.
    pub fn in_line_order(&mut self, read: impl FnOnce(&mut Settings)) {
        let first_new_error = self.errors.len();
        read(self);
        self.errors[first_new_error..].sort_by_key(|error| match error.source {
            Source::File { line, .. } => line,
            _ => 0,
        });
    }

    pub fn into_errors(self) -> Vec<SettingError> {
        self.errors
    }

    pub fn integer(&self, key: &'static Key) -> Option<u64> {
        match self.valid_value(key)? {
            Value::Integer(number) => Some(*number),
            _ => unreachable!("{} is a number", key.path),
        }
    }

    pub fn switch(&self, key: &'static Key) -> Option<bool> {
        match self.valid_value(key)? {
            Value::Switch(on) => Some(*on),
            _ => unreachable!("{} is a switch", key.path),
        }
    }

    pub fn text(&self, key: &'static Key) -> Option<&str> {
        match self.valid_value(key)? {
            Value::Text(text) => Some(text),
            _ => unreachable!("{} is a text", key.path),
        }
    }

    pub fn list(&self, key: &'static Key) -> Option<&[String]> {
        match self.valid_value(key)? {
            Value::List(items) => Some(items),
            _ => unreachable!("{} is a list", key.path),
        }
    }

    /// Returns the value of a key without a fixed default, and tells an unset key from a rejected one. `read`
    /// is one of the typed getters.
    pub fn optional<'a, T>(
        &'a self,
        key: &'static Key,
        read: impl FnOnce(&'a Settings, &'static Key) -> Option<T>,
    ) -> Setting<T> {
        match read(self, key) {
            Some(value) => Setting::Set(value),
            None if self.rejected_keys.contains(key.path) => Setting::Broken,
            None => Setting::Unset,
        }
    }

    /// Where the key's value came from.
    pub fn source(&self, key: &'static Key) -> Source {
        self.values.get(key.path).map_or(Source::Default, |(_, source)| source.clone())
    }

    /// The source to report when two keys contradict each other: that of `key`, unless only the other one was
    /// set.
    pub fn conflict_source(&self, key: &'static Key, other: &'static Key) -> Source {
        match self.source(key) {
            Source::Default => self.source(other),
            source => source,
        }
    }

    fn valid_value(&self, key: &'static Key) -> Option<&Value> {
        if self.rejected_keys.contains(key.path) {
            return None;
        }
        self.values.get(key.path).map(|(value, _)| value)
    }
}
