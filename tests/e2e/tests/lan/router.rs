//! The router is also the switch, so each board loses the others and the receiver of notifications at once.

use std::time::Duration;

use e2e::{Cluster, Lan, eventually, on_lan};
use serde_json::Value;

use crate::alerts::receivers::Webhook;

const LIMIT_S: u64 = 120;
/// In this time, the other boards would have sent their messages too.
const SILENCE: Duration = Duration::from_secs(15);

#[test]
#[ignore = "end-to-end"]
fn past_outage_is_told_once_and_a_lasting_one_is_urgent() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-router", &lan.boards);
        cluster.close(3).await;
        let webhook = Webhook::start_at(lan.client.address, Some(200));
        cluster.cli(&["notify", "add", &webhook.url, "--after", "16s"], 0);
        cluster.converged().await;
        let told = async || -> Vec<Value> {
            webhook.accepted().into_iter().filter(|body| body["alert"] == "no-quorum").collect()
        };

        switch_router_off(&lan, &cluster, 1).await;
        lan.boards.iter().for_each(|board| board.conditions().unplugged = false);
        eventually(LIMIT_S, "the outage is told", &told, |told| !told.is_empty()).await;
        tokio::time::sleep(SILENCE).await;
        let all = told().await;
        assert!(all.len() == 1 && all[0]["state"] == "resolved", "{all:?}");
        let message = all[0]["message"].as_str().unwrap();
        assert!(message.contains("had no quorum") && !message.contains("recover"), "{message}");

        switch_router_off(&lan, &cluster, 2).await;
        lan.boards[0].conditions().unplugged = false;
        let all = eventually(LIMIT_S, "the lone board raises the alarm", &told, |told| told.len() > 1).await;
        assert_eq!(all[1]["state"], "firing");
    });
}

/// Unplugs all boards, and waits until each has tried to report its `nth` outage.
async fn switch_router_off(lan: &Lan, cluster: &Cluster, nth: usize) {
    lan.boards.iter().for_each(|board| board.conditions().unplugged = true);
    for node in &cluster.nodes {
        let failures = async || node.count_logged("to report the lost quorum");
        eventually(LIMIT_S, "the board tries to report", failures, |count| *count >= nth).await;
    }
}
