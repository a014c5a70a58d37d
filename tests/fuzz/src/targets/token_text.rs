//! Fuzzes the parser of a token, as a user has pasted it.

use trust::{TOKEN_BYTES, Token};

const PREFIX: &str = "rkv1.";

/// Checks that every token has only one valid spelling, and that neither an error message nor debug output
/// contains it.
pub fn token_text(bytes: &[u8]) {
    let Ok(text) = str::from_utf8(bytes) else { return };
    check_parse(text);
    check_parse(&format!("{PREFIX}{text}"));
}

fn check_parse(text: &str) {
    match text.parse::<Token>() {
        Ok(token) => {
            assert_eq!(token.to_string(), text, "a second spelling");
            assert_eq!(text.len(), TOKEN_BYTES, "of another length");
            let secret = text.rsplit('.').next().expect("a token has parts");
            assert!(!format!("{token:?}").contains(secret), "it is shown");
            let again: Token = token.to_string().parse().expect("just written");
            assert_eq!(again.secret_hash(), token.secret_hash(), "a token is another one after a round");
        }
        // Short texts, and those that look like ordinary words, may occur in any message.
        Err(error) => {
            let is_leaked =
                text.len() >= TOKEN_BYTES / 2 && !text.contains(' ') && error.to_string().contains(text);
            assert!(!is_leaked, "a refusal repeats what may be a secret");
        }
    }
}
