//! The starting point of a run: the boards, their plans, the frequency of faults, and any intentional bug.

use replica::Plan;

use crate::Rng;

/// The maximum number of boards on a LAN.
const BOARDS_MAX: u64 = 7;

#[derive(Clone, Debug)]
pub struct Scenario {
    pub boards: Vec<Setup>,
    pub fault_rates: FaultRates,
    /// The same intentional bug in all boards, to see whether the checks detect it.
    pub flaw: Option<Flaw>,
}

/// The configuration of one board.
#[derive(Clone, Debug)]
pub struct Setup {
    pub cluster_name: String,
    pub plan: Plan,
    /// The indexes of the boards that this one asks who they are. With [`Plan::Expect`] these are all others,
    /// because mDNS finds them.
    pub asks: Vec<usize>,
}

/// Frequencies of faults, per mille: for the network per message, for the others per board and tick.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FaultRates {
    pub lost: u64,
    pub doubled: u64,
    pub delay_max_ticks: u64,
    pub write_max_ticks: u64,
    pub crash: u64,
    pub wipe: u64,
    /// A board stops hearing another one, or hears it again.
    pub cut: u64,
    /// An operator restarts a board with another plan.
    pub replan: u64,
}

/// An intentional bug. Checks that miss all of these would be worthless.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A node announces a promise while it is still being written.
    SentBeforeDurable,
    /// A waiting node makes another promise, as if it had not made one yet.
    SecondPromise,
    /// Promises of a majority are accepted as if all nodes had promised.
    MajorityIsEnough,
}

impl FaultRates {
    /// No faults, and short delays.
    pub const CALM: FaultRates = FaultRates {
        lost: 0,
        doubled: 0,
        delay_max_ticks: 2,
        write_max_ticks: 3,
        crash: 0,
        wipe: 0,
        cut: 0,
        replan: 0,
    };

    /// Random faults of any strength, none of which makes a board lose its data.
    pub fn any(rng: &mut Rng) -> FaultRates {
        FaultRates {
            lost: rng.between(0, 600),
            doubled: rng.between(0, 200),
            delay_max_ticks: rng.between(1, 60),
            write_max_ticks: rng.between(1, 40),
            crash: rng.between(0, 20),
            cut: rng.between(0, 20),
            ..FaultRates::CALM
        }
    }
}

impl Scenario {
    /// Exactly the wanted number of boards. Each is configured correctly by `--expect` or `--peers`, and none
    /// loses its data.
    pub fn exact(rng: &mut Rng) -> Scenario {
        let count = rng.between(2, BOARDS_MAX) as usize;
        let boards = (0..count).map(|me| Setup::new(rng, me, count, count, "home")).collect();
        Scenario { boards, fault_rates: FaultRates::any(rng), flaw: None }
    }

    /// Like [`Scenario::exact`], but boards may be wiped.
    pub fn exact_with_wipes(rng: &mut Rng) -> Scenario {
        let mut scenario = Scenario::exact(rng);
        scenario.fault_rates.wipe = rng.between(1, 8);
        scenario
    }

    /// Everything may happen: surplus boards, overlapping lists, two cluster names, wipes, changed plans, and
    /// boards that expect different numbers of nodes.
    pub fn any(rng: &mut Rng) -> Scenario {
        let count = rng.between(2, BOARDS_MAX) as usize;
        let wanted = rng.between(2, count as u64) as usize;
        let two_names = rng.chance(300);
        let sizes_may_differ = rng.chance(300);

        let boards = (0..count).map(|me| {
            let name = if two_names && rng.chance(400) { "garden" } else { "home" };
            let wanted = if sizes_may_differ && rng.chance(300) {
                rng.between(1, count as u64) as usize
            } else {
                wanted
            };
            Setup::new(rng, me, count, wanted, name)
        });
        let boards = boards.collect();

        let mut fault_rates = FaultRates::any(rng);
        fault_rates.wipe = if rng.chance(500) { rng.between(0, 10) } else { 0 };
        fault_rates.replan = if rng.chance(200) { rng.between(0, 10) } else { 0 };
        Scenario { boards, fault_rates, flaw: None }
    }
}

impl Setup {
    /// Configures board `me` of `count` for a cluster of `wanted` nodes. Half of the time it finds the others
    /// on the LAN, and otherwise it gets a random list of peers.
    pub fn new(rng: &mut Rng, me: usize, count: usize, wanted: usize, name: &str) -> Setup {
        let mut others: Vec<usize> = (0..count).filter(|other| *other != me).collect();
        let cluster_name = name.to_string();
        if rng.chance(500) {
            return Setup { cluster_name, plan: Plan::Expect { nodes: wanted }, asks: others };
        }

        while others.len() + 1 > wanted {
            others.swap_remove(rng.index(others.len()));
        }
        Setup { cluster_name, plan: Plan::Peers { addresses: others.len() }, asks: others }
    }

    /// The size of the cluster that this board is to form; 0 if it only waits to be admitted.
    pub fn wanted(&self) -> usize {
        match self.plan {
            Plan::Wait | Plan::Forgot => 0,
            Plan::Peers { addresses } => addresses + 1,
            Plan::Expect { nodes } => nodes,
        }
    }
}
