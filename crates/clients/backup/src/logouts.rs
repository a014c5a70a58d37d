//! The logouts of an access key in a backup. Without them, a restore of the key would log those browsers in
//! again.

use proto::v1;
use serde::{Deserialize, Serialize};

/// The manifest's form of [`v1::Logouts`], which explains the fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logouts {
    ended_before_ms: u64,
    recent: Vec<Logout>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Logout {
    started_ms: u64,
    random: u64,
    until_s: u64,
    at_s: Option<u64>,
}

impl Logouts {
    pub fn from_wire(logouts: &v1::Logouts) -> Logouts {
        let from_wire =
            |v1::Logout { started_ms, random, until_s, at_s }| Logout { started_ms, random, until_s, at_s };
        let recent = logouts.recent.iter().copied().map(from_wire).collect();
        Logouts { ended_before_ms: logouts.ended_before_ms, recent }
    }

    pub fn to_wire(&self) -> v1::Logouts {
        let to_wire =
            |Logout { started_ms, random, until_s, at_s }| v1::Logout { started_ms, random, until_s, at_s };
        let recent = self.recent.iter().copied().map(to_wire).collect();
        v1::Logouts { ended_before_ms: self.ended_before_ms, recent }
    }
}
