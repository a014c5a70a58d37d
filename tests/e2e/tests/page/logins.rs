//! What the page shows begins and ends with a login.

use e2e::browser::{Browser, keys};
use e2e::web::AccessKey;
use serde_json::{Value, json};

use super::camera_fixture::{CameraFixture, picture};
use super::faults::{inject_on_each_load, is_held, release};
use super::session::{COUNTS, screenshots};

/// Whether the page has anything of a view, be it hidden.
const HAS_REMAINS: &str =
    "return !!document.querySelector('img, video, dialog, .view, .report') || document.title !== 'rusty-kv'";
const OFFERED: &str = "
    const buttons = [...document.querySelectorAll('.tools button, .selection button')].filter((button) => button.checkVisibility());
    return buttons.map((button) => button.innerText).filter((label) => /Keep|Move|Delete/.test(label));
";

async fn log_in_on_the_form(browser: &Browser, key: &AccessKey) {
    browser.fill("input[name=id]", &key.id).await;
    browser.fill("input[name=secret]", &key.secret).await;
    browser.press(keys::ENTER).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_view_ends_with_its_login() {
    const PLAY: &str = "
        window.video = Object.assign(document.querySelector('video'), { loop: true, muted: true });
        await video.play();
    ";

    let fixture = CameraFixture::with("pictures-login-ends", [600]).await;
    let browser = &fixture.browser;
    fixture.cluster.bucket("photos").await;
    fixture.put("photos/private/a.webm", fixture.clip().await).await;
    fixture.put("photos/private/b.png", picture(1)).await;
    let family = fixture.cluster.access_key("family", &["--prefix", "cams/door/"]).await;

    fixture.open("folder=photos/private/").await;
    browser.click("[data-key] a", "a.webm").await;
    browser.has("video", "").await;
    browser.run(PLAY, &[]).await;
    browser.click(".tools button", "Delete").await;
    browser.has("dialog", "Delete this video?").await;

    fixture.cluster.cli(&["key", "revoke", &fixture.endpoint.key.id], 0);
    browser.has("h1", "Log in").await;
    browser.shows("You are logged out").await;
    browser.screenshot(&screenshots().join("phone-login-ended.png")).await;
    assert_eq!(browser.run("return video.paused && !video.src", &[]).await, true);

    // Neither a key nor the history leads back into a view.
    browser.run("document.activeElement.blur()", &[]).await;
    browser.press(keys::DELETE).await;
    browser.run("history.back(); await new Promise((resolve) => (onpopstate = resolve));", &[]).await;
    assert_eq!(browser.run(HAS_REMAINS, &[]).await, false);

    log_in_on_the_form(browser, &family).await;
    browser.has("h1", "private").await;
    browser.has(".view .problem", "").await;
    browser.run("history.forward()", &[]).await;
    browser.has(".viewer .problem", "").await;
    assert_eq!(browser.run(COUNTS, &[json!("img, video, [data-key]"), json!(0)]).await, true);
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_logout_without_an_answer_hides_the_pictures_and_is_finished_later() {
    let mut fixture = CameraFixture::with("pictures-logout-later", [600]).await;

    for is_tab_left in [false, true] {
        fixture.browser.has("[data-camera=door] img", "").await;
        fixture.cluster.nodes[0].kill();
        fixture.browser.click("button", "Log out").await;
        assert_eq!(fixture.browser.run(HAS_REMAINS, &[]).await, false);
        fixture.browser.shows("Logging out has failed: there is no connection").await;
        fixture.browser.screenshot(&screenshots().join("phone-logout-failed.png")).await;

        if is_tab_left {
            fixture.browser.go("about:blank").await;
        }
        fixture.cluster.nodes[0].start();
        fixture.cluster.settled().await;
        if is_tab_left {
            fixture.open("").await;
        }
        fixture.browser.has("h1", "Log in").await;
        assert_eq!(fixture.browser.run("return (await fetch('/-/cameras')).status", &[]).await, 401);
        log_in_on_the_form(&fixture.browser, &fixture.endpoint.key).await;
    }
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn a_link_logs_in_or_says_why_not() {
    let fixture = CameraFixture::with("pictures-login-links", [600]).await;
    let browser = &fixture.browser;
    let link_of = |device: &str| {
        let printed = fixture.cluster.cli(&["page", "--device", device, "-o", "json"], 0);
        let printed: Value = serde_json::from_str(&printed).unwrap();
        let (_, pass) = printed["links"][0].as_str().unwrap().split_once('#').unwrap();
        format!("http://{}/#{pass}", fixture.endpoint.address)
    };
    let dead = link_of("old");
    fixture.cluster.cli(&["key", "revoke", "old"], 0);

    browser.go(&dead).await;
    browser.has(".report", "link no longer works").await;
    browser.has(".report", "still logged in").await;
    browser.has("[data-camera=door] img", "").await;

    browser.click("button", "Log out").await;
    browser.has("h1", "Log in").await;
    browser.go(&dead).await;
    browser.has(".login", "link no longer works").await;

    inject_on_each_load(browser, "/-/login", &["lose-request", "lose-reply", "pass"]).await;
    browser.go(&link_of("new")).await;
    browser.shows("Not logged in yet: there is no connection").await;
    browser.has("[data-camera=door] img", "").await;
    assert!(!browser.address().await.contains("pass"));
    fixture.ends().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn nothing_is_offered_before_the_rights_are_known() {
    let fixture = CameraFixture::with("pictures-login-rights", [600]).await;
    let browser = &fixture.browser;
    inject_on_each_load(browser, "/-/state", &["hold"]).await;

    fixture.open(&format!("file={}", fixture.key(600))).await;
    fixture.rests_at("10:00:00").await;
    browser.press(keys::DELETE).await;
    assert_eq!(browser.run(OFFERED, &[]).await, json!([]));
    assert_eq!(browser.run(COUNTS, &[json!("dialog"), json!(0)]).await, true);

    // A selection that has begun gets its buttons when the rights arrive.
    fixture.open_day("").await;
    browser.click(".list-tools button", "Select").await;
    assert_eq!(browser.run(OFFERED, &[]).await, json!([]));
    is_held(browser).await;
    release(browser).await;
    browser.has(".selection button", "Delete").await;

    // Another tab logs in with a key that only reads.
    let reader = fixture.cluster.access_key("reader", &["--role", "read"]).await;
    let log_in = "await fetch('/-/login', { method: 'POST', headers: { authorization: `Basic ${btoa(arguments[0])}` } })";
    browser.run(log_in, &[json!(format!("{}:{}", reader.id, reader.secret))]).await;
    browser.wait_until("the page begins anew", COUNTS, &[json!(".selection"), json!(0)]).await;
    browser.click(".list-tools button", "Select").await;
    release(browser).await;
    browser
        .wait_until("the state is known", "return !!document.querySelector('#cluster').textContent", &[])
        .await;
    assert_eq!(browser.run(OFFERED, &[]).await, json!([]));
    fixture.ends().await;
}
