//! Warns of receivers of notifications that fail, because an alert about that would not reach them.

use super::alert_mapping::{Advice, AlertMapping, ClusterFinding};
use crate::commands::doctor::{facts::Facts, finding::Finding};

pub fn run_checks(facts: &Facts) -> Vec<ClusterFinding> {
    let finding = |(id, error): &(u64, String)| {
        Finding::attention(
            "notify",
            format!("deliveries to receiver {id} fail: {error}"),
            "You are not told of alerts there.",
            format!("sudo rusty-kv notify list; sudo rusty-kv notify test {id}"),
        )
        .because(AlertMapping::Advice(Advice::FailingReceiver))
    };
    facts.cluster.failing_receivers.iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::super::{fixtures, run_checks};

    #[test]
    fn failing_receiver_is_reported() {
        let mut facts = fixtures::board(fixtures::pi4());
        let reported =
            |facts: &_| run_checks(facts).iter().filter(|finding| finding.check == "notify").count();
        assert_eq!(reported(&facts), 0);
        facts.cluster.failing_receivers.push((2, "HTTP status 404".into()));
        assert_eq!(reported(&facts), 1);
    }
}
