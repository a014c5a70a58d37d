//! `status` on a board whose link is busy, so that a new connection to another board takes seconds.

use std::time::Duration;

use e2e::{Cluster, on_lan, output_text};

const DELAY: Duration = Duration::from_millis(700);
/// The test would hang if `status` waited this long.
const STATUS: [&str; 4] = ["status", "--check", "--timeout", "1h"];
const DEGRADED: i32 = 10;

#[test]
#[ignore = "end-to-end"]
fn waits_for_members_only_while_they_are_heard() {
    on_lan(3, async |lan| {
        let mut cluster = Cluster::on_lan("lan-busy-status", &lan.boards);
        let leader = cluster.close(3).await;
        let follower = cluster.followers(leader)[0];

        lan.boards[follower].conditions().delay = DELAY;
        for board in [leader, follower] {
            let output = cluster.nodes[board].local_cli(&STATUS);
            assert!(output.status.success(), "{}", output_text(&output));
        }

        // The leader still hears the follower when `status` begins.
        lan.boards[follower].conditions().unplugged = true;
        let output = cluster.nodes[leader].local_cli(&STATUS);
        assert_eq!(output.status.code(), Some(DEGRADED), "{}", output_text(&output));
    });
}
