//! The ledger of the space that running uploads may take.
//!
//! Each large upload has a *claim* on the board that receives it. The leader *grants* bytes to claims, first come,
//! first served, within the [`Room`] that `retention` has measured. The ledger is not in the log: boards repeat
//! their claims in their reports, from which a new leader learns them. A follower's ledger has only its own disk and
//! its own claims, and decides only if space is ample or no leader does.
//!
//! Invariants:
//! - a running upload counts once: with its grant here, and not in the room, which is measured as if no upload ran;
//! - an upload that has ended counts until the next measurement, which shows its bytes if it was stored;
//! - a grant is never taken back, but it stops counting when its board has been silent for `LAPSE_TIME`.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use proto::v1::{ClaimSpaceRequest, ClaimSpaceResponse, SpaceClaim};
use raft::NodeId;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, timeout},
};

use super::room::Room;

/// The grants of a board lapse when it has been silent for this long. On weak Wi-Fi, its own upload delays its
/// reports, and the peers keep its bytes for half of this time.
pub const LAPSE_TIME: Duration = Duration::from_secs(60);
/// Between two measurements, a follower grants 1/n of the room by itself. So all boards together cannot exceed it.
const AMPLE_DIVISOR: u64 = 16;
/// How long a request waits for a new measurement. That takes a second if a board is off.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(4);

/// The board that has a claim; `None` for this one.
pub type Claimant = Option<NodeId>;

/// The claims that a board had when it was asked for its report.
pub struct ReportedClaims<'a> {
    pub board: Claimant,
    pub asked_at: Instant,
    pub claims: &'a [SpaceClaim],
}

/// Whose claims a measurement has covered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Those of all boards: this node leads.
    Cluster,
    /// Only this board's. Holds what the leader would grant to any upload; 0 if that is unknown.
    Board { leader_room_bytes: u64 },
}

#[derive(Debug, Default)]
pub struct Grants {
    ledger: Arc<Mutex<Ledger>>,
    /// Notified when `retention` should measure the room before its next regular pass.
    pub wants_measurement: Notify,
    /// When the latest measurement began; `None` before the first one.
    measured_at: watch::Sender<Option<Instant>>,
}

#[derive(Debug, Default)]
struct Ledger {
    /// The claims of this board's running uploads, by their ids.
    own: BTreeMap<u64, SpaceClaim>,
    last_id: u64,
    /// The claims that count against the room, by their board and id.
    counted: BTreeMap<(Claimant, u64), CountedClaim>,
    /// `None` before the first measurement.
    room: Option<Room>,
    is_leader: bool,
    /// How much more may be granted before the next measurement without a closer look.
    ample_bytes: u64,
    /// Whether a request has waited for a measurement since `take_interest` was last called.
    has_interest: bool,
    /// An idle multipart upload whose share another upload needs.
    to_abort: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct CountedClaim {
    claim: SpaceClaim,
    /// The last time at which the upload was known to run.
    heard_at: Instant,
}

/// The claim of a running upload on this board. Dropping it ends the claim.
#[derive(Debug)]
pub struct Claim {
    ledger: Arc<Mutex<Ledger>>,
    id: u64,
}

/// How far an upload is. The fields are those of [`SpaceClaim`] and [`ClaimSpaceRequest`].
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    pub arrived_bytes: u64,
    pub needed_bytes: u64,
    pub wanted_bytes: u64,
    pub is_sized: bool,
}

impl Grants {
    /// Opens a claim that has no bytes yet. `target` and `evicts` are those of [`SpaceClaim`].
    pub fn open_claim(&self, target: u64, evicts: bool) -> Claim {
        let mut ledger = self.ledger();
        ledger.last_id += 1;
        let id = ledger.last_id;
        ledger.own.insert(id, SpaceClaim { id, target, evicts, ..SpaceClaim::default() });
        Claim { ledger: self.ledger.clone(), id }
    }

    /// Returns the claims of this board's running uploads, for its report.
    pub fn own_claims(&self) -> Vec<SpaceClaim> {
        self.ledger().own.values().copied().collect()
    }

