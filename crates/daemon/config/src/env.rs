//! The environment as a layer of the configuration: `RUSTY_KV_<SECTION>_<KEY>`.

use std::ffi::OsString;

use super::did_you_mean;
use super::error::Source;
use super::options::{KEYS, SECTIONS};
use super::settings::Settings;

/// Applies the variables that set a key, and reports those that were probably meant for a key but name none.
/// Other variables with the prefix, such as the client's `RUSTY_KV_ADDR`, are ignored.
pub fn read(vars: &[(OsString, OsString)], settings: &mut Settings) {
    let mut prefixed_vars: Vec<(&str, &OsString)> =
        vars.iter().filter_map(|(name, value)| Some((name.to_str()?, value))).collect();
    prefixed_vars.retain(|(name, _)| name.starts_with("RUSTY_KV_"));
    prefixed_vars.sort();

    for (name, value) in prefixed_vars {
        let source = Source::Env(name.to_owned());
        let Some(key) = KEYS.into_iter().find(|key| key.env() == name) else {
            let suggestion = did_you_mean::env(name);
            let has_section = SECTIONS
                .iter()
                .any(|(section, _)| name.starts_with(&format!("RUSTY_KV_{}_", section.to_uppercase())));
            if suggestion.is_some() || has_section {
                let advice = suggestion.map_or_else(
                    || "variables are RUSTY_KV_SECTION_KEY, as RUSTY_KV_NODE_PORT for node.port".to_owned(),
                    |key| format!("did you mean {}?", key.env()),
                );
                settings.add_error(source, "unknown key", advice);
            }
            continue;
        };

        settings.set_text(key, value, source);
    }
}
