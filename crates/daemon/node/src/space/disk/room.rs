//! Decides how much space an upload may take beside the others. Pure.
//!
//! The *room* is the space for uploads as if none were running, and no multipart upload were open. An upload is
//! *sized* if its whole size is known before its first byte, and is then limited only by the room. Any other may be
//! refused at its last byte, when it has already displaced pictures. So those have a *budget* too: together they may
//! evict a tenth of the pictures, or the working space if that is more. Uploads into the evicting buckets have a
//! budget of their own.
//!
//! The tenth is taken from what the pictures would hold without those uploads, not from what is left of them. So the
//! space that a failed upload has freed gives the next attempt nothing more.

use proto::v1::{ClaimSpaceResponse, ClaimVerdict, SpaceClaim};

use super::{
    SignedBytes,
    planted::{Bug, is_planted},
};

/// Uploads of unknown size may together evict 1/n of the pictures.
const BUDGET_DIVISOR: u64 = 10;

/// The result of a measurement. Its sizes lack the parts of open multipart uploads, which are on the disks.
#[derive(Clone, Debug, Default)]
pub struct Room {
    /// The bytes by which keys outside the evicting buckets may grow.
    pub allowance_bytes: SignedBytes,
    /// `None` if no bucket evicts.
    pub pictures: Option<Pictures>,
    pub multiparts: Vec<OpenMultipart>,
}

/// The space of the evicting buckets.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pictures {
    /// The most that they hold while eviction keeps its margin.
    pub capacity_bytes: SignedBytes,
    /// The space that can be filled without evicting any of them.
    pub free_bytes: SignedBytes,
    /// The most that they have held.
    pub peak_bytes: u64,
    /// The size at which eviction stops.
    pub protected_bytes: u64,
    pub working_bytes: u64,
}

/// A multipart upload that has neither been completed nor aborted.
#[derive(Clone, Copy, Debug)]
pub struct OpenMultipart {
    pub id: u64,
    /// The size of its stored parts, as far as they count against a budget.
    pub bytes: u64,
    /// Whether its bucket evicts.
    pub evicts: bool,
    /// Whether it has had no request for so long that it gives up its share.
    pub is_idle: bool,
}

pub struct Decision {
    pub response: ClaimSpaceResponse,
    /// The idle multipart upload that has to be aborted first.
    pub to_abort: Option<u64>,
}

/// The bytes that uploads take of the room, by what they count against.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    /// The bytes that count against no budget.
    sized_bytes: u64,
    /// The bytes that count against the asking upload's own budget.
    same_budget_bytes: u64,
    other_budget_bytes: u64,
}

/// The most that an upload may take.
struct Limits {
    by_space: SignedBytes,
    by_budget: SignedBytes,
}

impl Room {
    /// Grants `claim` at least the bytes that it needs and at most `wanted_bytes`, or says why not. `others` are the
    /// claims of all other uploads, and `unmeasured_bytes` were written since the measurement.
    pub fn decide(
        &self,
        claim: &SpaceClaim,
        wanted_bytes: u64,
        others: &[SpaceClaim],
        unmeasured_bytes: u64,
    ) -> Decision {
        let base = Usage { sized_bytes: unmeasured_bytes, ..Usage::default() };
        let fits = |usage: Usage| self.limits(claim, usage).least_bytes() >= claim.needed_bytes;
        let refusal = |verdict: ClaimVerdict, to_abort| Decision {
            response: ClaimSpaceResponse { verdict: verdict.into(), granted_bytes: 0 },
            to_abort,
        };

        let usage = self.add_usage(base, claim, others);
        if fits(usage) {
            let granted_bytes = self.limits(claim, usage).least_bytes().min(wanted_bytes);
            return Decision { response: ClaimSpaceResponse::granted(granted_bytes), to_abort: None };
        }

        // An idle upload is aborted only if that helps.
        let is_rival = |upload: &&OpenMultipart| {
            upload.is_idle && upload.evicts == claim.evicts && upload.id != claim.target && !claim.is_sized
        };
        let idle = self.multiparts.iter().filter(is_rival);
        let idle_bytes: u64 = idle.clone().map(|upload| upload.bytes).sum();
        if fits(Usage { same_budget_bytes: usage.same_budget_bytes - idle_bytes, ..usage }) {
            let largest = idle.max_by_key(|upload| upload.bytes);
            return refusal(ClaimVerdict::Wait, largest.map(|upload| upload.id));
        }

        let final_limits = self.limits(claim, self.add_usage_after_success(base, claim, others));
        let verdict = if final_limits.least_bytes() < claim.needed_bytes {
            let is_over_budget = final_limits.by_space >= claim.needed_bytes;
            match (is_over_budget, self.pictures) {
                (true, _) => ClaimVerdict::OverBudget,
                (false, Some(_)) if !claim.evicts => ClaimVerdict::Reserved,
                (false, _) => ClaimVerdict::TooLarge,
            }
        } else if self.is_furthest(claim, others) {
            ClaimVerdict::Wait
        } else {
            ClaimVerdict::InUse
        };
        refusal(verdict, None)
    }