    /// Returns the claims that count, each with its board.
    pub fn counted_claims(&self) -> Vec<(Claimant, SpaceClaim)> {
        self.ledger().counted.iter().map(|((board, _), counted)| (*board, counted.claim)).collect()
    }

    /// Whether this node leads, and has learned the claims of the other boards.
    pub fn knows_all_claims(&self) -> bool {
        self.ledger().is_leader
    }

    /// On the leader, returns the bytes that are granted to uploads outside the evicting buckets. A follower returns
    /// 0, because the allowance that it has from the leader lacks them already.
    pub fn granted_to_others_bytes(&self) -> u64 {
        self.ledger().leader_grants_to_others().sum()
    }

    /// Whether this leader has granted at least `size` bytes to some upload outside the evicting buckets. A command
    /// does not name its claim, so its blob is taken for that upload's.
    pub fn covers(&self, size: u64) -> bool {
        self.ledger().leader_grants_to_others().any(|granted_bytes| granted_bytes >= size)
    }

    /// Returns how many bytes any upload would be granted now; `None` before the first measurement.
    pub fn grantable_bytes(&self) -> Option<u64> {
        self.ledger().grantable_bytes()
    }

    /// Grants this board's own request if space is so ample that the leader need not be asked.
    pub fn grant_if_ample(&self, request: &ClaimSpaceRequest) -> Option<ClaimSpaceResponse> {
        let mut ledger = self.ledger();
        // The leader asks itself, so that its commands find their grants.
        if ledger.is_leader {
            return None;
        }
        ledger.ample_bytes = ledger.ample_bytes.checked_sub(added_bytes(request))?;
        Some(ClaimSpaceResponse::granted(request.wanted_bytes))
    }

    /// Decides a request of `board`, and counts what it grants. `unmeasured_bytes` were written since the room was
    /// measured. Before the first measurement, everything is granted.
    pub fn decide(
        &self,
        board: Claimant,
        request: &ClaimSpaceRequest,
        unmeasured_bytes: u64,
        now: Instant,
    ) -> ClaimSpaceResponse {
        let ledger = &mut *self.ledger();
        let mut claim = request.claim.unwrap_or_default();
        ledger.counted.remove(&(board, claim.id));

        let mut response = ClaimSpaceResponse::granted(request.wanted_bytes);
        if let Some(room) = &ledger.room {
            // A board that has missed the latest poll may be off. Its uploads keep their grants, but are not expected to
            // be stored, so no refusal is final because of them.
            let polled_at = *self.measured_at.borrow();
            let others = ledger.counted.iter().map(|((board, _), CountedClaim { claim, heard_at })| {
                let is_silent = board.is_some() && Some(*heard_at) < polled_at;
                if is_silent { SpaceClaim { needed_bytes: 0, ..*claim } } else { *claim }
            });
            let others = Vec::from_iter(others);
            let decision = room.decide(&claim, request.wanted_bytes, &others, unmeasured_bytes);
            ledger.to_abort = decision.to_abort.or(ledger.to_abort);
            response = decision.response;
        }

        claim.granted_bytes = claim.granted_bytes.max(response.granted_bytes);
        ledger.counted.insert((board, claim.id), CountedClaim { claim, heard_at: now });

        // Eviction and the collection of garbage may have to keep up with this upload.
        match ledger.ample_bytes.checked_sub(added_bytes(request)) {
            Some(left_bytes) => ledger.ample_bytes = left_bytes,
            None => self.wants_measurement.notify_one(),
        }
        response
    }

    /// Asks for a measurement with the claims of all boards.
    pub fn request_measurement(&self) {
        self.ledger().has_interest = true;
        self.wants_measurement.notify_one();
    }

    /// Asks for a measurement, and waits for it for a limited time.
    pub async fn measure_again(&self) {
        let asked_at = Some(Instant::now());
        self.request_measurement();

        let mut measured_at = self.measured_at.subscribe();
        let _ = timeout(MEASUREMENT_TIMEOUT, measured_at.wait_for(|began_at| *began_at >= asked_at)).await;
    }

