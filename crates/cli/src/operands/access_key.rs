//! The access key that an argument refers to: its id, or its name if no other one has it. People know the
//! name, which they have chosen.

use proto::v1::AccessKey;

use crate::{
    json_output::access_role,
    terminal::{escape::escape, text::clean},
};
use client::{Client, Error};

/// The id of the access key that is meant; an error text if several have this name. What nobody is called is
/// returned as it is, for an id that does not exist.
pub async fn find_id(client: &Client, given: &str) -> Result<Result<String, String>, Error> {
    Ok(resolve(given, &client.list_access_keys().await?))
}

/// As [`find_id`], among these keys.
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
