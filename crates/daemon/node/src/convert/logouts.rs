//! Converts the logouts of an access key to and from their form in a backup.

use proto::v1 as wire;
use replica::state::{BrowserLogin, Logout, Logouts};

/// Returns `None` if no browser has logged out.
pub fn to_wire(logouts: Logouts) -> Option<wire::Logouts> {
    if logouts == Logouts::default() {
        return None;
    }

    let to_wire = |Logout { login, until_s, at_s }| wire::Logout {
        started_ms: login.started_ms,
        random: login.random,
        until_s,
        at_s,
    };
    let recent = logouts.recent.into_iter().map(to_wire).collect();
    Some(wire::Logouts { ended_before_ms: logouts.ended_before_ms, recent })
}

pub fn from_wire(logouts: wire::Logouts) -> Logouts {
    let from_wire = |wire::Logout { started_ms, random, until_s, at_s }| Logout {
        login: BrowserLogin { started_ms, random },
        until_s,
        at_s,
    };
    let recent = logouts.recent.into_iter().map(from_wire).collect();
    Logouts { ended_before_ms: logouts.ended_before_ms, recent }
}
