//! Decides whether this node announces the shared name, with which addresses, and when. It does no I/O.
//!
//! The *shared name* is the mDNS host name of the whole cluster. A *check* queries the network for that name,
//! to find out who else answers for it.
//!
//! - Nothing is announced in a network before a check has found the name free there. A host outside the
//!   cluster that has the name keeps it.
//! - With a shared address, every member announces that address. Without one, the leader announces its own.
//! - Without a leader, one node stands in while no other answers for the name, so that the web page can say
//!   what is wrong.

use std::{
    net::IpAddr,
    time::{Duration, Instant},
};

/// Interval between two checks for another host with the name.
const CHECK_PERIOD: Duration = Duration::from_secs(60);
/// The interval until a check has succeeded, and for a stand-in without a shared address.
const URGENT_CHECK_PERIOD: Duration = Duration::from_secs(10);
/// A conflict ends after this many checks in a row without it, because Wi-Fi loses multicast.
const CLEAR_CHECKS: u32 = 3;
/// Pauses between announcements, which are repeated because Wi-Fi loses multicast. The last pause repeats.
const ANNOUNCE_PAUSES: [Duration; 3] =
    [Duration::from_secs(5), Duration::from_secs(10), Duration::from_secs(60)];

/// This node's role in announcing the name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Belongs to no cluster, or was removed.
    #[default]
    Outsider,
    /// Any member that is neither the leader nor the stand-in.
    Follower,
    Leader,
    /// Knows no leader, and has the lowest id of the members that it reaches.
    StandIn,
}

/// Who answered for the name in one check.
#[derive(Clone, Copy, Debug, Default)]
pub struct CheckResult {
    /// Whether another node of this cluster answered.
    pub other_member: bool,
    /// The address of a host outside the cluster that answered.
    pub other_host: Option<IpAddr>,
}

/// The state of this node's claim to the shared name. The caller runs the checks and announcements.
#[derive(Debug, Default)]
pub struct Claim {
    shared_address: Option<IpAddr>,
    role: Role,
    /// This board's addresses that may be announced.
    own: Vec<IpAddr>,
    /// When the last check started; `None` makes the next one due at once.
    check_started: Option<Instant>,
    /// Whether a check has finished since `own` changed.
    is_checked: bool,
    /// The outside host that has the name, and the number of checks since it last answered.
    conflict: Option<(IpAddr, u32)>,
    /// Whether the last check found neither a leader nor another member with the name.
    is_vacant: bool,
    announced: Vec<IpAddr>,
    /// The time of the last announcement, and how many repetitions there have been.
    last_announcement: Option<(Instant, usize)>,
}

impl Claim {
    pub fn new(shared_address: Option<IpAddr>) -> Claim {
        Claim { shared_address, ..Claim::default() }
    }

    pub fn set_role(&mut self, role: Role) {
        self.role = role;
        self.is_vacant &= role == Role::StandIn;
    }

    /// Sets this board's addresses, and returns whether they changed. If so, the board may be in another
    /// network, and the caller must discard a check in flight.
    pub fn set_addresses(&mut self, own: &[IpAddr]) -> bool {
        let is_changed = self.own != own;
        if is_changed {
            self.own = own.to_vec();
            self.is_checked = false;
            self.check_started = None;
        }
        is_changed
    }

    /// Returns whether the caller should start a check now, and if so records it as started.
    pub fn start_check(&mut self, now: Instant) -> bool {
        let is_urgent = !self.is_checked || (self.role == Role::StandIn && self.shared_address.is_none());
        let period = if is_urgent { URGENT_CHECK_PERIOD } else { CHECK_PERIOD };
        let is_due = !self.own.is_empty() && self.check_started.is_none_or(|started| now - started >= period);
        if is_due {
            self.check_started = Some(now);
        }
        is_due
    }

    pub fn finish_check(&mut self, result: CheckResult) {
        self.is_checked = true;
        self.is_vacant = self.role == Role::StandIn && !result.other_member;

        let earlier = self.conflict.map(|(host, clear)| (host, clear + 1));
        self.conflict =
            result.other_host.map(|host| (host, 0)).or(earlier).filter(|(_, clear)| *clear < CLEAR_CHECKS);
    }

    /// The addresses to announce now, if an announcement is due. An empty list withdraws the name.
    pub fn due_announcement(&self, now: Instant) -> Option<Vec<IpAddr>> {
        let wanted = self.wanted();
        let is_repeat_due = self
            .last_announcement
            .is_some_and(|(at, repeats)| now - at >= ANNOUNCE_PAUSES[repeats.min(ANNOUNCE_PAUSES.len() - 1)]);
        (wanted != self.announced || (is_repeat_due && !wanted.is_empty())).then_some(wanted)
    }

    pub fn record_announcement(&mut self, addresses: Vec<IpAddr>, now: Instant) {
        // Make a check due. The mDNS daemon announces an IPv4 address only over IPv4, but answers over IPv6
        // too, and avahi has a cache for each. The answers to a check flush the previous announcer's address
        // from the IPv6 cache.
        if !addresses.is_empty() && self.shared_address.is_none() {
            self.check_started = None;
        }

        let repeats = match self.last_announcement {
            Some((_, repeats)) if addresses == self.announced => repeats + 1,
            _ => 0,
        };
        self.announced = addresses;
        self.last_announcement = Some((now, repeats));
    }

