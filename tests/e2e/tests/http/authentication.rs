//! Requests without valid credentials, and signed requests that were tampered with, change and reveal
//! nothing.

use std::time::{Duration, SystemTime};

use e2e::web::{AccessKey, Endpoint, Request};
use e2e::{Cluster, Discovery};

const VALUE: &str = "for nobody else";
const HOUR: Duration = Duration::from_secs(3_600);

struct Attempt {
    what: &'static str,
    request: Request,
    /// The acceptable responses.
    expected: &'static [&'static str],
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "end-to-end"]
async fn unauthenticated_requests_are_rejected() {
    let cluster = Cluster::new("http-intruders", 3, Discovery::Peers).serving_http().formed().await;
    let key = cluster.access_key("laptop", &[]).await;
    let revoked = cluster.access_key("lost phone", &[]).await;
    cluster.bucket("cams").await;
    let endpoints = cluster.endpoints(&key);
    endpoints[0].put("cams/private.txt", VALUE).await.unwrap().expect("200");
    cluster.cli(&["key", "revoke", &revoked.id], 0);

    for endpoint in &endpoints {
        for Attempt { what, request, expected } in attempts(endpoint, &revoked, dates_count(&cluster)) {
            println!("{what}");
            let response = request.send().await.unwrap_or_else(|error| panic!("{what}: {error}"));
            let response = response.expect_one_of(expected);
            let text = format!("{response}");
            for secret in [VALUE, &key.secret, &revoked.secret] {
                assert!(!text.contains(secret), "{what}: the response leaks a secret: {text}");
            }
        }

        let kept = endpoint.get("cams/private.txt").await.unwrap().expect("200");
        assert_eq!(kept.text(), VALUE);
        assert_eq!(endpoint.list("cams", "").await.unwrap(), ["private.txt"]);
    }
    cluster.assert_no_panics();
}

/// Whether the nodes' clocks are synchronized. Otherwise they do not check the dates of signatures.
fn dates_count(cluster: &Cluster) -> bool {
    cluster.cli(&["bucket", "list", "-o", "json"], 0).contains("\"created\"")
}

fn attempts(endpoint: &Endpoint, revoked: &AccessKey, dates_count: bool) -> Vec<Attempt> {
    let key = &endpoint.key;
    let guessed = AccessKey { secret: "guessed".into(), ..key.clone() };
    let unknown = AccessKey { id: "NOBODY".into(), ..key.clone() };
    let get = || endpoint.request("GET", "cams/private.txt");
    let put = || endpoint.request("PUT", "cams/private.txt").body("overwritten");
    let changed = |mut request: Request, change: fn(&mut Request)| {
        change(&mut request);
        request
    };
    let mut attempts = Vec::new();
    let mut attempt = |what: &'static str, request: Request, expected: &'static [&'static str]| {
        attempts.push(Attempt { what, request, expected });
    };

    const NOT_PROVEN: &[&str] = &["401", "403"];
    const NOT_SIGNED: &[&str] = &["403 SignatureDoesNotMatch"];
    attempt("a read without a key", get(), NOT_PROVEN);
    attempt("a write without a key", put(), NOT_PROVEN);
    attempt("a listing without a key", endpoint.request("GET", "cams").query("list-type", "2"), NOT_PROVEN);
    attempt("a read with a guessed password", get().with_password(&guessed), NOT_PROVEN);
    attempt("a write with a guessed password", put().with_password(&guessed), NOT_PROVEN);
    attempt("a read with a guessed secret", get().signed(&guessed), NOT_SIGNED);
    attempt("a write with a guessed secret", put().signed(&guessed), NOT_SIGNED);
    attempt("a read with an unknown key", get().signed(&unknown), &["403 InvalidAccessKeyId"]);
    attempt("a read with a revoked key", get().signed(revoked), &["403 InvalidAccessKeyId"]);
    attempt("a revoked key as a password", get().with_password(revoked), NOT_PROVEN);

    let other = endpoint.request("GET", "cams/public.txt").signed(key);
    attempt(
        "a signed path that was changed",
        changed(other, |request| request.path = "/cams/private.txt".into()),
        NOT_SIGNED,
    );
    attempt(
        "a signed method that was changed",
        changed(get().signed(key), |request| request.method = "DELETE"),
        NOT_SIGNED,
    );
    attempt(
        "a signed query that was changed",
        changed(put().query("partNumber", "1").signed(key), |request| request.query.clear()),
        NOT_SIGNED,
    );
    attempt(
        "a signed body that was changed",
        changed(put().signed(key), |request| request.body = vec!["OVERWRITTEN".into()]),
        &["400 XAmzContentSHA256Mismatch"],
    );
    attempt(
        "a header of S3 beside the signed ones",
        put().signed(key).header("x-amz-copy-source", "/cams/private.txt"),
        &["403"],
    );

    let old = get().signed_at(key, SystemTime::now() - HOUR);
    let mut renewed = old.clone();
    *date_of(&mut renewed) = date_of(&mut get().signed(key)).clone();
    attempt("an old signature under a new date", renewed, NOT_SIGNED);
    if dates_count {
        attempt("a signature of an hour ago", old, &["403 RequestTimeTooSkewed"]);
        let early = get().signed_at(key, SystemTime::now() + HOUR);
        attempt("a signature of the next hour", early, &["403 RequestTimeTooSkewed"]);
    } else {
        println!("the kernel does not call this machine's clock synchronized, so old signatures are good");
    }

    // A browser adds the password by itself, whatever page makes it send something.
    let foreign = |request: Request| request.with_password(key).header("origin", "http://elsewhere.example");
    attempt("a write from a foreign page", foreign(put()), &["403"]);
    attempt(
        "a deletion from a foreign page",
        foreign(endpoint.request("DELETE", "cams/private.txt")),
        &["403"],
    );
    let form = endpoint.request("POST", "cams/").header("content-type", "text/plain").body("x");
    let form = form.with_password(key).header("sec-fetch-site", "cross-site");
    attempt("a picture from a foreign page", form, &["403"]);
    attempts
}

fn date_of(request: &mut Request) -> &mut String {
    let date = request.headers.iter_mut().find(|(name, _)| name == "x-amz-date");
    &mut date.expect("it is signed").1
}
