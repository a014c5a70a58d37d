//! The web page from another computer on the LAN: it requires HTTPS for the login, and links to another board
//! when its own dies.

use std::time::Duration;

use client::Source;
use e2e::browser::{Browser, PHONE, keys};
use e2e::{Cluster, Lan, on_lan};
use serde_json::json;

use super::session::{ALL_SHOWN, screenshots};
use crate::pictures::png::view;

/// As in the packaged configuration.
const HTTP_PORT: u16 = 50_080;
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const NEWEST: &str = "ul[aria-label=Cameras] img";

#[test]
#[ignore = "end-to-end"]
fn redirects_to_https_and_live_board() {
    on_lan(3, async |lan: Lan| {
        let mut cluster = Cluster::open_on_lan("pictures-lan", &lan.boards);
        cluster.start();
        cluster.settled().await;
        let key = cluster.access_key("phone", &[]).await;
        cluster.bucket("cams").await;
        let picture = Source::Bytes(view(9, 0).into());
        let client = cluster.client(CALL_TIMEOUT).await;
        client.put(b"cams/front/20261220_090000.png", picture, None, &mut |_, _| {}).await.unwrap();
        let browser = Browser::open(cluster.path(), PHONE).await;

        // A board reveals nothing over plain HTTP.
        browser.go(&format!("http://{}:{HTTP_PORT}/", lan.boards[0].address)).await;
        browser.has("h1", "Continue with HTTPS").await;
        browser.screenshot(&screenshots().join("phone-lan-https.png")).await;
        browser.click("a", "Open the encrypted page").await;
        browser.has("h1", "Log in").await;
        assert!(browser.address().await.starts_with("https://"), "{}", browser.address().await);

        browser.fill("input[name=id]", &key.id).await;
        browser.fill("input[name=secret]", &key.secret).await;
        browser.press(keys::ENTER).await;
        browser.wait_until("the picture is shown", ALL_SHOWN, &[json!(NEWEST), json!(1)]).await;
        browser.shows("All 3 boards up").await;

        cluster.nodes[0].kill();
        browser.shows("No connection since").await;
        browser.screenshot(&screenshots().join("phone-lan-dead-board.png")).await;
        browser.click("a.elsewhere", "Open").await;
        browser.wait_until("the next board shows it at once", ALL_SHOWN, &[json!(NEWEST), json!(1)]).await;
        let address = browser.address().await;
        let others = lan.boards[1..].iter().map(|board| format!("https://{}:{HTTP_PORT}/", board.address));
        assert!(others.into_iter().any(|other| address == other), "{address} is none of the others");
        browser.shows("2 of 3 boards up").await;
        cluster.assert_no_panics();
    });
}

#[test]
#[ignore = "end-to-end"]
fn plain_http_offers_the_certificate() {
    on_lan(1, async |lan: Lan| {
        let mut cluster = Cluster::open_on_lan("pictures-trust", &lan.boards);
        cluster.start();
        cluster.settled().await;
        cluster.access_key("phone", &[]).await;
        let browser = Browser::open(cluster.path(), PHONE).await;
        let url = format!("http://{}:{HTTP_PORT}/", lan.boards[0].address);

        for (agent, step) in [
            ("Mozilla/5.0 (X11; Linux x86_64)", "certificate viewer"),
            ("Mozilla/5.0 (Linux; Android 14)", "Trusted credentials"),
            ("Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X)", "Certificate Trust Settings"),
        ] {
            browser.set_user_agent(agent).await;
            browser.go(&url).await;
            browser.shows(step).await;
            browser
                .shows("Compare its SHA-256 fingerprint with the one that sudo rusty-kv page prints")
                .await;
        }
        browser.screenshot(&screenshots().join("phone-lan-certificate.png")).await;

        // Once a camera may use plain HTTP, the login form is shown instead.
        cluster.access_key("camera", &["--allow-http"]).await;
        browser.go(&url).await;
        browser.has("h1", "Log in").await;
        // A click would wait for "Keep" in a dialog of the browser, which the driver cannot reach.
        browser.has("a", "Download the certificate").await;
        let fetch = "return fetch(document.querySelector('#trust ~ ol a').href).then((file) => file.text())";
        let root = String::from_utf8(cluster.command(&["ca", "export"]).stdout).unwrap();
        assert_eq!(browser.run(fetch, &[]).await, root);
        cluster.assert_no_panics();
    });
}
