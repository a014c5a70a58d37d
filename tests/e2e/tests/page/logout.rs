//! A logout ends a browser's login at all boards, and no other login.

use std::time::{SystemTime, UNIX_EPOCH};

use e2e::browser::{Browser, PHONE, keys};
use e2e::web::{AccessKey, Request, Response};
use e2e::{Cluster, Discovery, Lan, eventually, on_lan};
use serde_json::{Value, json};

/// As in the packaged configuration.
const HTTP_PORT: u16 = 50_080;
const LOGOUTS_LEVEL: u32 = 12;
const LOGOUTS_MAX: usize = 128;
const LIMIT_S: u64 = 20;
const DAY_S: u64 = 86_400;
const FILE: &str = "cams/private.txt";

/// Waits until the cluster records logouts and the targets of moves. A new one does so a moment after it has
/// formed.
pub async fn reaches_level_12(cluster: &Cluster) {
    let levels = async || {
        let statuses = cluster.statuses().await.into_iter();
        statuses.map(|status| status.map_or(0, |status| status.feature_level)).min()
    };
    eventually(LIMIT_S, "the level is raised", levels, |level| *level >= Some(LOGOUTS_LEVEL)).await;
}

/// Stores `FILE`, and returns an access key that may only read.
async fn prepare(cluster: &Cluster) -> AccessKey {
    cluster.bucket("cams").await;
    cluster.cli(&["set", FILE, "private"], 0);
    reaches_level_12(cluster).await;
    cluster.access_key("phone", &["--role", "read"]).await
}

#[test]
#[ignore = "end-to-end"]
fn logout_at_one_board_ends_the_login_at_the_other() {
    on_lan(2, async |lan: Lan| {
        let mut cluster = Cluster::open_on_lan("logout-lan", &lan.boards);
        cluster.start();
        let browser = Browser::open(cluster.path(), PHONE).await;
        cluster.settled().await;
        let key = prepare(&cluster).await;
        let [first, second] = [0, 1].map(|index| format!("{}:{HTTP_PORT}", lan.boards[index].address));
        let is_at = "return location.host === arguments[0];";
        let status_of = "return fetch(arguments[0]).then(({ status }) => status);";

        browser.go(&format!("https://{first}/")).await;
        browser.fill("input[name=id]", &key.id).await;
        browser.fill("input[name=secret]", &key.secret).await;
        browser.press(keys::ENTER).await;
        browser.click("nav a", "Cluster").await;
        assert_eq!(browser.run(status_of, &[json!(format!("/{FILE}"))]).await, 200);

        browser.click("a", "Open the page of node2").await;
        browser.wait_until("the other board is shown", is_at, &[json!(second)]).await;
        browser.has("[data-board]", "node1").await;
        browser.click("button", "Log out").await;
        browser.has("h1", "Log in").await;

        browser.run("history.back()", &[]).await;
        browser.wait_until("the first board is shown", is_at, &[json!(first)]).await;
        browser.has("h1", "Log in").await;
        assert_eq!(browser.run(status_of, &[json!("/-/folder?in=cams/")]).await, 401);
        cluster.assert_no_panics();
    });
}

/// The calls of the page at one node, with cookies that the test keeps itself.
struct PageCalls(String);

impl PageCalls {
    fn at(cluster: &Cluster, node: usize) -> PageCalls {
        PageCalls(cluster.nodes[node].http_address())
    }

    async fn send(&self, method: &'static str, path: &str, cookie: &str) -> Response {
        Request::new(&self.0, method, path).header("cookie", cookie).send().await.unwrap()
    }

    async fn log_in(&self, key: &AccessKey) -> String {
        cookie_of(&Request::new(&self.0, "POST", "-/login").with_password(key).send().await.unwrap())
    }

    async fn open_link(&self, pass: &str) -> Response {
        let request = Request::new(&self.0, "POST", "-/login");
        request.header("authorization", &format!("Bearer {pass}")).send().await.unwrap()
    }

    /// Returns the token of a link to another board.
    async fn pass(&self, cookie: &str) -> String {
        json_of(&self.send("GET", "-/state", cookie).await.expect("200"))["pass"].as_str().unwrap().into()
    }

    /// Logs out, checks that the cookie is cleared, and returns whether the login has ended at all boards.
    async fn log_out(&self, cookie: &str) -> bool {
        let response = self.send("POST", "-/logout", cookie).await.expect("200");
        assert_eq!(cookie_of(&response), "rusty-kv=");
        json_of(&response)["is_everywhere"].as_bool().unwrap()
    }

    /// Returns whether the cookie opens a file, and checks that the page's state agrees.
    async fn accepts(&self, cookie: &str) -> bool {
        let is_accepted = self.send("GET", FILE, cookie).await.expect_one_of(&["200", "401"]).status == 200;
        let why = json_of(&self.send("GET", "-/state", cookie).await)["why"].take();
        assert_eq!(why, if is_accepted { Value::Null } else { json!("ended") });
        is_accepted
    }
}