    /// Returns whether the next measurement needs the reports of the other boards, and resets the requests for it.
    pub fn take_interest(&self) -> bool {
        let mut ledger = self.ledger();
        std::mem::take(&mut ledger.has_interest) || !ledger.is_leader || !ledger.counted.is_empty()
    }

    /// Takes the idle multipart upload whose share another upload needs, if any.
    pub fn take_upload_to_abort(&self) -> Option<u64> {
        self.ledger().to_abort.take()
    }

    /// Counts the claims in these reports, and no longer those that have ended or lapsed.
    pub fn record_reports<'a>(&self, reports: impl Iterator<Item = ReportedClaims<'a>>, now: Instant) {
        let counted = &mut self.ledger().counted;
        for ReportedClaims { board, asked_at, claims } in reports {
            for claim in claims {
                let known = counted.entry((board, claim.id));
                let known = known.or_insert(CountedClaim { claim: *claim, heard_at: asked_at });
                // The board may not have received its latest grant yet.
                if known.heard_at < asked_at {
                    let granted_bytes = claim.granted_bytes.max(known.claim.granted_bytes);
                    *known =
                        CountedClaim { claim: SpaceClaim { granted_bytes, ..*claim }, heard_at: asked_at };
                }
            }
            counted.retain(|(claimant, _), known| *claimant != board || known.heard_at >= asked_at);
        }
        counted.retain(|_, known| now.saturating_duration_since(known.heard_at) < LAPSE_TIME);
    }

    /// Takes over the room of a measurement that began at `began_at`.
    pub fn record_room(&self, room: Room, scope: Scope, began_at: Instant) {
        let mut ledger = self.ledger();
        ledger.room = Some(room);
        ledger.is_leader = scope == Scope::Cluster;

        let mut room_limit_bytes = u64::MAX;
        if let Scope::Board { leader_room_bytes } = scope {
            ledger.counted.retain(|(board, _), _| board.is_none());
            room_limit_bytes = leader_room_bytes;
        }
        ledger.ample_bytes = ledger.grantable_bytes().unwrap_or(0).min(room_limit_bytes) / AMPLE_DIVISOR;

        self.measured_at.send_replace(Some(began_at));
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap()
    }
}

impl Ledger {
    fn leader_grants_to_others(&self) -> impl Iterator<Item = u64> {
        let claims = self.counted.values().map(|counted| counted.claim);
        claims.filter(|claim| self.is_leader && !claim.evicts).map(|claim| claim.granted_bytes)
    }

    fn grantable_bytes(&self) -> Option<u64> {
        let claims = Vec::from_iter(self.counted.values().map(|counted| counted.claim));
        Some(self.room.as_ref()?.grantable_bytes(&claims))
    }
}

impl Claim {
    /// Records the upload's `progress`, and returns the request for it; `None` if it has the bytes that it needs.
    pub fn request(&self, progress: Progress) -> Option<ClaimSpaceRequest> {
        let Progress { arrived_bytes, needed_bytes, wanted_bytes, is_sized } = progress;
        let mut ledger = self.ledger.lock().unwrap();
        let claim = ledger.own.get_mut(&self.id).expect("only `drop` removes it");
        *claim = SpaceClaim { arrived_bytes, needed_bytes, is_sized, ..*claim };

        let request = ClaimSpaceRequest { claim: Some(*claim), wanted_bytes, ..ClaimSpaceRequest::default() };
        (needed_bytes > claim.granted_bytes).then_some(request)
    }

    /// Records a grant of `bytes` in all, whoever has made it.
    pub fn record_grant(&self, bytes: u64, now: Instant) {
        let mut ledger = self.ledger.lock().unwrap();
        let claim = ledger.own.get_mut(&self.id).expect("only `drop` removes it");
        claim.granted_bytes = bytes;

        let claim = *claim;
        ledger.counted.insert((None, self.id), CountedClaim { claim, heard_at: now });
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.ledger.lock().unwrap().own.remove(&self.id);
    }
}

/// Returns by how much a request would raise its claim's grant.
fn added_bytes(request: &ClaimSpaceRequest) -> u64 {
    request.wanted_bytes.saturating_sub(request.claim.unwrap_or_default().granted_bytes)
}
