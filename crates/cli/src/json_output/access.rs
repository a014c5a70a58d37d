//! The ids and roles of logins and access keys.

use proto::v1::{self, AccessRole, ClientRole};

/// What an access key allows.
pub fn access_role(key: &v1::AccessKey) -> &'static str {
    match key.role() {
        AccessRole::Read => "read",
        AccessRole::Add => "add",
        AccessRole::Write | AccessRole::Unspecified => "write",
    }
}

pub fn login_id(id: u64) -> String {
    format!("{id:016x}")
}

/// What a token or a login is for.
pub fn client_role(role: ClientRole) -> &'static str {
    match role {
        ClientRole::Unspecified => "board",
        ClientRole::Read => "read",
        ClientRole::Write => "write",
        ClientRole::Admin => "admin",
    }
}
