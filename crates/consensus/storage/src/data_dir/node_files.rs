//! Reads the files of one stopped node, in a data directory or in an `aside.<n>/`, without changing any.
//!
//! Every part may be missing or damaged. Other errors, such as a missing permission or a newer format, fail
//! the reading: they say nothing about the data.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use raft::{LogId, NodeId};

use super::{ANCHOR, RAFT, SUSPECT, names_in, set_aside::LEAVES_FOR};
use crate::{
    Anchor, AnchorRecord, Error, Formation, Scan, SegmentLog, StateGenerations, StateStore,
    generations::STATE_PREFIX, segment_log::LogRemains,
};

/// How the file `suspect` begins if the node only lacks entries. Any other text but that of a node that leaves, even
/// a damaged one, means that its state may differ from that of the other members. Both texts are stored formats.
pub const SUSPECT_FOR_LOST_ENTRIES: &str = "the disk has lost entries";

const PAGE_ITEMS: usize = 4_096;
const PAGE_BYTES: usize = 1 << 20;

/// Returns the states in the given directory.
pub type GenerationsIn<'a> = &'a dyn Fn(&Path) -> Arc<dyn StateGenerations>;

pub(super) struct NodeFiles {
    pub dir: PathBuf,
    /// `None` if the record is missing or damaged.
    pub formation: Option<Formation>,
    /// `None` if the anchor is missing, damaged, or of another node.
    pub anchor: Option<AnchorRecord>,
    pub log: LogRemains,
    /// The generations that have a directory.
    pub generations: Vec<u64>,
    /// `None` if no database opens.
    pub database: Option<Database>,
    /// Why a database does not open, if one is damaged that badly.
    pub open_error: Option<String>,
    /// Whether the state may differ from that of the other members (safety rule 10).
    pub has_diverged: bool,
}

/// A state that is open for reading.
pub(super) struct Database {
    pub generation: u64,
    pub applied: LogId,
    pub state: Arc<dyn StateStore>,
    /// Damage in its tables, as far as it is known.
    pub damage: Option<String>,
    /// The number of damaged values that `read_all` has met.
    pub damaged_values: u64,
}

impl NodeFiles {
    pub fn read(dir: &Path, generations_in: GenerationsIn<'_>) -> Result<NodeFiles, Error> {
        let formation = unless_damaged(SegmentLog::formation_in(&dir.join(RAFT)))?;
        let anchor = unless_damaged(Anchor::read_from(&dir.join(ANCHOR)))?
            .filter(|anchor| formation.as_ref().is_none_or(|formation| formation.node == anchor.node));
        let has_diverged = match fs::read(dir.join(SUSPECT)) {
            Ok(reason) => {
                ![SUSPECT_FOR_LOST_ENTRIES, LEAVES_FOR].iter().any(|text| reason.starts_with(text.as_bytes()))
            }
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };

        let mut files = NodeFiles {
            dir: dir.into(),
            formation,
            anchor,
            log: LogRemains::read(&dir.join(RAFT))?,
            generations: numbers_in(dir, STATE_PREFIX)?,
            database: None,
            open_error: None,
            has_diverged,
        };
        files.open_database(&*generations_in(dir))?;
        Ok(files)
    }

    /// Opens the generation that the log names. If that has no data, the log may be outdated, so the generation
    /// that has applied the most is taken. An incomplete snapshot has applied nothing.
    fn open_database(&mut self, states: &dyn StateGenerations) -> Result<(), Error> {
        let mut databases = Vec::new();
        for &generation in &self.generations {
            match Database::open(states, generation) {
                Err(error) if error.is_damage() => self.open_error = Some(error.to_string()),
                result => databases.extend(result?),
            }
        }

        let named = self.log.meta().map(|meta| meta.generation);
        databases.retain(|database| database.generation == 0 || database.applied != LogId::ZERO);
        self.database = databases.into_iter().max_by_key(|database| {
            (database.applied != LogId::ZERO, Some(database.generation) == named, database.applied)
        });
        Ok(())
    }

    /// Returns the last entry that the database has applied, or zero without a database.
    pub fn applied(&self) -> LogId {
        self.database.as_ref().map_or(LogId::ZERO, |database| database.applied)
    }

    /// Returns the highest index that the log is known to have held.
    pub fn highest_index(&self) -> u64 {
        self.log.last_index().max(self.anchor.as_ref().map_or(0, |anchor| anchor.reached.index))
    }

    /// Returns whether the node has ever received data, or its files are too damaged to rule that out.
    pub fn may_hold_data(&self) -> bool {
        let may_hide_data = match &self.formation {
            Some(Formation { started: None, .. }) => false,
            Some(_) => self.open_error.is_some() || self.log.damage.is_some(),
            None => self.open_error.is_some(),
        };
        self.highest_index() > 0 || self.applied() != LogId::ZERO || may_hide_data
    }

    pub fn node(&self) -> Option<NodeId> {
        let in_anchor = self.anchor.as_ref().map(|anchor| anchor.node);
        self.formation.as_ref().map(|formation| formation.node).or(in_anchor)
    }

    /// Returns the cluster id in the formation record.
    pub fn formed_id(&self) -> Option<[u8; 16]> {
        Some(self.formation.as_ref()?.started.as_ref()?.cluster_id)
    }

    pub fn cluster_name(&self) -> Option<String> {
        self.formation
            .as_ref()
            .map(|formation| formation.cluster_name.clone())
            .filter(|name| !name.is_empty())
    }
}

impl Database {
    fn open(states: &dyn StateGenerations, generation: u64) -> Result<Option<Database>, Error> {
        let Some(state) = states.open_to_read(generation)? else { return Ok(None) };
        Ok(Some(Database {
            generation,
            applied: state.applied()?,
            damage: state.damage(),
            state,
            damaged_values: 0,
        }))
    }

    /// Reads every record, to find damage that the node has not met yet.
    pub fn read_all(&mut self) -> Result<(), Error> {
        let mut start = Vec::new();
        loop {
            let scan = Scan { start, end: None, max_items: PAGE_ITEMS, max_bytes: PAGE_BYTES };
            start = match self.state.scan(&scan).map(|mut page| page.pop()) {
                Ok(None) => return Ok(()),
                Ok(Some((key, _))) => key,
                Err(Error::DamagedValue { key, .. }) => {
                    self.damaged_values += 1;
                    key
                }
                Err(Error::DamagedTables { detail, .. }) => {
                    self.damage = Some(detail);
                    return Ok(());
                }
                Err(error) => return Err(error),
            };
            start.push(0);
        }
    }
}

/// Returns the numbers of the names `<prefix><number>` in `dir`, ascending.
pub(super) fn numbers_in(dir: &Path, prefix: &str) -> Result<Vec<u64>, Error> {
    let mut numbers: Vec<u64> =
        names_in(dir)?.iter().filter_map(|name| name.strip_prefix(prefix)?.parse().ok()).collect();
    numbers.sort_unstable();
    Ok(numbers)
}

/// Turns an error that means missing or damaged data into `None`.
pub(super) fn unless_damaged<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.is_damage() => Ok(None),
        result => result.map(Some),
    }
}