    /// Returns how many bytes an upload of any kind would be granted beside these claims.
    pub fn grantable_bytes(&self, claims: &[SpaceClaim]) -> u64 {
        let least_bytes = |evicts| {
            let claim = SpaceClaim { evicts, ..SpaceClaim::default() };
            self.limits(&claim, self.add_usage(Usage::default(), &claim, claims)).least_bytes()
        };
        least_bytes(false).min(least_bytes(true))
    }

    /// Adds what the `others` and the open multipart uploads take now, as `claim` sees it.
    fn add_usage(&self, mut usage: Usage, claim: &SpaceClaim, others: &[SpaceClaim]) -> Usage {
        let claims = others.iter().map(|other| (other.granted_bytes, other.is_sized, other.evicts));
        let parts = self.multiparts.iter().map(|upload| (upload.bytes, false, upload.evicts));
        for (bytes, is_sized, evicts) in claims.chain(parts) {
            let sum = match (is_sized, evicts == claim.evicts) {
                (true, _) => &mut usage.sized_bytes,
                (false, true) => &mut usage.same_budget_bytes,
                (false, false) => &mut usage.other_budget_bytes,
            };
            *sum = sum.saturating_add(bytes);
        }
        usage
    }

    /// Adds what stays taken if all other uploads succeed. They then leave the budgets. A file in an evicting bucket
    /// can be evicted, and one for the same key is replaced.
    fn add_usage_after_success(&self, mut usage: Usage, claim: &SpaceClaim, others: &[SpaceClaim]) -> Usage {
        for other in others.iter().filter(|other| !other.evicts && other.target != claim.target) {
            usage.sized_bytes = usage.sized_bytes.saturating_add(other.needed_bytes.min(other.granted_bytes));
        }
        for upload in &self.multiparts {
            if upload.id == claim.target {
                usage.same_budget_bytes += upload.bytes;
            } else if !upload.evicts {
                usage.sized_bytes = usage.sized_bytes.saturating_add(upload.bytes);
            }
        }
        usage
    }

    /// Whether the upload of `claim` has begun, and holds the most of its budget. It then waits for the others to end
    /// or to fail, because if all gave up at the limit, none would be stored.
    fn is_furthest(&self, claim: &SpaceClaim, others: &[SpaceClaim]) -> bool {
        let rivals = others.iter().filter(|other| !other.is_sized && other.evicts == claim.evicts);
        let parts_bytes =
            |target| self.multiparts.iter().find(|upload| upload.id == target).map(|upload| upload.bytes);
        // The parts of one multipart upload count together, but two uploads of one key do not.
        let held_bytes = |one: &SpaceClaim| parts_bytes(one.target).unwrap_or(one.granted_bytes);

        let rank = |one: &SpaceClaim| (held_bytes(one), one.target);
        let has_begun = held_bytes(claim) > 0 || rivals.clone().any(|other| other.target == claim.target);
        !claim.is_sized && has_begun && rivals.into_iter().all(|other| rank(other) <= rank(claim))
    }

    fn limits(&self, claim: &SpaceClaim, usage: Usage) -> Limits {
        let parts_bytes: u64 = self.multiparts.iter().map(|upload| upload.bytes).sum();
        let after_sized = |bytes: SignedBytes| bytes + parts_bytes - usage.sized_bytes;

        let mut by_space =
            after_sized(self.allowance_bytes) - usage.same_budget_bytes - usage.other_budget_bytes;
        let mut by_budget = SignedBytes::MAX;
        let Some(pictures) = self.pictures else { return Limits { by_space, by_budget } };
        if claim.evicts {
            by_space = by_space + pictures.working_bytes;
        }

        let capacity_bytes = after_sized(pictures.capacity_bytes);
        let usual_bytes = capacity_bytes.or_zero().min(pictures.peak_bytes);
        let budget_bytes = (usual_bytes / BUDGET_DIVISOR).max(pictures.working_bytes);
        let kept_bytes = usual_bytes.saturating_sub(budget_bytes);

        // Most trash is purged only after the pictures, so it helps only if their limit keeps those within the budget.
        if !claim.is_sized && kept_bytes > pictures.protected_bytes && !is_planted(Bug::NoBudget) {
            let others_excess_bytes = usage.other_budget_bytes.saturating_sub(budget_bytes);
            let with_eviction = capacity_bytes - kept_bytes - others_excess_bytes;
            // This is more if the pictures are far below their peak, as after an album was deleted.
            let without_eviction = after_sized(pictures.free_bytes) - usage.other_budget_bytes;
            by_budget = with_eviction.max(without_eviction) - usage.same_budget_bytes;
        }
        Limits { by_space, by_budget }
    }
}

impl Limits {
    fn least_bytes(&self) -> u64 {
        self.by_space.min(self.by_budget).or_zero()
    }
}
