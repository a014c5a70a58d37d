//! Serves the page's static files. They reveal nothing about the cluster, so they need no login.
//!
//! The page runs only these scripts: its content security policy demands a nonce, which is new in each
//! response. A stored file could not run even if it were injected into the page.

use crate::parse::percent::{decoded, encoded};
use hyper::{
    HeaderMap, Method, Request, Response, StatusCode,
    header::{
        ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
        LOCATION, REFERRER_POLICY,
    },
};
use s3s::Body;

const FOLDER: &str = "/-/page/";
const HTML: &str = include_str!("files/index.html");
/// The text in `index.html` that is replaced with the nonce.
const NONCE_PLACEHOLDER: &str = "{number}";
const SCRIPT: &str = "text/javascript; charset=utf-8";
/// The name, content type and contents of each file below `FOLDER`.
const FILES: &[(&str, &str, &str)] = &[
    ("page.css", "text/css; charset=utf-8", include_str!("files/page.css")),
    ("icon.svg", "image/svg+xml", include_str!("files/icon.svg")),
    ("album-dialog.js", SCRIPT, include_str!("files/album-dialog.js")),
    ("albums.js", SCRIPT, include_str!("files/albums.js")),
    ("api.js", SCRIPT, include_str!("files/api.js")),
    ("boards.js", SCRIPT, include_str!("files/boards.js")),
    ("buckets.js", SCRIPT, include_str!("files/buckets.js")),
    ("camera.js", SCRIPT, include_str!("files/camera.js")),
    ("certificate.js", SCRIPT, include_str!("files/certificate.js")),
    ("changes.js", SCRIPT, include_str!("files/changes.js")),
    ("cluster-view.css", "text/css; charset=utf-8", include_str!("files/cluster-view.css")),
    ("cluster-view.js", SCRIPT, include_str!("files/cluster-view.js")),
    ("controls.js", SCRIPT, include_str!("files/controls.js")),
    ("day.js", SCRIPT, include_str!("files/day.js")),
    ("dialogs.js", SCRIPT, include_str!("files/dialogs.js")),
    ("dom.js", SCRIPT, include_str!("files/dom.js")),
    ("folder.js", SCRIPT, include_str!("files/folder.js")),
    ("frames.js", SCRIPT, include_str!("files/frames.js")),
    ("gestures.js", SCRIPT, include_str!("files/gestures.js")),
    ("hours.js", SCRIPT, include_str!("files/hours.js")),
    ("items.js", SCRIPT, include_str!("files/items.js")),
    ("list.js", SCRIPT, include_str!("files/list.js")),
    ("login.js", SCRIPT, include_str!("files/login.js")),
    ("main.js", SCRIPT, include_str!("files/main.js")),
    ("outcome.js", SCRIPT, include_str!("files/outcome.js")),
    ("picture.js", SCRIPT, include_str!("files/picture.js")),
    ("place.js", SCRIPT, include_str!("files/place.js")),
    ("player.js", SCRIPT, include_str!("files/player.js")),
    ("reel.js", SCRIPT, include_str!("files/reel.js")),
    ("reports.js", SCRIPT, include_str!("files/reports.js")),
    ("restore.js", SCRIPT, include_str!("files/restore.js")),
    ("select.js", SCRIPT, include_str!("files/select.js")),
    ("session.js", SCRIPT, include_str!("files/session.js")),
    ("share.js", SCRIPT, include_str!("files/share.js")),
    ("start.js", SCRIPT, include_str!("files/start.js")),
    ("status-line.js", SCRIPT, include_str!("files/status-line.js")),
    ("steps.js", SCRIPT, include_str!("files/steps.js")),
    ("text.js", SCRIPT, include_str!("files/text.js")),
    ("times.js", SCRIPT, include_str!("files/times.js")),
    ("trash.js", SCRIPT, include_str!("files/trash.js")),
    ("upload-queue.js", SCRIPT, include_str!("files/upload-queue.js")),
    ("upload.js", SCRIPT, include_str!("files/upload.js")),
    ("viewer-actions.js", SCRIPT, include_str!("files/viewer-actions.js")),
    ("viewer.css", "text/css; charset=utf-8", include_str!("files/viewer.css")),
    ("viewer.js", SCRIPT, include_str!("files/viewer.js")),
];

