//! The manual's registration, election and watch in Python, which know only the shared address.

use std::time::Duration;

use e2e::eventually;
use e2e::web::{Program, Running};

use super::{SHARED, Site, with_site};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/examples");
/// Three times the examples' time to live.
const LIMIT_S: u64 = 90;
/// A pause that ends between two of the examples' renewals.
const QUIET: Duration = Duration::from_secs(2);

#[test]
#[ignore = "end-to-end"]
fn examples_outlive_the_holder_and_the_leader() {
    with_site("lan-services", async |mut site| {
        let holder = site.start_services().await;
        site.transfer_leadership(site.cluster.followers(holder)[0]).await;
        let python = logged_in_python(&site);
        let address = format!("{SHARED}:{}", site.cluster.nodes[0].port);
        let start = |example: &str, key: &str, value: &str| {
            python.start(&[&format!("{EXAMPLES}/{example}"), &address, key, value])
        };

        let watch = python.start(&[&format!("{EXAMPLES}/watch.py"), "app/", &address]);
        let _door = start("register.py", "app/door", "up");
        let lamp = start("register.py", "app/lamp", "up");
        let survivor = start("elect.py", "app/bell", "survivor");
        let victim = start("elect.py", "app/gate", "victim");
        let survivor_fence = fence_of(&survivor).await;
        let victim_fence = fence_of(&victim).await;
        let rival = start("elect.py", "app/bell", "rival");
        let successor = start("elect.py", "app/gate", "successor");
        prints(&watch, "put app/lamp").await;

        // The keys of these two programs have to expire across both power cuts.
        lamp.kill_with_children();
        victim.kill_with_children();

        // Bytes that the watch has in flight would get a reset from the next holder, even without keepalive.
        tokio::time::sleep(QUIET).await;
        site.cut_power(holder);
        sees_renewals(&site, &watch, "app/without-holder").await;

        site.restore_power(holder);
        site.cluster.settled().await;
        let leader = site.cluster.followers(site.holder().await)[0];
        site.transfer_leadership(leader).await;
        site.cut_power(leader);
        sees_renewals(&site, &watch, "app/without-leader").await;

        let successor_fence = fence_of(&successor).await;
        assert!(successor_fence > victim_fence);
        prints(&watch, &format!("\n{successor_fence} put app/gate")).await;
        let changes = prints(&watch, "delete app/lamp").await;
        assert_eq!(survivor.printed()[0], format!("elected {survivor_fence}\n"));
        assert_eq!(rival.printed()[0], "");
        assert_eq!(changes.matches("delete").count(), 2, "only the dead programs' keys expire: {changes}");
        let puts = changes.lines().filter_map(|line| line.split_once(" put "));
        let revisions = puts.map(|(revision, _)| revision.parse::<u64>().unwrap());
        assert!(revisions.is_sorted_by(|one, next| one < next), "each change once, in order: {changes}");

        // The holder may have won the election, and only a follower redirects.
        let holder = site.holder().await;
        site.restore_power(leader);
        site.transfer_leadership(site.cluster.followers(holder)[0]).await;
        start("lock.py", "backup", "true").end().assert_success();
        site.cluster.assert_no_panics();
    });
}

fn logged_in_python(site: &Site) -> Program {
    let login = site.cluster.path().join("tls").display().to_string();
    site.cluster.cli(&["login", "export", &login], 0);
    crate::keys::python(site.cluster.path()).with("RUSTY_KV_TLS", &login)
}

/// Waits until the program has printed `text`, and returns its output so far.
async fn prints(program: &Running, text: &str) -> String {
    let [out, _] = eventually(LIMIT_S, text, async || program.printed(), |[out, _]| out.contains(text)).await;
    out
}

async fn fence_of(candidate: &Running) -> u64 {
    let printed = prints(candidate, "elected").await;
    printed.trim().strip_prefix("elected ").and_then(|fence| fence.parse().ok()).expect(&printed)
}

/// Writes `marker`, which the watch must not miss, and waits until the living programs have written after it.
async fn sees_renewals(site: &Site, watch: &Running, marker: &str) {
    site.cluster.cli(&["--timeout", "60s", "set", marker, "1"], 0);
    let has_renewals = |[out, _]: &[String; 2]| {
        out.split_once(marker)
            .is_some_and(|(_, later)| later.contains("put app/door") && later.contains("put app/bell"))
    };
    eventually(LIMIT_S, marker, async || watch.printed(), has_renewals).await;
}
