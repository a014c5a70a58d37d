//! Resolves an argument to an access key, by its id or by a unique name. People know the name better, because
//! they chose it.

use proto::v1::AccessKey;

use crate::{
    json_output::access_role,
    terminal::{escape::escape, text::clean},
};
use client::{Client, Error};

/// Returns the id of the access key that `given` refers to. The inner error is a message that several keys
/// have this name. If no key matches, `given` is returned unchanged, to be treated as an unknown id.
pub async fn find_id(client: &Client, given: &str) -> Result<Result<String, String>, Error> {
    Ok(resolve(given, &client.list_access_keys().await?))
}

/// Does the work of [`find_id`] on a list of keys. An id takes precedence over a name.
pub fn resolve(given: &str, keys: &[AccessKey]) -> Result<String, String> {
    if keys.iter().any(|key| key.id == given) {
        return Ok(given.into());
    }

    let named: Vec<&AccessKey> = keys.iter().filter(|key| key.name == given).collect();
    match named[..] {
        [] => Ok(given.into()),
        [one] => Ok(one.id.clone()),
        _ => {
            let choices = named.iter().map(|key| {
                let prefix =
                    if key.prefix.is_empty() { String::new() } else { format!(", {}", escape(&key.prefix)) };
                format!("{} ({}{prefix})", clean(&key.id), access_role(key))
            });
            let choices = choices.collect::<Vec<_>>().join(", ");
            Err(format!("several access keys are called {}; type the id of one: {choices}", clean(given)))
        }
    }
}

#[cfg(test)]
mod tests {
    use proto::v1::AccessRole;

    use super::*;

    #[test]
    fn an_id_comes_before_a_name_and_a_name_must_be_the_only_one() {
        let key = |id: &str, name: &str, prefix: &'static [u8]| AccessKey {
            id: id.into(),
            name: name.into(),
            role: AccessRole::Read.into(),
            prefix: prefix.into(),
            ..AccessKey::default()
        };
        let keys = [
            key("RK1", "phone", b""),
            key("RK2", "front", b"cams/"),
            key("RK3", "front", b""),
            key("RK4", "RK1", b""),
        ];

        assert_eq!(resolve("phone", &keys).as_deref(), Ok("RK1"));
        assert_eq!(resolve("RK1", &keys).as_deref(), Ok("RK1"));
        assert_eq!(resolve("nobody", &keys).as_deref(), Ok("nobody"));
        let several = resolve("front", &keys).unwrap_err();
        assert!(several.ends_with("type the id of one: RK2 (read, cams/), RK3 (read)"), "{several}");
    }
}
