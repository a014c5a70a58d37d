//! `key list`: lists the access keys. The table has dates only on a terminal, because scripts rely on its
//! columns.

use proto::v1;

use super::json::AccessKey;
use crate::{
    cluster::connect::connect,
    input::settings::Settings,
    json_output,
    process::exit::Exit,
    terminal::{
        console::Console,
        escape::escape,
        text::{clean, table, timestamp},
    },
};
use client::Error;

pub async fn list(settings: &Settings, console: &Console) -> Result<Exit, Error> {
    let response = connect(settings).await?.list_access_keys_with_activity().await?;
    if response.keys.is_empty() {
        console.message("there are no access keys yet; `rusty-kv key new NAME` creates one");
    } else if console.is_json() {
        for (index, key) in response.keys.iter().enumerate() {
            console.object(&AccessKey::new(key, response.activity.get(index)))?;
        }
    } else if console.is_for_humans() {
        console.data(table_with_dates(&response).as_bytes())?;
    } else {
        let head = ["ID", "ROLE", "HTTP", "PREFIX", "NAME"];
        console.data(table(head, response.keys.iter().map(row).collect()).as_bytes())?;
    }
    Ok(Exit::Done)
}

fn row(key: &v1::AccessKey) -> [String; 5] {
    let prefix = if key.prefix.is_empty() { "-".into() } else { escape(&key.prefix) };
    let http = if key.allow_http { "allowed" } else { "-" };
    [clean(&key.id), json_output::access_role(key).into(), http.into(), prefix, clean(&key.name)]
}

/// Formats the table for a terminal. It is sorted by name, because the ids are random.
fn table_with_dates(response: &v1::ListAccessKeysResponse) -> String {
    let dated_row = |(index, key): (usize, &v1::AccessKey)| {
        let [id, role, http, prefix, name] = row(key);
        let used = response.activity.get(index).and_then(|activity| activity.last_used);
        [name, id, role, http, prefix, day(key.created), day(used)]
    };
    let mut rows: Vec<_> = response.keys.iter().enumerate().map(dated_row).collect();
    rows.sort();
    table(["NAME", "ID", "ROLE", "HTTP", "PREFIX", "CREATED", "LAST USE"], rows)
}

/// Formats a time as a date, followed by a question mark if its clock was not synchronized.
fn day(time: Option<v1::WallTime>) -> String {
    let Some(time) = time else { return "-".into() };
    format!("{:.10}{}", timestamp(time.ms), if time.certain { "" } else { "?" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_keeps_its_dates_when_sorted() {
        let at = |day: u64, certain| Some(v1::WallTime { ms: day * 86_400_000, certain });
        let key = |id: &str, name: &str| v1::AccessKey {
            id: id.into(),
            name: name.into(),
            created: at(0, true),
            ..Default::default()
        };
        let used = |last_used| v1::AccessKeyActivity { last_used, ..Default::default() };
        let response = v1::ListAccessKeysResponse {
            keys: vec![key("RK1", "yard"), key("RK2", "page"), key("RK3", "front")],
            activity: vec![used(at(2, true)), used(None), used(at(3, false))],
        };

        let expected = "\
NAME   ID   ROLE   HTTP  PREFIX  CREATED     LAST USE
front  RK3  write  -     -       1970-01-01  1970-01-04?
page   RK2  write  -     -       1970-01-01  -
yard   RK1  write  -     -       1970-01-01  1970-01-03
";
        assert_eq!(table_with_dates(&response), expected);
    }
}
