//! A time lapse and an upload at the shared address go on when the board that holds it loses power.

use std::fs;
use std::time::{Duration, Instant};

use e2e::browser::{Browser, PHONE, keys};
use e2e::eventually;
use rustix::process::Signal;

use super::camera_fixture::{WATCH, picture};
use crate::lan::failover::{SHARED, with_site};

const PICTURES: u64 = 240;
const PLAY_LIMIT_S: u64 = 60;
/// Chromium's TCP keepalive would end a stalled request after 45 s. The page must not depend on that, and
/// `eventually` waits three times this long.
const STALL_LIMIT_S: u64 = 14;

#[test]
#[ignore = "end-to-end"]
fn a_day_plays_on_while_the_holder_vanishes() {
    with_site("pictures-holder", async |mut site| {
        let browser = Browser::open(site.cluster.path(), PHONE).await;
        let holder = site.start_services().await;
        let key = site.cluster.access_key("phone", &[]).await;
        site.cluster.bucket("cams").await;

        let folder = site.cluster.path().join("door");
        fs::create_dir(&folder).unwrap();
        for minute in 0..PICTURES {
            let name = format!("20250302_{:02}{:02}00.png", minute / 60, minute % 60);
            fs::write(folder.join(name), picture(minute)).unwrap();
        }
        site.cluster.cli(&["sync", folder.to_str().unwrap(), "cams/door/"], 0);

        browser.go(&format!("https://{SHARED}:50080/?folder=cams/door/&day=2025-03-02")).await;
        browser.fill("input[name=id]", &key.id).await;
        browser.fill("input[name=secret]", &key.secret).await;
        browser.press(keys::ENTER).await;
        browser.has("a", "Play the day").await;
        browser.run(WATCH, &[]).await;
        browser.click("a", "Play the day").await;
        let seen =
            async || serde_json::from_value::<Vec<u64>>(browser.run("return seen", &[]).await).unwrap();
        eventually(PLAY_LIMIT_S, "it plays", seen, |seen| seen.len() >= 10).await;

        // The stopped holder's kernel still acknowledges the next requests. So the browser sends nothing more
        // on these connections, and the next holder has no occasion to reset them.
        site.cluster.nodes[holder].signal(Signal::STOP);
        tokio::time::sleep(Duration::from_secs(1)).await;
        site.cut_power(holder);

        let since = Instant::now();
        let before = seen().await.len();
        eventually(STALL_LIMIT_S, "it goes on", seen, |seen| seen.len() > before + 10).await;
        println!("the time lapse went on after {:.1?}", since.elapsed());

        let all =
            eventually(PLAY_LIMIT_S, "it ends", seen, |seen| seen.last() == Some(&(PICTURES - 1))).await;
        assert_eq!(all, Vec::from_iter(0..PICTURES));
        assert_eq!(browser.errors().await, [""; 0]);
    });
}

#[test]
#[ignore = "end-to-end"]
fn an_upload_stores_each_file_once_while_the_holder_vanishes() {
    const STORED: &str = "return document.querySelectorAll('#uploads [data-state=stored]').length";

    with_site("pictures-upload-holder", async |mut site| {
        let browser = Browser::open(site.cluster.path(), PHONE).await;
        let holder = site.start_services().await;
        let key = site.cluster.access_key("phone", &[]).await;

        // Values below and above 64 KiB.
        let write = |minute: u64| {
            let path = site.cluster.path().join(format!("{minute}.png"));
            fs::write(&path, [picture(minute), vec![0; minute as usize % 2 * 70_000]].concat()).unwrap();
            path
        };
        let files: Vec<_> = (0..PICTURES).map(write).collect();

        browser.go(&format!("https://{SHARED}:50080/")).await;
        browser.fill("input[name=id]", &key.id).await;
        browser.fill("input[name=secret]", &key.secret).await;
        browser.press(keys::ENTER).await;
        browser.has("button", "Upload").await;
        browser.choose("#files", &files).await;
        browser.fill("#album-name", "trip").await;
        browser.click("dialog button", "Upload").await;

        let stored = async || browser.run(STORED, &[]).await.as_u64().unwrap();
        let before = eventually(PLAY_LIMIT_S, "it uploads", stored, |stored| *stored >= 5).await;
        site.cut_power(holder);
        assert!(before < PICTURES / 2, "the upload was over too soon");

        eventually(PLAY_LIMIT_S, "it goes on", stored, |stored| *stored == PICTURES).await;
        browser.has("#uploads h2", &format!("{PICTURES} of {PICTURES} files stored")).await;
        let listed = "return (await (await fetch('/-/bucket-size?bucket=photos')).json()).files";
        assert_eq!(browser.run(listed, &[]).await, PICTURES);
        assert_eq!(browser.errors().await, [""; 0]);
    });
}
