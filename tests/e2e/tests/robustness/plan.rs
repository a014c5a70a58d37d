//! What happens in a run, as a pure function of its seed and length.
//!
//! Faults come in episodes. Most episodes leave two boards alone, so the cameras must go on; the others hit two
//! or all boards, so the owner must be told.
//!
//! Only one board of a run, the *worn* one, loses its card or has bits changed at random. The others lose only
//! values of which `damage` has seen another copy. So every value keeps a good copy, and a majority keeps its logs.
//!
//! Every run ends with two exchanges of the boards' addresses. Odd seeds have no IPv6.

use std::time::Duration;

use super::random::Random;

pub const BOARDS: usize = 3;
/// The last bytes of the router's addresses. The boards begin with the first ones.
pub const LEASE_POOL: [u8; 4] = [1, 2, 3, 4];
/// The time between the restarts of the router that end every run.
const LEASE_PERIOD: Duration = Duration::from_secs(25);
const ROUTER_RESTART: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Fault {
    PowerCut,
    /// SIGKILL for the node.
    Kill,
    /// `systemctl restart`.
    Restart,
    Partition(Partition),
    /// The router restarts, and gives the board this address of its pool.
    Lease(u8),
    /// Every write to the card waits.
    Hang,
    /// The kernel makes the card read-only after an error. It ends with a reboot.
    ReadOnly,
    /// Other files fill the card, and take whatever space is freed.
    Fill {
        to_the_last_byte: bool,
    },
    /// A changed bit in each of a few values.
    DamageValues,
    DeleteBlobs,
    /// Changed bits in the database and the blobs, which the node must repair by itself.
    DamageData,
    /// A changed bit in any other file, and a reboot. The node may lose its identity.
    DamageOtherFile,
    /// The board boots with a blank card.
    Replace {
        smaller: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Partition {
    Unplugged,
    /// The board is cut off from the other boards, but the cameras still reach it.
    FromBoards,
    FromNextBoard,
    /// The board hears no other board, but they hear it.
    Deaf,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    Board(usize),
    /// The board that has the shared address when the fault begins.
    Holder,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PlannedFault {
    pub at: Duration,
    pub length: Duration,
    pub target: Target,
    pub fault: Fault,
}

/// What the user does while the cameras upload.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Operation {
    /// Uploads files to the album, and ends early if the cluster keeps refusing them.
    GrowAlbum {
        files: usize,
    },
    ShrinkAlbum {
        percent: usize,
    },
    /// Deletes some of the album, and restores it from the trash.
    DeleteByMistake,
    MoveAlbum,
    MoveCameraFolder {
        camera: usize,
    },
}

#[derive(Debug, PartialEq)]
pub struct Plan {
    /// When the last fault ends.
    pub length: Duration,
    pub has_ipv6: bool,
    /// The faults, sorted by their start times.
    pub faults: Vec<PlannedFault>,
    /// Each begins at its time, or when the one before it has ended.
    pub operations: Vec<(Duration, Operation)>,
}

/// The faults for episodes on one board. They are drawn without replacement, so that a few minutes have most
/// kinds.
const DECK: [Fault; 16] = [
    Fault::PowerCut,
    Fault::Kill,
    Fault::Restart,
    Fault::Partition(Partition::Unplugged),
    Fault::Partition(Partition::FromBoards),
    Fault::Partition(Partition::FromNextBoard),
    Fault::Partition(Partition::Deaf),
    Fault::Hang,
    Fault::ReadOnly,
    Fault::Fill { to_the_last_byte: false },
    Fault::Fill { to_the_last_byte: true },
    Fault::DamageValues,
    Fault::DeleteBlobs,
    Fault::DamageData,
    Fault::DamageOtherFile,
    Fault::Replace { smaller: false },
];
const EPISODE_FAULTS: usize = 4;
/// More than the cards can hold.
const ALBUM_FILES_UNLIMITED: usize = 150;
/// The number of files that still fit on a smaller card, with space for the cameras.
const ALBUM_FILES_MODEST: usize = 25;

impl Plan {
    pub fn new(seed: u64, length: Duration) -> Plan {
        let has_smaller_card = Random::new(seed, "cards").one_in(2);
        let mut faults = faults(&mut Random::new(seed, "faults"), length, has_smaller_card);
        faults.extend(leases(&mut Random::new(seed, "leases"), length));
        faults.sort_by_key(|planned| planned.at);

        Plan {
            length: length + 2 * LEASE_PERIOD + ROUTER_RESTART,
            has_ipv6: seed.is_multiple_of(2),
            faults,
            operations: operations(&mut Random::new(seed, "operations"), length, has_smaller_card),
        }
    }
}

impl Fault {
    fn needs_worn_board(self) -> bool {
        matches!(self, Fault::DamageData | Fault::DamageOtherFile | Fault::Replace { .. })
    }

    fn length(self, random: &mut Random) -> Duration {
        match self {
            Fault::Kill | Fault::Restart | Fault::DamageValues | Fault::DeleteBlobs | Fault::DamageData => {
                Duration::ZERO
            }
            Fault::DamageOtherFile | Fault::Replace { .. } => random.seconds(5..=15),
            Fault::Lease(_) => ROUTER_RESTART,
            Fault::PowerCut | Fault::Partition(_) => random.seconds(3..=45),
            // Longer than the gap that a camera may have, and than the watchdog's time.
            Fault::Hang | Fault::ReadOnly | Fault::Fill { .. } => random.seconds(25..=60),
        }
    }
}

fn faults(random: &mut Random, length: Duration, smaller: bool) -> Vec<PlannedFault> {
    let worn = random.below(BOARDS);
    let (mut all, mut deck, mut at) = (Vec::new(), Vec::new(), random.seconds(5..=15));
    while at < length {
        if deck.len() < EPISODE_FAULTS {
            deck = DECK
                .map(|f| if let Fault::Replace { .. } = f { Fault::Replace { smaller } } else { f })
                .into();
            random.shuffle(&mut deck);
        }

        let is_on_one_board = !random.one_in(3);
        let episode = if is_on_one_board {
            on_one_board(random, deck.split_off(deck.len() - EPISODE_FAULTS), at, worn)
        } else {
            on_several_boards(random, at)
        };

        let end = episode.iter().map(|planned| planned.at + planned.length).max().expect("it has faults");
        // After a minute, the boards count as free of faults again.
        at = end + if random.one_in(2) { random.seconds(5..=20) } else { random.seconds(60..=70) };
        all.extend(episode);
    }

    all.retain(|planned| planned.at < length);
    all.iter_mut().for_each(|planned| planned.length = planned.length.min(length - planned.at));
    all
}

/// Plans the router's restarts. New leases hit all boards, which excuses the cameras for a minute, so they
/// are rare among the other faults.
fn leases(random: &mut Random, length: Duration) -> Vec<PlannedFault> {
    let mut all = Vec::new();
    let mut pool = LEASE_POOL;
    let mut at = random.seconds(120..=240);
    while at < length {
        random.shuffle(&mut pool);
        all.extend(router_restart(at, &pool, random.one_in(2)));
        at += random.seconds(20..=240);
    }

    // At the end, each board gets another's address twice: in a power cut, and while it runs.
    let step = random.within(1..=BOARDS - 1);
    for (periods, cuts_power) in [(1, true), (2, false)] {
        pool[..BOARDS].rotate_left(step);
        all.extend(router_restart(length + periods * LEASE_PERIOD, &pool, cuts_power));
    }
    all
}

fn router_restart(at: Duration, pool: &[u8], cuts_power: bool) -> Vec<PlannedFault> {
    let on = |board, fault| PlannedFault { at, length: ROUTER_RESTART, target: Target::Board(board), fault };
    let power_cuts = (0..BOARDS).filter(|_| cuts_power).map(|board| on(board, Fault::PowerCut));
    power_cuts.chain((0..BOARDS).map(|board| on(board, Fault::Lease(pool[board])))).collect()
}

/// Plans an episode whose faults overlap or follow each other closely. If they target the holder of the
/// shared address, that may change meanwhile, and then two boards are hit.
fn on_one_board(random: &mut Random, faults: Vec<Fault>, mut at: Duration, worn: usize) -> Vec<PlannedFault> {
    let mut target = if random.one_in(3) { Target::Board(random.below(BOARDS)) } else { Target::Holder };
    if faults.iter().any(|fault| fault.needs_worn_board()) {
        target = Target::Board(worn);
    }

    let plan = |fault: Fault| {
        let planned = PlannedFault { at, length: fault.length(random), target, fault };
        at += random.seconds(2..=planned.length.as_secs() as usize * 2 / 3 + 10);
        planned
    };
    faults.into_iter().map(plan).collect()
}

fn on_several_boards(random: &mut Random, at: Duration) -> Vec<PlannedFault> {
    let on = |board, fault, length| PlannedFault { at, length, target: Target::Board(board % BOARDS), fault };
    let lasting: Vec<Fault> = DECK
        .into_iter()
        .filter(|fault| !fault.needs_worn_board() && !fault.length(random).is_zero())
        .collect();

    let first = random.below(BOARDS);
    match random.below(4) {
        0 => (0..BOARDS).map(|board| on(board, Fault::PowerCut, random.seconds(3..=20))).collect(),
        1 => (0..BOARDS)
            .flat_map(|board| [Fault::DamageValues, Fault::DeleteBlobs].map(|f| on(board, f, Duration::ZERO)))
            .collect(),
        kind => {
            // The longer time outlasts the limit for an alert and a period of the heartbeat.
            let length = if kind == 2 { random.seconds(15..=45) } else { random.seconds(185..=195) };
            [first, first + 1].map(|board| on(board, lasting[random.below(lasting.len())], length)).into()
        }
    }
}

fn operations(random: &mut Random, length: Duration, is_modest: bool) -> Vec<(Duration, Operation)> {
    let (mut all, mut at, mut album) = (Vec::new(), random.seconds(0..=10), 0);
    while at < length {
        let operation = match random.below(6) {
            _ if album == 0 => Operation::GrowAlbum { files: random.within(5..=15) },
            0 | 1 if is_modest => {
                Operation::GrowAlbum { files: random.within(0..=ALBUM_FILES_MODEST - album) }
            }
            0 => Operation::GrowAlbum { files: ALBUM_FILES_UNLIMITED },
            1 => Operation::GrowAlbum { files: random.within(5..=25) },
            2 => Operation::ShrinkAlbum { percent: random.within(30..=100) },
            3 => Operation::MoveAlbum,
            4 => Operation::DeleteByMistake,
            _ => Operation::MoveCameraFolder { camera: random.below(super::workload::CAMERAS.len()) },
        };

        match operation {
            Operation::GrowAlbum { files } => album += files,
            Operation::ShrinkAlbum { percent } => album -= album * percent / 100,
            Operation::DeleteByMistake | Operation::MoveAlbum | Operation::MoveCameraFolder { .. } => {}
        }
        all.push((at, operation));
        at += random.seconds(15..=50);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: Duration = Duration::from_secs(360);

    #[test]
    fn a_seed_always_gives_the_same_plan() {
        assert_eq!(Plan::new(7, LENGTH), Plan::new(7, LENGTH));
        assert_ne!(Plan::new(7, LENGTH), Plan::new(8, LENGTH));
    }

    #[test]
    fn ten_seeds_have_every_fault() {
        let planned: Vec<_> = (1..=10).flat_map(|seed| Plan::new(seed, LENGTH).faults).collect();
        for fault in
            DECK.into_iter().chain([Fault::Replace { smaller: true }]).chain(LEASE_POOL.map(Fault::Lease))
        {
            assert!(planned.iter().any(|planned| planned.fault == fault), "{fault:?}");
        }
    }

    #[test]
    fn faults_end_in_time_and_only_one_board_is_worn() {
        for seed in 0..500 {
            let Plan { faults, length, .. } = Plan::new(seed, LENGTH);
            assert!(faults.iter().all(|planned| planned.at + planned.length <= length), "seed {seed}");
            let mut worn: Vec<_> =
                faults.iter().filter(|planned| planned.fault.needs_worn_board()).map(|p| p.target).collect();
            worn.dedup();
            assert!(matches!(worn[..], [] | [Target::Board(_)]), "seed {seed}: {worn:?}");
        }
    }
}
