//! A camera whose pictures show their minute, and a phone that looks at them.

use std::fs;

use e2e::browser::{Browser, PHONE};
use e2e::web::Endpoint;
use e2e::{Cluster, Discovery, eventually};
use serde_json::json;

use super::session::{ALL_SHOWN, logged_in};
use crate::pictures::png::plain;

const PLAY_LIMIT_S: u64 = 120;
/// Records the minute of each picture that the viewer paints. It reads the pixels, as [`picture`] has set them.
pub const WATCH: &str = "
    window.seen = [];
    const canvas = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
    const look = () => {
        const image = document.querySelector('figure img');
        if (image?.complete && image.naturalWidth) {
            canvas.drawImage(image, 0, 0);
            const digits = canvas.getImageData(0, 0, 1, 1).data.slice(0, 3);
            const minute = digits.reduce((sum, digit) => sum * 12 + Math.round(digit / 20), 0);
            if (seen.at(-1) !== minute) seen.push(minute);
        }
        requestAnimationFrame(look);
    };
    look();
";

/// Records a short WebM video, and returns its bytes.
const RECORD: &str = "
    const canvas = Object.assign(document.createElement('canvas'), { width: 64, height: 48 });
    const recorder = new MediaRecorder(canvas.captureStream(), { mimeType: 'video/webm' });
    const painting = setInterval(() => canvas.getContext('2d').fillRect(0, 0, 64, 48), 40);
    recorder.start();
    await new Promise((resolve) => (recorder.onstart = () => setTimeout(resolve, 800)));
    recorder.stop();
    const { data } = await new Promise((resolve) => (recorder.ondataavailable = resolve));
    clearInterval(painting);
    return [...new Uint8Array(await data.arrayBuffer())];
";

/// Returns a PNG whose colour encodes the minute of the day in base 12, which survives JPEG compression.
pub fn picture(minute: u64) -> Vec<u8> {
    plain(32, 18, [minute / 144, minute / 12 % 12, minute % 12].map(|digit| digit as u8 * 20))
}

/// The camera "door" with pictures of yesterday, and a phone at the start page.
pub struct CameraFixture {
    pub browser: Browser,
    pub cluster: Cluster,
    pub endpoint: Endpoint,
    pub day: String,
}

impl CameraFixture {
    pub async fn with(test: &str, minutes: impl IntoIterator<Item = u64>) -> CameraFixture {
        let cluster = Cluster::new(test, 1, Discovery::Alone).serving_http().formed().await;
        let browser = Browser::open(cluster.path(), PHONE).await;
        let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
        cluster.cli(&["camera", "add", "door", "--silent-after", "off"], 0);

        // Choose a time zone in which it is noon, so that yesterday stays yesterday during the test.
        let hour = browser.run("return new Date().getUTCHours()", &[]).await.as_i64().unwrap();
        browser.set_time_zone(&format!("Etc/GMT{:+}", hour - 12)).await;
        let day = browser.run("return new Date(Date.now() - 864e5).toISOString().slice(0, 10)", &[]).await;
        let day = day.as_str().unwrap().to_owned();

        let folder = cluster.path().join("door");
        fs::create_dir(&folder).unwrap();
        for minute in minutes {
            let name = format!("{day}_{:02}-{:02}-00.png", minute / 60, minute % 60);
            fs::write(folder.join(name), picture(minute)).unwrap();
        }
        cluster.cli(&["sync", folder.to_str().unwrap(), "cams/door/"], 0);

        logged_in(&browser, &endpoint).await;
        CameraFixture { browser, cluster, endpoint, day }
    }

    pub fn key(&self, minute: u64) -> String {
        format!("cams/door/{}_{:02}-{:02}-00.png", self.day, minute / 60, minute % 60)
    }

    pub async fn put(&self, key: &str, bytes: Vec<u8>) {
        self.endpoint.put(key, bytes).await.unwrap().expect("200");
    }

    /// Returns a video of about a second that the browser can play.
    pub async fn clip(&self) -> Vec<u8> {
        serde_json::from_value(self.browser.run(RECORD, &[]).await).unwrap()
    }

    pub async fn open(&self, query: &str) {
        self.browser.go(&format!("http://{}/?{query}", self.endpoint.address)).await;
    }

    pub async fn open_day(&self, more: &str) {
        self.open(&format!("folder=cams/door/&day={}{more}", self.day)).await;
    }

    pub async fn seen(&self) -> Vec<u64> {
        serde_json::from_value(self.browser.run("return seen", &[]).await).unwrap()
    }

    pub async fn seen_until(&self, last: u64) -> Vec<u64> {
        let is_over = |seen: &Vec<u64>| seen.last() >= Some(&last);
        eventually(PLAY_LIMIT_S, "it has played", || self.seen(), is_over).await
    }

    pub async fn rests_at(&self, time: &str) {
        self.browser.has("[data-mode=resting] h1", time).await;
        let sharp = [json!("figure img[src*='size=']"), json!(1)];
        self.browser.wait_until("the picture is sharp", ALL_SHOWN, &sharp).await;
    }

    pub async fn ends(self) {
        assert_eq!(self.browser.errors().await, [""; 0]);
        self.cluster.assert_no_panics();
    }
}
