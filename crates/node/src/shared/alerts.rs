//! What status and metrics show of the alerts. The crate `alerts` judges them, and publishes the result here.

use std::sync::Mutex;

use raft::NodeId;

#[derive(Debug, Default)]
pub struct Alerts(Mutex<Published>);

#[derive(Clone, Debug, Default)]
pub struct Published {
    /// The boards that are down, with the time in milliseconds since 1970.
    pub down_since_ms: Vec<(NodeId, u64)>,
    /// Alert, subject and severity, with the number of such alerts.
    pub gauges: Vec<([String; 3], u64)>,
}

impl Alerts {
    pub fn publish(&self, published: Published) {
        *self.0.lock().unwrap() = published;
    }

    pub(crate) fn down_since_ms(&self, id: NodeId) -> Option<u64> {
        self.0.lock().unwrap().down_since_ms.iter().find(|(down, _)| *down == id).map(|(_, ms)| *ms)
    }

    pub(crate) fn gauges(&self) -> Vec<([String; 3], u64)> {
        self.0.lock().unwrap().gauges.clone()
    }
}