/// Serves a static file, gives a browser the page for `/`, or redirects a browser from a folder's URL to the
/// page. Returns `None` for all other requests.
pub fn respond<B>(request: &Request<B>) -> Option<Response<Body>> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return None;
    }

    let path = request.uri().path();
    let headers = request.headers();
    if let Some(name) = path.strip_prefix(FOLDER) {
        return Some(static_file(name, headers));
    }

    if !wants_page(headers) {
        return None;
    }
    if path == "/" {
        return Some(page());
    }

    let folder = folder(path)?;
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SEE_OTHER;
    let url = HeaderValue::try_from(format!("/?folder={}", encoded(&folder)));
    response.headers_mut().insert(LOCATION, url.expect("an encoded path is ASCII"));
    Some(response)
}

/// Whether the client asks for HTML, as a browser does when it opens a URL. Other programs accept any type.
pub fn wants_page(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|accepted| accepted.contains("text/html"))
}

/// Returns the folder or bucket that a URL path names, with a trailing slash; `None` for a file or a call.
fn folder(path: &str) -> Option<String> {
    let path = decoded(path.strip_prefix('/')?)?;
    if path.starts_with("-/") {
        return None;
    }
    if path.ends_with('/') { Some(path) } else { (!path.contains('/')).then(|| path + "/") }
}