fn json_of(response: &Response) -> Value {
    serde_json::from_slice(&response.body).unwrap()
}

fn cookie_of(response: &Response) -> String {
    let cookie = response.header("set-cookie").unwrap_or_else(|| panic!("no cookie is set: {response}"));
    cookie.split(';').next().unwrap().into()
}

/// Signs a cookie that is a day old, and so is due for renewal. With an empty `login`, it is one of 0.10.0.
fn day_old_cookie(key: &AccessKey, login: &str) -> String {
    let until_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() + 89 * DAY_S;
    let signed = format!("{}.{until_s}.{until_s}", key.id);
    let mac_key = blake3::derive_key("rusty-kv 2026-12-20 14:02:11 pass for browsers", key.secret.as_bytes());
    format!(
        "rusty-kv={signed}.{}{login}",
        blake3::keyed_hash(&mac_key, format!("{signed}{login}").as_bytes())
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn logout_ends_all_tokens_of_one_login() {
    let mut cluster = Cluster::new("logout-tokens", 2, Discovery::Peers).serving_http().formed().await;
    let key = prepare(&cluster).await;
    let [first, second] = [0, 1].map(|node| PageCalls::at(&cluster, node));

    // Two devices open the same link, and one of them goes on to the other board.
    let links: Value = serde_json::from_slice(&cluster.command(&["page", "-o", "json"]).stdout).unwrap();
    let link = links["links"][0].as_str().unwrap().split_once("#pass=").unwrap().1;
    let phone = cookie_of(&first.open_link(link).await);
    let tablet = cookie_of(&first.open_link(link).await);
    let onward_link = first.pass(&phone).await;
    assert!(second.log_out(&cookie_of(&second.open_link(&onward_link).await)).await);
    assert!(!first.accepts(&phone).await && first.accepts(&tablet).await);
    first.open_link(&onward_link).await.expect("401");
    assert!(first.log_out(&phone).await && first.log_out("").await, "there is nothing to end");

    // A renewal that arrives after the logout belongs to the ended login.
    let old = day_old_cookie(&key, "-1-1");
    let renewed = cookie_of(&first.send("GET", "-/state", &old).await);
    assert!(first.accepts(&renewed).await && second.log_out(&old).await);
    assert!(!first.accepts(&renewed).await);

    // A cookie of 0.10.0 is renewed and goes on, and its logout claims no more than it does.
    let released = cookie_of(&first.send("GET", "-/state", &day_old_cookie(&key, "")).await);
    let at_second = cookie_of(&second.open_link(&first.pass(&released).await).await);
    assert!(!second.log_out(&at_second).await && first.accepts(&released).await);

    // A board without a quorum clears its cookie, and renews none: it may have missed a logout.
    cluster.nodes[1].kill();
    let due = day_old_cookie(&key, "-1-2");
    let (is_everywhere, state) = tokio::join!(first.log_out(&tablet), first.send("GET", "-/state", &due));
    assert!(!is_everywhere);
    assert_eq!(state.expect("200").header("set-cookie"), None);
    cluster.assert_no_panics();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn logouts_are_bounded_and_survive_a_restore() {
    let cluster = Cluster::new("logout-bounds", 1, Discovery::Alone).serving_http().formed().await;
    let key = prepare(&cluster).await;
    let page = PageCalls::at(&cluster, 0);
    let of_other_key = page.log_in(&cluster.access_key("other", &[]).await).await;
    let oldest = page.log_in(&key).await;
    let dir = cluster.path().join("backups").to_str().unwrap().to_owned();
    cluster.cli(&["backup", &dir], 0);

    let mut logged_out = Vec::new();
    for _ in 0..=LOGOUTS_MAX {
        logged_out.push(page.log_in(&key).await);
    }
    let newest = page.log_in(&key).await;
    for cookie in &logged_out[..LOGOUTS_MAX] {
        assert!(page.log_out(cookie).await);
    }
    assert!(page.accepts(&oldest).await);
    assert!(page.log_out(&logged_out[LOGOUTS_MAX]).await);

    // The restore of the earlier backup takes the logouts from the later one.
    cluster.cli(&["backup", &dir], 0);
    let restored = Cluster::new("logout-restored", 1, Discovery::Alone).serving_http().formed().await;
    restored.cli(&["restore", &dir, "--number", "1", "--access-keys"], 0);

    for page in [page, PageCalls::at(&restored, 0)] {
        for ended in [&oldest, &logged_out[0], &logged_out[LOGOUTS_MAX]] {
            assert!(!page.accepts(ended).await);
        }
        assert!(page.accepts(&newest).await && page.accepts(&of_other_key).await);
    }
    cluster.assert_no_panics();
}
