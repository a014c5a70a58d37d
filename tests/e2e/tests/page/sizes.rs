//! The web page in a real browser: the viewer and the time lapse load an original only on request, and fit
//! the screen.

use e2e::browser::{Browser, DESKTOP, PHONE, Screen};
use e2e::photos::{numbered, photo};
use e2e::{Cluster, Discovery};
use serde_json::json;

use super::session::{COUNTS, logged_in, screenshots};

const WIDTH: usize = 3280;
const HAS_WIDTH: &str = "
    const width = document.querySelector('figure img')?.naturalWidth;
    return width >= arguments[0] && width <= arguments[1];
";
const ORIGINALS: &str = "return performance.getEntriesByType('resource').filter(({ name }) => new URL(name).pathname.startsWith('/cams/')).length;";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn pictures_fit_the_screen() {
    let cluster = Cluster::new("pictures-sizes", 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    let photo = photo(WIDTH, 2464);
    for minute in 0..3 {
        let key = format!("cams/front/2025-06-01_12-0{minute}-00.jpg");
        endpoint.put(&key, numbered(&photo, minute)).await.unwrap().expect("200");
    }

    for (name, screen) in [("phone", PHONE), ("desktop", DESKTOP)] {
        let browser = Browser::open(cluster.path(), screen).await;
        logged_in(&browser, &endpoint).await;
        let open = async |query: &str| browser.go(&format!("http://{}/?{query}", endpoint.address)).await;

        open("folder=cams/front/&day=2025-06-01&lapse=playing").await;
        browser.has("[data-mode=resting] h1", "12:02:00").await;
        browser.wait_until("the last frame is shown", HAS_WIDTH, &[json!(512), json!(1280)]).await;
        assert_eq!(browser.run(ORIGINALS, &[]).await, json!(0));

        open("file=cams/front/2025-06-01_12-01-00.jpg").await;
        browser.wait_until("a smaller copy is shown", HAS_WIDTH, &[json!(512), json!(1920)]).await;
        browser.screenshot(&screenshots().join(format!("{name}-scaled.png"))).await;
        assert_eq!(browser.run(ORIGINALS, &[]).await, json!(0));
        browser.click("figcaption button", "Show original").await;
        browser.wait_until("the original is shown", HAS_WIDTH, &[json!(WIDTH), json!(WIDTH)]).await;
        browser.has("figcaption button[aria-disabled]", "Original").await;
        assert_eq!(browser.errors().await, [""; 0]);
    }
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn nothing_moves_between_pictures() {
    const SIDEWAYS: Screen = Screen { name: "sideways", width: PHONE.height, height: PHONE.width, ..PHONE };
    const POSITIONS: &str = "
        const top = (selector) => document.querySelector(selector).getBoundingClientRect().top;
        return ['.beside.prev', '.beside.next', '.tools'].map(top);
    ";
    const IS_IN_VIEW: &str = "
        const { top, bottom } = document.querySelector('figure img').getBoundingClientRect();
        const limit = document.querySelector('.player')?.getBoundingClientRect().top ?? innerHeight;
        return top >= 0 && bottom <= limit + 1 && bottom - top > Math.min(innerWidth, innerHeight) / 2;
    ";

    let cluster = Cluster::new("pictures-steps", 1, Discovery::Alone).serving_http().formed().await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&cluster.access_key("phone", &[]).await).remove(0);
    let key = |minute: usize| format!("cams/front/2025-06-01_12-0{minute}-00.jpg");
    let shapes = [(640, 480), (480, 800), (320, 96)];
    for (minute, (width, height)) in shapes.into_iter().enumerate() {
        endpoint.put(&key(minute), photo(width, height)).await.unwrap().expect("200");
    }

    for screen in [PHONE, SIDEWAYS, DESKTOP] {
        let browser = Browser::open(cluster.path(), screen).await;
        logged_in(&browser, &endpoint).await;
        browser.go(&format!("http://{}/?file={}", endpoint.address, key(0))).await;
        // The camera is silent, and its alert would appear between two measurements.
        let hide_alerts = "document.querySelector('#trouble').style.display = 'none'";
        browser.run(hide_alerts, &[]).await;

        let mut positions = Vec::new();
        for (minute, (width, _)) in shapes.into_iter().enumerate() {
            if minute > 0 {
                browser.click("a", "Later").await;
            }
            browser.wait_until("the picture is shown", HAS_WIDTH, &[json!(width), json!(width)]).await;
            browser.screenshot(&screenshots().join(format!("{}-step-{minute}.png", screen.name))).await;
            assert_eq!(browser.run(IS_IN_VIEW, &[]).await, json!(true), "{screen:?}, picture {minute}");
            positions.push(browser.run(POSITIONS, &[]).await);
        }
        assert!(positions.iter().all(|other| *other == positions[0]), "{screen:?}: {positions:?}");

        // Delete is pressed before a step has come to rest. The dialog must ask about the picture that is
        // shown.
        let step_and_delete = "for (const key of ['ArrowLeft', 'Delete']) dispatchEvent(new KeyboardEvent('keydown', { key }));";
        browser.wait_until("the day is read", COUNTS, &[json!(".track [max='2']"), json!(1)]).await;
        browser.run(step_and_delete, &[]).await;
        browser.has("dialog", "12:01:00").await;
        browser.has("figure img", "12:01:00").await;

        browser
            .go(&format!("http://{}/?folder=cams/front/&day=2025-06-01&lapse=paused", endpoint.address))
            .await;
        browser.run(hide_alerts, &[]).await;
        browser.wait_until("the first frame is shown", HAS_WIDTH, &[json!(1), json!(640)]).await;
        browser.screenshot(&screenshots().join(format!("{}-lapse.png", screen.name))).await;
        assert_eq!(browser.run(IS_IN_VIEW, &[]).await, json!(true), "{screen:?}, time lapse");
        assert_eq!(browser.errors().await, [""; 0]);
    }
}