    pub fn is_announced(&self) -> bool {
        !self.announced.is_empty()
    }

    /// Returns the address of a host outside the cluster that has the name, if any.
    pub fn conflict(&self) -> Option<IpAddr> {
        self.conflict.map(|(host, _)| host)
    }

    /// Returns the addresses that this node should announce; empty if it should not announce the name.
    fn wanted(&self) -> Vec<IpAddr> {
        if !self.is_checked || self.conflict.is_some() || self.role == Role::Outsider {
            return Vec::new();
        }
        match self.shared_address {
            Some(address) => vec![address],
            None if self.role == Role::Leader || self.is_vacant => self.own.clone(),
            None => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    /// A node at 10.0.0.1 that has found the name free.
    fn checked(shared_address: Option<IpAddr>, role: Role) -> Claim {
        let mut claim = Claim::new(shared_address);
        claim.set_addresses(&[ip(1)]);
        claim.finish_check(CheckResult::default());
        claim.set_role(role);
        claim
    }

    /// Calls `happens` for each of 140 simulated seconds, and returns those at which it was true.
    fn seconds(mut happens: impl FnMut(Instant) -> bool) -> Vec<u64> {
        let start = Instant::now();
        (0..140).filter(|second| happens(start + Duration::from_secs(*second))).collect()
    }

    #[test]
    fn leader_announces_itself_and_members_the_shared_address() {
        for (role, alone, with_address) in [
            (Role::Leader, vec![ip(1)], vec![ip(50)]),
            (Role::Follower, vec![], vec![ip(50)]),
            (Role::StandIn, vec![], vec![ip(50)]),
            (Role::Outsider, vec![], vec![]),
        ] {
            assert_eq!(checked(None, role).wanted(), alone, "{role:?}");
            assert_eq!(checked(Some(ip(50)), role).wanted(), with_address, "{role:?}");
        }
    }

    #[test]
    fn announcements_repeat_until_the_leader_is_deposed() {
        let mut claim = checked(None, Role::Leader);
        let announce = |claim: &mut Claim| {
            seconds(|now| {
                claim
                    .due_announcement(now)
                    .map(|addresses| claim.record_announcement(addresses, now))
                    .is_some()
            })
        };

        assert_eq!(announce(&mut claim), [0, 5, 15, 75, 135]);
        assert!(claim.is_announced());

        claim.set_role(Role::Follower);
        assert_eq!(announce(&mut claim), [0]);
        assert!(!claim.is_announced());

        claim.set_role(Role::Leader);
        assert_eq!(announce(&mut claim), [0, 5, 15, 75, 135]);
    }

    #[test]
    fn check_follows_an_announcement() {
        let mut claim = checked(None, Role::Leader);
        let now = Instant::now();
        assert!(claim.start_check(now) && !claim.start_check(now));
        claim.record_announcement(vec![ip(1)], now);
        assert!(claim.start_check(now));
    }

    #[test]
    fn each_network_is_checked_first() {
        let mut claim = Claim::new(None);
        claim.set_role(Role::Leader);
        assert!(!claim.start_check(Instant::now()), "without a network, nobody could answer");
        for own in [ip(1), ip(2)] {
            assert!(claim.set_addresses(&[own]) && !claim.set_addresses(&[own]));
            assert!(claim.wanted().is_empty() && claim.start_check(Instant::now()));
            claim.finish_check(CheckResult::default());
            assert_eq!(claim.wanted(), [own]);
        }

        let mut claim = checked(None, Role::Follower);
        assert_eq!(seconds(|now| claim.start_check(now)), [0, 60, 120]);
    }

    #[test]
    fn other_host_keeps_the_name_despite_lost_answers() {
        for shared_address in [None, Some(ip(50))] {
            let mut claim = checked(shared_address, Role::Leader);
            for other_host in [Some(ip(9)), None, None, Some(ip(9)), None, None] {
                claim.finish_check(CheckResult { other_host, other_member: false });
                assert_eq!((claim.wanted(), claim.conflict()), (vec![], Some(ip(9))));
            }
            claim.finish_check(CheckResult::default());
            assert_eq!((claim.wanted().len(), claim.conflict()), (1, None));
        }
    }

    #[test]
    fn stand_in_announces_only_while_nobody_else_does() {
        let mut claim = checked(None, Role::StandIn);
        assert_eq!(seconds(|now| claim.start_check(now))[..3], [0, 10, 20]);
        claim.finish_check(CheckResult::default());
        assert_eq!(claim.wanted(), [ip(1)]);

        claim.finish_check(CheckResult { other_member: true, other_host: None });
        assert!(claim.wanted().is_empty(), "the others have a leader that it cannot reach");

        claim.finish_check(CheckResult::default());
        claim.set_role(Role::Follower);
        claim.set_role(Role::StandIn);
        assert!(claim.wanted().is_empty(), "each election needs a new check");
    }
}
