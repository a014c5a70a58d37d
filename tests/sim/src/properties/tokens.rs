//! A token for one use admits only one caller, however many try to use it at the same time. The expected
//! effect of trust changes is computed with a plain table, implemented independently of the state machine.
//!
//! The outcomes of a rotation of authorities come from the reference state; other tests cover its rules.

use std::collections::{BTreeMap, BTreeSet};

use super::{Property, Verdict};
use replica::{
    TokenId, TrustChange, TrustOutcome,
    state::{Outcome, TOKENS_MAX},
};

#[derive(Clone, Debug, Default)]
pub struct Tokens {
    /// The cluster time; `None` until the cluster has an authority.
    time: Option<u64>,
    /// The expiry time and remaining uses of each token.
    table: BTreeMap<TokenId, (u64, u32)>,
    newest: Option<TokenId>,
    /// Tokens with which a caller was admitted, as reported to that caller.
    redeemed: BTreeSet<TokenId>,
}

impl Tokens {
    /// Whether the cluster has a certificate authority.
    pub fn is_founded(&self) -> bool {
        self.time.is_some()
    }

    /// The cluster time; 0 until the cluster has an authority.
    pub fn time(&self) -> u64 {
        self.time.unwrap_or(0)
    }

    /// The token that was added last, which callers compete for.
    pub fn newest(&self) -> Option<TokenId> {
        self.newest
    }

    /// Checks the reply to a caller that uses a token. All tokens are for one use, and their ids are
    /// never used again.
    pub fn check_reply(&mut self, id: TokenId, outcome: Outcome) -> Verdict {
        let is_second_use = outcome == Outcome::Trust(TrustOutcome::Changed) && !self.redeemed.insert(id);
        Property::ExactlyOnce
            .holds(!is_second_use, || format!("two callers were let in by token {id:x?}, which is for one"))
    }

    /// Applies a committed change to the model, and returns the expected outcome. `reference` is the
    /// reference state's outcome, which decides for the changes that are not modelled here.
    pub(super) fn change(&mut self, change: &TrustChange, reference: TrustOutcome) -> TrustOutcome {
        match change {
            TrustChange::Found { at, .. } if self.time.is_none() => {
                self.time = Some(*at);
                TrustOutcome::Changed
            }
            TrustChange::Time { at } if self.time.is_some_and(|time| time < *at) => {
                self.time = Some(*at);
                TrustOutcome::Changed
            }
            TrustChange::Found { .. } | TrustChange::Time { .. } => TrustOutcome::Unchanged,
            TrustChange::AddToken(token) => {
                let Some(time) = self.time else { return TrustOutcome::Unchanged };
                if self.table.contains_key(&token.id) {
                    return TrustOutcome::Unchanged;
                }

                // Only a full table drops its expired and used-up tokens.
                if self.table.len() == TOKENS_MAX {
                    self.table.retain(|_, (end, left)| *end > time && *left > 0);
                }
                if self.table.len() == TOKENS_MAX {
                    return TrustOutcome::TooMany;
                }

                self.table.insert(
                    token.id,
                    (token.expires.unwrap_or(u64::MAX), token.uses_left.unwrap_or(u32::MAX)),
                );
                self.newest = Some(token.id);
                TrustOutcome::Changed
            }
            TrustChange::RevokeToken { id } => match self.table.remove(id) {
                Some(_) => TrustOutcome::Changed,
                None => TrustOutcome::TokenUnknown,
            },
            TrustChange::UseToken { id, at } => match self.table.get_mut(id) {
                None => TrustOutcome::TokenUnknown,
                Some((end, _)) if *end <= self.time.unwrap_or(0).max(*at) => TrustOutcome::TokenExpired,
                Some((_, 0)) => TrustOutcome::TokenUsedUp,
                Some((_, left)) => {
                    *left -= 1;
                    TrustOutcome::Changed
                }
            },
            TrustChange::ShowNewest if reference == TrustOutcome::Changed => {
                self.table.clear();
                reference
            }
            TrustChange::ShowNewest
            | TrustChange::AddAuthority(_)
            | TrustChange::DropAuthority { .. }
            | TrustChange::WantVoters(_) => reference,
        }
    }
}
