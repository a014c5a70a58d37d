//! Logins and their revocations in a backup or a saved authority, and their restore. They contain no secret,
//! and matter only in a cluster that was created with the same authority.

use std::collections::BTreeMap;

use proto::v1;
use serde::{Deserialize, Serialize};

use crate::{
    record::{bytes_of, text_of},
    table::{RecordTable, RestoreTarget, TableRecord},
};
use client::Error;
use transfer::text::counted;

/// The JSON form of the protocol's `Login`. `token_id` and `authority` are in hex.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub id: u64,
    name: String,
    role: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    prefix_b64: Option<String>,
    created_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoked_ms: Option<u64>,
    token_id: String,
    valid_until_s: u64,
    authority: String,
}

impl From<&v1::Login> for Login {
    fn from(login: &v1::Login) -> Login {
        let (prefix, prefix_b64) = text_of(&login.prefix);
        Login {
            id: login.id,
            name: login.name.clone(),
            role: login.role,
            prefix,
            prefix_b64,
            created_ms: login.created.unwrap_or_default().ms,
            revoked_ms: login.revoked.map(|time| time.ms),
            token_id: hex::encode(&login.token_id),
            valid_until_s: login.valid_until_s,
            authority: hex::encode(&login.authority),
        }
    }
}

impl Login {
    pub fn to_wire(&self) -> v1::Login {
        let time = |ms| v1::WallTime { ms, certain: false };
        v1::Login {
            id: self.id,
            name: self.name.clone(),
            role: self.role,
            prefix: bytes_of(self.prefix.clone(), self.prefix_b64.clone()).unwrap_or_default(),
            created: Some(time(self.created_ms)),
            last_use: None,
            revoked: self.revoked_ms.map(time),
            token_id: hex::decode(&self.token_id).unwrap_or_default().into(),
            valid_until_s: self.valid_until_s,
            authority: hex::decode(&self.authority).unwrap_or_default().into(),
        }
    }
}

impl TableRecord for Login {
    fn save(snapshot: &v1::FreezeResponse) -> Vec<Login> {
        snapshot.logins.iter().map(Login::from).collect()
    }

    fn id(&self) -> String {
        self.id.to_string()
    }

    /// Adds the newer logins. One that any backup has as revoked stays so.
    fn update(records: &mut Vec<Login>, newer: &[Login]) {
        let mut logins: BTreeMap<u64, Login> = newer.iter().map(|login| (login.id, login.clone())).collect();
        for login in records.drain(..) {
            if login.revoked_ms.is_some() || !logins.contains_key(&login.id) {
                logins.insert(login.id, login);
            }
        }
        records.extend(logins.into_values());
    }

    /// Restores the logins, the revoked ones first. The returned count includes only the revoked ones.
    async fn restore(table: &RecordTable<Login>, target: &RestoreTarget<'_>) -> Result<u64, Error> {
        let RestoreTarget { client, progress, .. } = target;
        let Some(own_login) = &client.options.login else { return Ok(0) };
        // The cluster of the backup knows its logins better than any backup does.
        if target.is_same_cluster() {
            return Ok(0);
        }

        // Certificates name the id of the cluster that made the first authority.
        let has_own_authority = client.cluster() == Some(own_login.cluster_id);
        let mut logins: Vec<_> = table.records.iter().map(Login::to_wire).collect();
        logins.sort_by_key(|login| login.revoked.is_none());
        let revoked = logins.iter().filter(|login| login.revoked.is_some()).count() as u64;

        client.restore_logins(&logins).await?;
        if !has_own_authority {
            progress.warn(&format!(
                "logins: {} restored. Those after {} are unknown: see `rusty-kv login list`, and repeat them",
                counted(revoked, "revocation"),
                target.known_until
            ));
        } else if !logins.is_empty() {
            progress.message(
                "this cluster has its own authority, so the logins of the backup are not valid here",
            );
        }
        Ok(revoked)
    }
}
