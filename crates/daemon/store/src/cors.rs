//! The CORS rules of buckets. Every stored rule is valid, and its text can be sent in a header.

use node::{engine::requests::blocking, error::rejected};
use proto::v1::Reason;
use replica::state::{self, BucketChange, CORS_MAX_BYTES, CorsRule, cors_fits};

use crate::{access_keys::Keyring, error::Result, handle::Handle};

const METHODS: [&str; 5] = ["GET", "HEAD", "PUT", "POST", "DELETE"];

/// The reason why a set of CORS rules is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCors {
    #[error("a CORS rule needs an origin and a method")]
    Incomplete,
    #[error("unknown method in a CORS rule: it must be GET, HEAD, PUT, POST or DELETE, one per element")]
    Method,
    #[error(
        "invalid origin or header in a CORS rule: it must be ASCII without spaces or commas, and \
         have at most one *"
    )]
    Pattern,
    #[error("the bucket's CORS rules are too long: they must have at most {CORS_MAX_BYTES} bytes of text")]
    TooLarge,
}

/// Checks that every rule is well-formed, and that the rules together are within the size limit.
pub fn check_cors(rules: &[CorsRule]) -> Result<(), InvalidCors> {
    let is_pattern = |text: &String| {
        let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic() && byte != b',');
        is_plain && !text.is_empty() && text.matches('*').count() <= 1
    };

    for rule in rules {
        if rule.origins.is_empty() || rule.methods.is_empty() {
            return Err(InvalidCors::Incomplete);
        }
        if !rule.methods.iter().all(|method| METHODS.contains(&method.as_str())) {
            return Err(InvalidCors::Method);
        }
        if !rule.origins.iter().chain(&rule.headers).chain(&rule.expose_headers).all(is_pattern) {
            return Err(InvalidCors::Pattern);
        }
    }

    if cors_fits(rules) { Ok(()) } else { Err(InvalidCors::TooLarge) }
}

impl Handle {
    pub async fn cors(&self, bucket: &str) -> Result<Vec<CorsRule>> {
        let bucket = bucket.to_owned();
        self.view(move |view| Ok(state::cors(view.state, &view.bucket(&bucket)?.name)?)).await
    }

    /// Replaces all rules of the bucket. Returns false if it has these already.
    pub async fn set_cors(&self, bucket: &str, rules: Vec<CorsRule>) -> Result<bool> {
        self.check_bucket_owner(bucket)?;
        check_cors(&rules).map_err(|invalid| rejected(Reason::Malformed, invalid.to_string()))?;

        if self.cors(bucket).await? == rules {
            return Ok(false);
        }
        self.change_bucket(BucketChange::SetCors { name: bucket.to_owned(), rules }).await
    }
}

impl Keyring {
    /// Returns a bucket's rules for a preflight request, which has no credentials. The list is empty if there
    /// is no such bucket.
    pub async fn cors(&self, bucket: &str) -> Result<Vec<CorsRule>> {
        let state = self.store.node.state();
        let bucket = bucket.to_owned();
        Ok(blocking(move || state::cors(&*state, &bucket)).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(origin: &str, method: &str) -> Result<(), InvalidCors> {
        check_cors(&[CorsRule {
            origins: vec![origin.into()],
            methods: vec![method.into()],
            ..CorsRule::default()
        }])
    }

    #[test]
    fn invalid_rules_are_rejected() {
        assert_eq!(check("https://*.home.arpa:3000", "PUT"), Ok(()));
        assert_eq!(check_cors(&[CorsRule::default()]), Err(InvalidCors::Incomplete));
        for method in ["put", "OPTIONS", "GET, PUT", "*"] {
            assert_eq!(check("*", method), Err(InvalidCors::Method), "{method}");
        }
        for origin in ["", "*://*", "http://a,http://b", "http://a\r\nset-cookie:a"] {
            assert_eq!(check(origin, "GET"), Err(InvalidCors::Pattern), "{origin}");
        }
        assert_eq!(check(&"a".repeat(CORS_MAX_BYTES), "GET"), Err(InvalidCors::TooLarge));
    }
}
