//! What a browser that is logged in lets stored files and other sites do.

use e2e::browser::{Browser, DESKTOP, keys};
use e2e::web::Request;
use e2e::{Cluster, Discovery};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::http::cors::allow;

pub const SCRIPT: &str = "<script>document.documentElement.setAttribute('ran', '')</script>";
pub const IS_SANDBOXED: &str = "return origin === 'null' && !document.documentElement.hasAttribute('ran')";
pub const SCRIPTS_ARE_BLOCKED: &str = "
    document.body.append(Object.assign(document.createElement('script'), { text: 'window.ran = true' }));
    return !window.ran;
";
const CAN_PLAY: &str = "return document.querySelector('video')?.readyState >= 2";
const FETCH: &str = "return fetch(...arguments).then((response) => response.status, () => 'blocked')";

/// One second of silence as a WAV file. Browsers show the same player for it as for a video.
fn recording() -> Vec<u8> {
    let numbers =
        |numbers: &[u32]| numbers.iter().flat_map(|number| number.to_le_bytes()).collect::<Vec<_>>();
    // PCM with one channel; 8,000 samples and bytes a second; one byte and 8 bits a sample.
    let format = numbers(&[16, 0x1_0001, 8_000, 8_000, 0x8_0001]);
    [&b"RIFF"[..], &numbers(&[8_036]), b"WAVEfmt ", &format, b"data", &numbers(&[8_000]), &[128; 8_000]]
        .concat()
}

/// Serves an empty page on another port of the same host, to which browsers send the same cookies.
async fn web_application() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            tokio::spawn(async move {
                let _ = socket.read(&mut [0; 8 << 10]).await;
                let page = "HTTP/1.1 200 OK\r\ncontent-type: text/html\r\nconnection: close\r\n\r\n<p>app";
                let _ = socket.write_all(page.as_bytes()).await;
            });
        }
    });
    origin
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn media_plays_and_the_session_stays_private() {
    let cluster = Cluster::new("pictures-origins", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    cluster.bucket("cams").await;
    let endpoint = cluster.endpoints(&key).remove(0);
    let svg = format!("<svg xmlns='http://www.w3.org/2000/svg'>{SCRIPT}</svg>");
    for (name, bytes) in
        [("1.wav", recording()), ("1.html", SCRIPT.into()), ("1.svg", svg.into()), ("1.mp4", SCRIPT.into())]
    {
        endpoint.put(&format!("cams/{name}"), bytes).await.unwrap().expect("200");
    }

    let browser = Browser::open(cluster.path(), DESKTOP).await;
    let url = |path: &str| format!("http://{}/{path}", endpoint.address);
    browser.go(&url("")).await;
    browser.fill("input[name=id]", &key.id).await;
    browser.fill("input[name=secret]", &key.secret).await;
    browser.press(keys::ENTER).await;
    browser.shows("cams").await;

    // The second time, the files come from the browser's cache.
    for _ in 0..2 {
        browser.go(&url("cams/1.wav")).await;
        browser.wait_until("the recording can be played", CAN_PLAY, &[]).await;
        assert_eq!(browser.run(SCRIPTS_ARE_BLOCKED, &[]).await, json!(true));
        for page in ["cams/1.html", "cams/1.svg", "cams/1.mp4?response-content-type=video/mp4,text/html"] {
            browser.go(&url(page)).await;
            assert_eq!(browser.run(IS_SANDBOXED, &[]).await, json!(true), "{page}");
        }
    }

    let app = web_application().await;
    browser.go(&app).await;
    let upload = Request::new(&endpoint.address, "PUT", "cams/2.txt").body("text").signed(&key);
    let upload =
        [json!(url("cams/2.txt")), json!({ "method": "PUT", "body": "text", "headers": upload.headers })];
    assert_eq!(browser.run(FETCH, &upload).await, json!("blocked"));
    allow(&endpoint, &app).await;
    assert_eq!(browser.run(FETCH, &upload).await, json!(200));

    for path in ["cams/2.txt", "cams?list-type=2", "-/state"] {
        let with_session: [Value; 2] = [json!(url(path)), json!({ "credentials": "include" })];
        assert_eq!(browser.run(FETCH, &with_session).await, json!("blocked"), "{path}");
    }

    // A browser sends this with the cookie and without a preflight. It blocks only the response.
    let forged = json!({ "method": "POST", "body": "text", "mode": "no-cors", "credentials": "include" });
    assert_eq!(browser.run(FETCH, &[json!(url("-/upload?key=cams/3.txt")), forged]).await, json!("blocked"));
    endpoint.get("cams/3.txt").await.unwrap().expect("404 NoSuchKey");
    cluster.assert_no_panics();
}
