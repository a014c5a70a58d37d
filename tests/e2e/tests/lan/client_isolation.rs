//! Two followers reach the leader but not each other, as behind a Wi-Fi's client isolation. They could elect no
//! successor, and the commands that judge the cluster say so.

use e2e::{Cluster, eventually, on_lan, output_text};

const LIMIT_S: u64 = 40;
const CUT_OFF: &str = "do not reach each other";

#[test]
#[ignore = "end-to-end"]
fn leader_must_not_stop_until_the_followers_reach_each_other() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-isolation", &lan.boards);
        let leader = cluster.close(3).await;
        let followers = cluster.followers(leader);
        let run = |args: &[&str]| cluster.nodes[leader].local_cli(args);
        let can_stop = async || output_text(&run(&["can-stop"]));

        lan.cut(followers[0], followers[1]);
        lan.cut(followers[1], followers[0]);
        eventually(LIMIT_S, "can-stop objects", can_stop, |text| text.contains(CUT_OFF)).await;
        let status = output_text(&run(&["status"]));
        assert!(
            status.contains("degraded (serving; can lose 0 more)") && status.contains(CUT_OFF),
            "{status}"
        );
        assert!(!run(&["--timeout", "1s", "wait", "--healthy"]).status.success());
        assert!(run(&["set", "key", "value"]).status.success());

        lan.heal();
        eventually(LIMIT_S, "can-stop agrees", can_stop, |text| text.contains("can be stopped")).await;
        cluster.assert_no_panics();
    });
}
