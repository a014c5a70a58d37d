//! Deliveries to mocks on loopback, which enforce the documented rules of Slack, Discord and Telegram.

use replica::state::{Notification, ReceiverFormat, ReceiverSettings};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
};

use super::{
    check_url,
    http::send,
    message::{payload, test_notification},
};

const PATH: &str = "bot4711:AAHs3cr3t-T0kenValue/sendMessage?chat_id=%40attic";
const LOGIN: &str = "owner:p%40ss%2Fw0rd";

/// A mock chat service. Given a request's body, it returns the text that the chat shows, or the body of a
/// response with status 400.
type Service = fn(&Value) -> Result<String, String>;

fn slack(body: &Value) -> Result<String, String> {
    let text = body["text"].as_str().filter(|text| !text.is_empty()).ok_or("no_text")?;
    assert!(text.chars().count() <= 4_000, "Slack would split it");
    assert!(body["mrkdwn"] == false && !text.contains(['<', '>']), "markup or a mention: {body}");
    Ok(text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&"))
}

fn discord(body: &Value) -> Result<String, String> {
    let error = |message, code| json!({"message": message, "code": code}).to_string();
    let text = body["content"].as_str().ok_or(error("Cannot send an empty message", 50_006))?;
    if text.encode_utf16().count() > 2_000 {
        return Err(error("Invalid Form Body", 50_035));
    }
    assert_eq!(body["allowed_mentions"], json!({"parse": []}));

    let mut shown = String::new();
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        assert!(!"*_~`|<>[#".contains(c), "markup: {text}");
        shown.push(if c == '\\' { chars.next().filter(char::is_ascii_punctuation).unwrap() } else { c });
    }
    Ok(shown)
}

fn telegram(body: &Value) -> Result<String, String> {
    let error = |why| {
        json!({"ok": false, "error_code": 400, "description": format!("Bad Request: {why}")}).to_string()
    };
    let text = body["text"].as_str().ok_or(error("message text is empty"))?;
    if body["chat_id"] != "@attic" {
        return Err(error("chat not found"));
    }
    if text.encode_utf16().count() > 4_096 {
        return Err(error("message is too long"));
    }

    assert!(body["parse_mode"].is_null());
    assert!(
        !text.split('@').skip(1).any(|name| name.starts_with(char::is_alphanumeric)),
        "a mention: {text}"
    );
    Ok(text.into())
}

/// Sends a notification about `name` to a mock of `service`. Returns the text that the chat shows, or the
/// sender's error. The mock never ends its response.
async fn deliver(format: ReceiverFormat, name: &str, service: Service) -> Result<String, String> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{LOGIN}@{}/{PATH}", listener.local_addr().unwrap());

    let mock = async {
        let mut stream = listener.accept().await.unwrap().0;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        assert!(head.starts_with("POST ") && head.contains("Content-Type: application/json"), "{head}");
        let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
        let mut body = vec![0; length.parse().unwrap()];
        stream.read_exact(&mut body).await.unwrap();

        let shown = service(&serde_json::from_slice(&body).unwrap());
        let (status, body) = shown.as_ref().map_or_else(|body| (400, &body[..]), |_| (200, ""));
        // The sender may hang up early.
        let _ = stream.write_all(format!("HTTP/1.1 {status} X\r\n\r\n{body}").as_bytes()).await;
        (shown, stream)
    };

    let notification =
        Notification { subject: name.into(), message: name.into(), ..test_notification("home", 0) };
    let settings = ReceiverSettings { url, format, after_s: 0 };
    let (sent, (shown, _)) =
        tokio::join!(send(&settings.url, payload(&settings, "home", &notification)), mock);
    sent.map(|()| shown.unwrap()).map_err(|failure| failure.to_string())
}

const SERVICES: [(ReceiverFormat, Service); 3] = [
    (ReceiverFormat::Slack, slack),
    (ReceiverFormat::Discord, discord),
    (ReceiverFormat::Telegram, telegram),
];

#[tokio::test]
async fn any_name_arrives_as_plain_text() {
    let pieces: Vec<&str> =
        r"@everyone <!channel> <@1> @ * _ ` ~ || [a](b) # \ &amp; 📷 ü a".split(' ').collect();
    let mut cut = 0;
    for seed in 0..40_u64 {
        let mut random = fastrand::Rng::with_seed(seed);
        let piece = |_| *random.choice(&pieces).unwrap();
        let name: String = (0..=seed * seed).map(piece).collect();
        let whole = format!("test {name} (home)\n{name}");

        for (format, service) in SERVICES {
            let shown = deliver(format, &name, service).await.unwrap().replace('\u{200b}', "");
            let is_cut =
                shown.strip_suffix('…').is_some_and(|start| whole.starts_with(start) && whole.len() > 500);
            assert!(shown == whole || is_cut, "seed {seed}, {format:?}: {shown}");
            cut += usize::from(is_cut);
        }
    }
    assert!(cut > 0);
}

#[tokio::test]
async fn failure_has_the_receivers_reason() {
    let reasons = ["no_text", "Cannot send an empty message", "Bad Request: message text is empty"];
    for ((_, service), reason) in SERVICES.into_iter().zip(reasons) {
        assert_eq!(
            deliver(ReceiverFormat::Json, "pi", service).await,
            Err(format!("HTTP status 400 ({reason})"))
        );
    }
    let late = deliver(ReceiverFormat::Json, "pi", |_| Err(" ".repeat(5_000) + "late")).await;
    assert_eq!(late, Err("HTTP status 400".into()));
}

#[tokio::test]
async fn reason_shows_no_secret() {
    let echo = |_: &Value| {
        let basic = "b3duZXI6cEBzcy93MHJk";
        Err(format!(
            "no /{PATH} or AAHS3CR3T, T0kenVal... s3c\0r3t-T0 for p@ss/w0rd p&#64;ss&#47;w0rd {basic} here"
        ))
    };
    let error = deliver(ReceiverFormat::Json, "pi", echo).await.unwrap_err();
    assert_eq!(error, "HTTP status 400 (no *** or *** *** *** for *** *** *** here)");
}

#[test]
fn telegram_needs_a_chat() {
    let is_valid =
        |query| check_url(&format!("http://localhost/sendMessage{query}"), ReceiverFormat::Telegram).is_ok();
    assert_eq!(["", "?chat_id=", "?a=1&chat_id=-5"].map(is_valid), [false, false, true]);
    assert!(check_url("http://localhost/getUpdates?chat_id=5", ReceiverFormat::Telegram).is_err());
}
