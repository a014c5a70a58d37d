//! The ids and roles of logins and access keys.

use proto::v1::{self, AccessRole, ClientRole};

/// Returns the name of an access key's role.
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

/// Returns the name of a token's or a login's role. A token without a role admits boards.
pub fn client_role(role: ClientRole) -> &'static str {
    match role {
        ClientRole::Unspecified => "board",
        ClientRole::Read => "read",
        ClientRole::Write => "write",
        ClientRole::Admin => "admin",
    }
}
