//! Requests for which a use of a token has already been counted.
//!
//! A response can be lost, for example when this node replaces its credentials and closes the connection. An
//! applicant that then repeats the same request, with the same key, is not counted again; otherwise a token for
//! one board would be used up with no board admitted. The request is of no use to others, because only its sender
//! has the key. A new leader does not know these requests, and then a new token is needed.

use std::collections::VecDeque;

use replica::state::TokenId;

/// When this many are kept, the oldest is forgotten.
const REQUESTS_MAX: usize = 64;

/// The most recently counted requests, oldest first: the token's id, and the hash of the signing request.
#[derive(Debug, Default)]
pub struct CountedTokenUses(VecDeque<(TokenId, blake3::Hash)>);

impl CountedTokenUses {
    pub fn contains(&self, token: &TokenId, csr: &[u8]) -> bool {
        self.0.contains(&(*token, blake3::hash(csr)))
    }

    pub fn insert(&mut self, token: &TokenId, csr: &[u8]) {
        if self.0.len() == REQUESTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((*token, blake3::hash(csr)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_is_paid_for_with_its_own_token_until_many_others_came() {
        let mut token_uses = CountedTokenUses::default();
        token_uses.insert(&[1; 8], b"request");
        assert!(token_uses.contains(&[1; 8], b"request"));
        assert!(!token_uses.contains(&[2; 8], b"request") && !token_uses.contains(&[1; 8], b"another"));

        for other in 0..REQUESTS_MAX {
            token_uses.insert(&[1; 8], &other.to_be_bytes());
        }
        assert!(!token_uses.contains(&[1; 8], b"request"));
    }
}
