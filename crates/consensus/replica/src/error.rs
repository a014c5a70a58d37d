//! Errors in the data that a replica reads.

/// Bytes from a disk or a peer that cannot be decoded. The text names the kind of record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {0}")]
pub struct Malformed(pub &'static str);

/// Why a replica cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Storage(#[from] storage::Error),

    /// A committed entry or a stored record cannot be decoded: it was written by a newer version, or is
    /// damaged in a way that its checksum did not detect.
    #[error("{0}; was it written by a newer rusty-kv?")]
    Malformed(#[from] Malformed),

    /// The data has a higher feature level than this version supports. If this version continued, it might
    /// apply entries differently from the other members, and their states would diverge.
    #[error(
        "the data was written by a newer version of rusty-kv (feature level {level}, and this version \
         understands {}); install the version that ran here before or a newer one",
        crate::LEVEL
    )]
    TooNew { level: u32 },

    #[error(
        "the state has applied entry {applied}, but the log ends at {last}: the disk has forgotten part of \
         the log. This node must not vote \
         again under its id; move the data directory aside and start it as a new node"
    )]
    LogTooShort { applied: raft::LogId, last: raft::LogId },

    #[error(
        "the log begins after entry {mark}, but the state has applied only {applied}: the state's directory \
         was lost or replaced. Move the \
         data directory aside and start this board as a new node"
    )]
    StateTooOld { applied: raft::LogId, mark: raft::LogId },

    #[error(
        "the state has applied entry {applied}, but the log holds another entry there, of term {held}: the \
         disk has forgotten part of the \
         log, or state and log are of different days. This node must not vote again under its id; move the \
         data directory aside and start \
         it as a new node"
    )]
    LogDiffers { applied: raft::LogId, held: raft::Term },

    #[error(
        "the log holds entries of term {last}, but the recorded term is {term}: the disk has forgotten a \
         vote. Move the data directory aside \
         and start this board as a new node"
    )]
    TermTooOld { term: raft::Term, last: raft::Term },
}

impl Error {
    /// Whether one value could not be read, while the rest of the state can.
    pub fn is_damaged_value(&self) -> bool {
        matches!(self, Error::Storage(storage::Error::DamagedValue { .. }))
    }
}
