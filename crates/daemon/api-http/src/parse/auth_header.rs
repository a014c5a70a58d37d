//! Reads the credentials and the origin that a request claims. Nothing is verified here.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{
    HeaderMap, Uri,
    header::{AUTHORIZATION, HOST, ORIGIN},
};

use crate::parse::signature::is_in_url;

const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// The unverified credentials of a request.
#[derive(Clone, PartialEq, Eq)]
pub enum ClaimedAuth {
    /// A signature, in a header or in the URL. The S3 calls check it.
    Signed,
    /// The id of an access key as user name, and its secret as password.
    Password {
        id: String,
        secret: String,
    },
    Nobody,
}

impl ClaimedAuth {
    /// Reads the credentials. A signature in the URL takes precedence, because browsers also send a
    /// remembered password with a signed URL.
    pub fn of(uri: &Uri, headers: &HeaderMap) -> ClaimedAuth {
        if is_in_url(uri) {
            return ClaimedAuth::Signed;
        }

        let Some((scheme, rest)) =
            header_text(headers, AUTHORIZATION.as_str()).and_then(|text| text.split_once(' '))
        else {
            return ClaimedAuth::Nobody;
        };

        match scheme.to_ascii_lowercase().as_str() {
            "aws" => ClaimedAuth::Signed,
            version if version.starts_with("aws4-") => ClaimedAuth::Signed,
            "basic" => parse_basic(rest.trim()).unwrap_or(ClaimedAuth::Nobody),
            _ => ClaimedAuth::Nobody,
        }
    }
}

/// Decodes the credentials of Basic authentication: `id:secret` in Base64.
fn parse_basic(encoded: &str) -> Option<ClaimedAuth> {
    let decoded = String::from_utf8(STANDARD.decode(encoded).ok()?).ok()?;
    let (id, secret) = decoded.split_once(':')?;
    Some(ClaimedAuth::Password { id: id.to_owned(), secret: secret.to_owned() })
}

/// Whether a browser sends the request for a page of another origin; false if no origin is named.
///
/// Browsers add a remembered password automatically, so without this check any page could make changes in its
/// visitor's name.
pub fn is_from_foreign_page(headers: &HeaderMap) -> bool {
    if let Some(site) = header_text(headers, SEC_FETCH_SITE) {
        return !matches!(site, "same-origin" | "none");
    }

    // Browsers omit `Sec-Fetch-Site` over plain http, so compare `Origin` with `Host`.
    let Some(origin) = header_text(headers, ORIGIN.as_str()) else { return headers.contains_key(ORIGIN) };
    let page = origin.split_once("://").map(|(_, host)| host);
    !page.is_some_and(|page| {
        header_text(headers, HOST.as_str()).is_some_and(|host| host.eq_ignore_ascii_case(page))
    })
}

fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use http::header::HeaderName;

    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    fn claim(uri: &str, authorization: &str) -> ClaimedAuth {
        ClaimedAuth::of(&uri.parse().unwrap(), &headers(&[("authorization", authorization)]))
    }

    #[test]
    fn a_password_may_have_colons_and_the_scheme_any_case() {
        let expected = ClaimedAuth::Password { id: "id".into(), secret: "a:b".into() };
        for scheme in ["Basic", "basic", "BASIC"] {
            assert!(claim("/", &format!("{scheme} {}", STANDARD.encode("id:a:b"))) == expected);
        }
        for wrong in ["Basic", "Basic !", "Basic aWQ=", "Bearer aWQ6YQ==", "Digest username=\"id\"", ""] {
            assert!(claim("/", wrong) == ClaimedAuth::Nobody, "{wrong}");
        }
    }

    #[test]
    fn signature_in_header_or_url() {
        assert!(
            claim("/", "AWS4-HMAC-SHA256 Credential=id/20261220/us-east-1/s3/aws4_request")
                == ClaimedAuth::Signed
        );
        assert!(claim("/", "AWS id:signature") == ClaimedAuth::Signed);

        let password = format!("Basic {}", STANDARD.encode("id:secret"));
        assert!(claim("/cams/1.jpg?X-Amz-Date=1&X-Amz-Signature=00", &password) == ClaimedAuth::Signed);
        assert!(
            claim("/cams/1.jpg?AWSAccessKeyId=id&Signature=00&Expires=1", &password) == ClaimedAuth::Signed
        );
        assert!(claim("/cams/1.jpg?Signatures=00", &password) != ClaimedAuth::Signed);
    }

    #[test]
    fn only_pages_of_this_node_may_change_something() {
        for (sent, is_foreign) in [
            (&[][..], false),
            (&[("sec-fetch-site", "same-origin"), ("origin", "https://pi1.local:50080")], false),
            (&[("sec-fetch-site", "none")], false),
            (&[("sec-fetch-site", "cross-site")], true),
            (&[("sec-fetch-site", "same-site")], true),
            (&[("origin", "http://pi1.local:50080")], false),
            (&[("origin", "http://PI1.local:50080")], false),
            (&[("origin", "http://pi1.local")], true),
            (&[("origin", "https://evil.example")], true),
            (&[("origin", "null")], true),
        ] {
            let mut headers = headers(sent);
            headers.insert(HOST, "pi1.local:50080".parse().unwrap());
            assert_eq!(is_from_foreign_page(&headers), is_foreign, "{sent:?}");
        }
    }
}
