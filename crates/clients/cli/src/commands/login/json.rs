//! What `login` prints with `-o json`. Fields are only ever added.

use proto::v1;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::json_output::{bytes, client_role, login_id};

/// A login. Times are in milliseconds since 1970.
#[derive(Serialize)]
pub struct Login {
    /// 16 hex digits.
    pub id: String,
    pub name: String,
    /// `read`, `write` or `admin`.
    pub role: &'static str,
    /// `prefix` or `prefix_b64`.
    #[serde(flatten)]
    pub prefix: Map<String, Value>,
    pub created_ms: u64,
    /// The first use on the last day (UTC) with any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_use_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked_ms: Option<u64>,
    /// The id of the token with which the login was created; absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_id: Option<String>,
}

impl From<&v1::Login> for Login {
    fn from(login: &v1::Login) -> Login {
        Login {
            id: login_id(login.id),
            name: login.name.clone(),
            role: client_role(login.role()),
            prefix: bytes("prefix", &login.prefix),
            created_ms: login.created.unwrap_or_default().ms,
            last_use_ms: login.last_use.map(|time| time.ms),
            revoked_ms: login.revoked.map(|time| time.ms),
            token_id: (!login.token_id.is_empty()).then(|| hex::encode(&login.token_id)),
        }
    }
}
