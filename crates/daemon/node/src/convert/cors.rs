//! CORS rules in backups.

use proto::v1 as wire;
use replica::state::CorsRule;

pub fn to_wire(rule: CorsRule) -> wire::CorsRule {
    let CorsRule { id, origins, methods, headers, expose_headers, max_age_s } = rule;
    wire::CorsRule { id, origins, methods, headers, expose_headers, max_age_s }
}

pub fn from_wire(rule: wire::CorsRule) -> CorsRule {
    let wire::CorsRule { id, origins, methods, headers, expose_headers, max_age_s } = rule;
    CorsRule { id, origins, methods, headers, expose_headers, max_age_s }
}
