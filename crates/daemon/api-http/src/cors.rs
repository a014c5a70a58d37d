//! Applies the CORS rules of a bucket: answers preflight requests, and lets other origins read responses.
//!
//! `Access-Control-Allow-Credentials` is never sent, so browsers show no response to a request with cookies.

use hyper::{
    HeaderMap, Method, Request, Response, StatusCode, Uri,
    header::{
        ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
        ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ACCESS_CONTROL_REQUEST_HEADERS,
        ACCESS_CONTROL_REQUEST_METHOD, HeaderName, HeaderValue, ORIGIN, VARY,
    },
    http::request::Parts,
};
use s3s::{Body, S3Result};
use store::{CorsRule, Keyring};

use crate::{
    errors::{to_s3, with_status},
    parse::percent::decoded,
};

/// The `Vary` header of the response to a preflight request.
const PREFLIGHT_VARIES: &str = "origin, access-control-request-method, access-control-request-headers";

pub fn is_preflight<B>(request: &Request<B>) -> bool {
    request.method() == Method::OPTIONS && request.headers().contains_key(ACCESS_CONTROL_REQUEST_METHOD)
}

/// Answers a preflight request, or fails with 403 if no rule of the bucket allows it.
///
/// A missing bucket gets the same error as one without rules, because anybody may ask.
pub async fn preflight(keyring: &Keyring, request: &Parts) -> S3Result<Response<Body>> {
    let header_text =
        |name| request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let lists = request.headers.get_all(ACCESS_CONTROL_REQUEST_HEADERS).into_iter();
    let names = lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(','));
    let names: Vec<&str> = names.map(str::trim).filter(|name| !name.is_empty()).collect();

    let rules = keyring.cors(&bucket(&request.uri)).await.map_err(to_s3)?;
    let Some(headers) =
        response_headers(&rules, header_text(ORIGIN), header_text(ACCESS_CONTROL_REQUEST_METHOD), &names)
    else {
        let message =
            "no CORS rule of the bucket allows this origin, method and headers; PutBucketCors sets rules";
        return Err(with_status(StatusCode::FORBIDDEN, "AccessForbidden", message));
    };

    let mut response = Response::new(Body::empty());
    *response.headers_mut() = headers;
    response.headers_mut().insert(VARY, HeaderValue::from_static(PREFLIGHT_VARIES));
    Ok(response)
}

/// The parts of a request that decide the CORS headers of its response. Not used for preflight requests.
pub struct CorsRequest {
    uri: Uri,
    method: Method,
    origin: Option<HeaderValue>,
}

impl CorsRequest {
    pub fn of<B>(request: &Request<B>) -> CorsRequest {
        let origin = request.headers().get(ORIGIN).cloned();
        CorsRequest { uri: request.uri().clone(), method: request.method().clone(), origin }
    }

    /// Adds the headers that let the origin read the response, if a rule allows that.
    pub async fn allow(self, keyring: &Keyring, response: &mut HeaderMap) {
        // Needed even without an origin: a script must not get the response that was cached for an image.
        response.append(VARY, HeaderValue::from_static("origin"));

        let Some(origin) = self.origin.as_ref().and_then(|origin| origin.to_str().ok()) else { return };
        let rules = keyring.cors(&bucket(&self.uri)).await.unwrap_or_default();
        response.extend(response_headers(&rules, origin, self.method.as_str(), &[]).unwrap_or_default());
    }
}

/// Returns the bucket's name, which is the first segment of the path.
fn bucket(uri: &Uri) -> String {
    let path = decoded(uri.path()).unwrap_or_default();
    path.split('/').nth(1).unwrap_or_default().to_owned()
}

/// Returns the CORS headers from the first rule that allows the request, or `None` if no rule does.
fn response_headers(rules: &[CorsRule], origin: &str, method: &str, headers: &[&str]) -> Option<HeaderMap> {
    let is_among = |patterns: &[String], text: &str| patterns.iter().any(|pattern| matches(pattern, text));
    let rule = rules.iter().find(|rule| {
        is_among(&rule.origins, origin)
            && rule.methods.iter().any(|known| known == method)
            && headers.iter().all(|name| is_among(&rule.headers, name))
    })?;

    let is_for_all = rule.origins.iter().any(|pattern| pattern == "*");
    let values = [
        (ACCESS_CONTROL_ALLOW_ORIGIN, if is_for_all { "*" } else { origin }.to_owned()),
        (ACCESS_CONTROL_ALLOW_METHODS, rule.methods.join(", ")),
        (ACCESS_CONTROL_ALLOW_HEADERS, headers.join(", ")),
        (ACCESS_CONTROL_EXPOSE_HEADERS, rule.expose_headers.join(", ")),
        (ACCESS_CONTROL_MAX_AGE, rule.max_age_s.map(|seconds| seconds.to_string()).unwrap_or_default()),
    ];
    let header = |(name, value): (HeaderName, String)| Some((name, HeaderValue::try_from(value).ok()?));
    values.into_iter().filter(|(_, value)| !value.is_empty()).map(header).collect()
}

/// Returns whether an origin or a header name matches `pattern`, ignoring case. The first `*` is a wildcard.
fn matches(pattern: &str, text: &str) -> bool {
    let pattern = pattern.to_ascii_lowercase();
    let text = text.to_ascii_lowercase();
    match pattern.split_once('*') {
        Some((start, end)) => {
            !text.is_empty() && text.strip_prefix(start).is_some_and(|rest| rest.ends_with(end))
        }
        None => pattern == text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(origin: &str, method: &str, header: &str) -> CorsRule {
        let [origins, methods, headers] = [origin, method, header].map(|text| vec![text.to_owned()]);
        CorsRule { origins, methods, headers, ..CorsRule::default() }
    }

    #[test]
    fn wildcard_is_anchored_at_both_ends() {
        assert!(matches("https://*.home.arpa", "https://Wiki.home.arpa"));
        for other in ["http://wiki.home.arpa", "https://wiki.home.arpa.example", "https://wiki.home.arpa:1"] {
            assert!(!matches("https://*.home.arpa", other), "{other}");
        }
        assert!(
            !matches("https://wiki", "https://wiki.example") && !matches("ab*bc", "abc") && !matches("*", "")
        );
    }

    #[test]
    fn one_rule_must_allow_origin_method_and_headers() {
        let rules = [rule("http://wiki", "PUT", "x-amz-*"), rule("*", "GET", "range")];
        let origin = |origin, method, headers: &[&str]| {
            response_headers(&rules, origin, method, headers)?.remove(ACCESS_CONTROL_ALLOW_ORIGIN)
        };

        assert_eq!(origin("http://wiki", "PUT", &["X-Amz-Acl"]).unwrap(), "http://wiki");
        assert_eq!(origin("http://other", "GET", &[]).unwrap(), "*");
        assert_eq!(origin("http://other", "PUT", &[]), None);
        assert_eq!(origin("http://wiki", "DELETE", &[]), None);
        assert_eq!(origin("http://wiki", "PUT", &["x-amz-acl", "range"]), None);
    }
}
