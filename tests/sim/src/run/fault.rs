//! The classes of faults.

/// A class of faults. Each run enables some of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Drop,
    Delay,
    Duplicate,
    Reorder,
    /// A link is cut in one direction only.
    OneWay,
    Partition,
    Crash,
    /// Only a part of the unsynced data survives a crash.
    LostWrites,
    SlowSync,
    StalledSync,
    FailingSync,
    /// Several syncs are in progress at the same time and end in any order.
    OutOfOrder,
    /// A minority of the disks loses a part of the synced data.
    LostTail,
    /// A bit flips in the log on a minority of the disks.
    BitFlip,
    DiskFull,
    /// A board gets a blank disk, and returns as a new node.
    Wipe,
    /// The boards tick at different rates.
    ClockSkew,
    /// A process freezes for a while, and then continues.
    Pause,
    /// Operators add, promote, replace and remove members.
    Membership,
    /// A member saves its state and its inventory of blobs, and restarts with other settings.
    Reconfigure,
    /// Logs are compacted, so that a lagging member needs a snapshot.
    Compact,
    /// Operators transfer the leadership.
    Transfer,
    /// The cluster is formed from blank boards.
    Formation,
}

pub const ALL: [Fault; 23] = [
    Fault::Drop,
    Fault::Delay,
    Fault::Duplicate,
    Fault::Reorder,
    Fault::OneWay,
    Fault::Partition,
    Fault::Crash,
    Fault::LostWrites,
    Fault::SlowSync,
    Fault::StalledSync,
    Fault::FailingSync,
    Fault::OutOfOrder,
    Fault::LostTail,
    Fault::BitFlip,
    Fault::DiskFull,
    Fault::Wipe,
    Fault::ClockSkew,
    Fault::Pause,
    Fault::Membership,
    Fault::Reconfigure,
    Fault::Compact,
    Fault::Transfer,
    Fault::Formation,
];

/// A set of fault classes, with one bit for each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Faults(u32);

/// How often each class had an effect in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultCounts([u32; ALL.len()]);

impl Fault {
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

impl Faults {
    pub const NONE: Faults = Faults(0);

    pub fn all() -> Faults {
        ALL.iter().fold(Faults::NONE, |set, fault| set.with(*fault))
    }

    pub fn has(self, fault: Fault) -> bool {
        self.0 & 1 << fault as u32 != 0
    }

    pub fn with(self, fault: Fault) -> Faults {
        Faults(self.0 | 1 << fault as u32)
    }

    pub fn without(self, fault: Fault) -> Faults {
        Faults(self.0 & !(1 << fault as u32))
    }

    pub fn iter(self) -> impl Iterator<Item = Fault> {
        ALL.into_iter().filter(move |fault| self.has(*fault))
    }

    /// The set as a number, for the command that replays a run.
    pub fn bits(self) -> u32 {
        self.0
    }

    pub fn of_bits(bits: u32) -> Faults {
        Faults(bits & Faults::all().0)
    }
}

impl FaultCounts {
    pub fn increment(&mut self, fault: Fault) {
        self.0[fault as usize] += 1;
    }

    pub fn of(&self, fault: Fault) -> u32 {
        self.0[fault as usize]
    }
}