/// Serves `index.html` with a new nonce, and the content security policy that demands it.
fn page() -> Response<Body> {
    let nonce = match getrandom::u64() {
        Ok(nonce) => format!("{nonce:016x}"),
        // Without a nonce, no script could run.
        Err(_) => {
            return Response::new(Body::from(
                "this board has no random numbers yet; reload the page".to_owned(),
            ));
        }
    };

    let mut response = Response::new(Body::from(HTML.replace(NONCE_PLACEHOLDER, &nonce)));
    let policy = format!(
        "default-src 'none'; script-src 'nonce-{nonce}'; style-src 'nonce-{nonce}'; img-src 'self'; \
         media-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'"
    );

    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/html; charset=utf-8"));
    headers.insert(CONTENT_SECURITY_POLICY, HeaderValue::try_from(policy).expect("it is ASCII"));
    headers.insert(REFERRER_POLICY, HeaderValue::from_static("same-origin"));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Serves one of `FILES`, or responds with 304 if the browser has the current version.
fn static_file(name: &str, headers: &HeaderMap) -> Response<Body> {
    let Some((_, content_type, text)) = FILES.iter().find(|(known, ..)| *known == name) else {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::NOT_FOUND;
        return response;
    };

    let etag = format!("\"{}\"", &blake3::hash(text.as_bytes()).to_hex()[..16]);
    let is_cached = headers.get(IF_NONE_MATCH).is_some_and(|known| *known == *etag);
    let mut response = Response::new(if is_cached { Body::empty() } else { Body::from((*text).to_owned()) });
    if is_cached {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    }

    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(ETAG, HeaderValue::try_from(etag).expect("it is ASCII"));
    // After an upgrade of the node, the browser must not mix old and new files.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    const BROWSER: &str = "text/html,application/xhtml+xml,*/*;q=0.8";

    fn get(method: Method, path: &str, accept: &str) -> Option<Response<Body>> {
        let request = Request::builder().method(method).uri(path).header(ACCEPT, accept);
        respond(&request.body(()).unwrap())
    }

    fn text(response: Response<Body>) -> String {
        String::from_utf8(response.into_body().bytes().unwrap().to_vec()).unwrap()
    }

    #[test]
    fn browsers_get_the_page_and_programs_what_they_got_before() {
        assert!(text(get(Method::GET, "/?folder=cams/", BROWSER).unwrap()).starts_with("<!doctype html>"));
        assert!(get(Method::GET, "/", "*/*").is_none());
        assert!(get(Method::POST, "/", BROWSER).is_none());
        assert!(get(Method::GET, "/cams/front/1.jpg", BROWSER).is_none());
        assert!(get(Method::GET, "/-/thumbnail?key=a", BROWSER).is_none());
    }

    #[test]
    fn folder_url_redirects_to_the_page() {
        let leads_to = |path| {
            let response = get(Method::GET, path, BROWSER)?;
            Some(response.headers()[LOCATION].to_str().unwrap().to_owned())
        };
        assert_eq!(leads_to("/cams").as_deref(), Some("/?folder=cams/"));
        assert_eq!(leads_to("/cams/a%20%26%22b/").as_deref(), Some("/?folder=cams/a%20%26%22b/"));
        assert_eq!(leads_to("/-/"), None);
    }

    #[test]
    fn only_scripts_with_the_number_of_this_answer_run() {
        let first = page();
        let second = page();
        let policy = |response: &Response<Body>| {
            response.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap().to_owned()
        };
        assert_ne!(policy(&first), policy(&second));

        let policy = policy(&first);
        assert!(!policy.contains("unsafe") && policy.starts_with("default-src 'none'"));
        let (_, number) = policy.split_once("script-src 'nonce-").unwrap();
        let (number, _) = number.split_once('\'').unwrap();

        let page = text(first);
        let tags = page.matches("<script").count() + page.matches("<link rel=\"stylesheet\"").count();
        assert_eq!(page.matches(&format!("nonce=\"{number}\"")).count(), tags);
        assert!(
            !page.contains(NONCE_PLACEHOLDER) && !page.contains(" style=") && !page.contains(" onclick=")
        );
    }

    #[test]
    fn the_files_are_small_and_ask_nobody_else() {
        let files = FILES.iter().map(|(_, _, text)| *text).chain([HTML]);
        assert!(files.clone().map(str::len).sum::<usize>() < 275_000);
        for text in files {
            assert!(!text.contains("innerHTML") && !text.contains("eval("));
            for (at, _) in text.match_indices("://") {
                let before = &text[..at];
                assert!(before.ends_with("http") || before.ends_with("https") || before.ends_with('}'));
                let host = &text[at + 3..];
                let is_ours = ["${", "www.w3.org/", "pi1.local"].iter().any(|known| host.starts_with(known));
                assert!(is_ours, "{}", &host[..host.len().min(40)]);
            }
        }
    }

    #[test]
    fn every_file_that_the_page_names_is_there_and_is_not_sent_twice() {
        for text in FILES.iter().map(|(_, _, text)| *text).chain([HTML]) {
            let named =
                text.split(['"', '\'']).filter(|part| part.ends_with(".js") || part.ends_with(".css"));
            for part in named {
                let name = part.rsplit_once('/').map_or(part, |(_, name)| name);
                assert!(FILES.iter().any(|(known, ..)| *known == name), "{part}");
            }
        }

        let first = get(Method::GET, "/-/page/main.js", "*/*").unwrap();
        let etag = first.headers()[ETAG].clone();
        let again = Request::builder().uri("/-/page/main.js").header(IF_NONE_MATCH, etag).body(()).unwrap();
        assert_eq!(respond(&again).unwrap().status(), StatusCode::NOT_MODIFIED);
        assert_eq!(get(Method::GET, "/-/page/other.js", "*/*").unwrap().status(), StatusCode::NOT_FOUND);
    }

    #[test]
    fn scripts_have_no_import_cycles() {
        let mut left = FILES.to_vec();
        let imports = |text: &str, name: &str| text.contains(&format!("'./{name}';"));
        while let Some(leaf) =
            left.iter().position(|(_, _, text)| !left.iter().any(|(name, ..)| imports(text, name)))
        {
            left.remove(leaf);
        }
        assert_eq!(Vec::from_iter(left.iter().map(|(name, ..)| *name)), [""; 0]);
    }
}
