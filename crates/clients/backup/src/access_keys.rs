//! Access keys in a backup, and their restore. A revoked key stays revoked, and a rotated one keeps its secret.

use proto::v1::{self, RestoreResult};
use serde::{Deserialize, Serialize};

use crate::{
    logouts::Logouts,
    record::{bytes_of, text_of},
    table::{RecordTable, RestoreTarget, TableRecord},
};
use client::Error;

/// An access key with its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessKey {
    pub id: String,
    pub secret: String,
    pub name: String,
    /// `read`, `add` or `write`; `unknown` if the node had a role that the saving program did not know.
    pub role: String,
    /// The prefix that the key is limited to. It is in `prefix_b64` instead if it is not valid UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix_b64: Option<String>,
    pub allow_http: bool,
    /// When the key was created, in milliseconds since 1970.
    pub made_ms: u64,
    /// Whether `made_ms` comes from a synchronized clock.
    pub clock_certain: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    logouts: Option<Logouts>,
}

impl AccessKey {
    /// Returns the role; `Unspecified` if this version does not know it.
    fn wire_role(&self) -> v1::AccessRole {
        match self.role.as_str() {
            "read" => v1::AccessRole::Read,
            "add" => v1::AccessRole::Add,
            "write" => v1::AccessRole::Write,
            _ => v1::AccessRole::Unspecified,
        }
    }

    pub fn to_wire(&self) -> v1::SecretAccessKey {
        let key = v1::AccessKey {
            id: self.id.clone(),
            name: self.name.clone(),
            role: self.wire_role().into(),
            prefix: bytes_of(self.prefix.clone(), self.prefix_b64.clone()).unwrap_or_default(),
            allow_http: self.allow_http,
            created: Some(v1::WallTime { ms: self.made_ms, certain: self.clock_certain }),
        };
        let logouts = self.logouts.as_ref().map(Logouts::to_wire);
        v1::SecretAccessKey { key: Some(key), secret: self.secret.clone(), logouts }
    }
}

impl TableRecord for AccessKey {
    fn save(snapshot: &v1::FreezeResponse) -> Vec<AccessKey> {
        let save = |known: &v1::SecretAccessKey| {
            let key = known.key.clone().unwrap_or_default();
            let (prefix, prefix_b64) = text_of(&key.prefix);
            let created = key.created.unwrap_or_default();
            let role = match key.role() {
                v1::AccessRole::Read => "read",
                v1::AccessRole::Add => "add",
                v1::AccessRole::Write => "write",
                v1::AccessRole::Unspecified => "unknown",
            };

            AccessKey {
                role: role.into(),
                id: key.id,
                secret: known.secret.clone(),
                name: key.name,
                prefix: prefix.filter(|prefix| !prefix.is_empty()),
                prefix_b64,
                allow_http: key.allow_http,
                made_ms: created.ms,
                clock_certain: created.certain,
                logouts: known.logouts.as_ref().map(Logouts::from_wire),
            }
        };

        snapshot.access_keys.iter().map(save).collect()
    }

    fn id(&self) -> String {
        self.id.clone()
    }

    /// Takes each key's secret and logouts from the newer backup, so that a restore on new boards undoes no
    /// rotation and no logout.
    fn update(records: &mut Vec<AccessKey>, newer: &[AccessKey]) {
        for key in records {
            if let Some(newer) = newer.iter().find(|newer| newer.id == key.id) {
                key.secret.clone_from(&newer.secret);
                key.logouts.clone_from(&newer.logouts);
            }
        }
    }

    async fn restore(table: &RecordTable<AccessKey>, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        let present = target.client.list_access_keys().await?;

        let mut restored_count = 0;
        for key in &table.records {
            if key.wire_role() == v1::AccessRole::Unspecified {
                target.progress.warn(&format!(
                    "the access key {} has an unknown role, and is skipped; `rusty-kv key new` creates a new one",
                    key.id
                ));
                continue;
            }

            let is_present = present.iter().any(|known| known.id == key.id);
            // Another cluster knows nothing of the revocation, and neither does one that made it with 0.2.0.
            let is_refused = !is_present && table.is_removed(key, target)
                || target.client.restore_access_keys(vec![key.to_wire()]).await? == [RestoreResult::Kept];

            let why = match (is_refused, is_present) {
                (false, _) => {
                    restored_count += u64::from(!is_present);
                    continue;
                }
                (true, true) => "has a different secret or different rights now, and is kept",
                (true, false) => "was revoked, and stays revoked; `rusty-kv key new` creates a new one",
            };
            target.progress.warn(&format!("the access key {} {why}", key.id));
        }
        Ok(restored_count)
    }
}
