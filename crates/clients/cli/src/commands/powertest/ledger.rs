//! The ledger records which writes the cluster acknowledged, in a file that is on none of the cluster's
//! cards.
//!
//! Each line holds one record after its checksum: first `ledger FORMAT ID CLUSTER`, then `run N` when a run
//! begins and `done NAME WRITE_ID REVISION` for a write.
//!
//! Invariants:
//! - Each line is synced before the next is written, so a power cut can damage only the last line, on which
//!   nobody relied. The next run cuts it off. Any other damage is reported.
//! - Only one run writes at a time, because it locks the file.
//! - A ledger belongs to one cluster and has its own keys, under its id, so two ledgers do not affect each
//!   other.
//! - The run ends when the file reaches [`LEDGER_BYTES`]. Only the writes in flight can exceed this size.

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::commands::powertest::{verdict::AcknowledgedWrite, write_id::WriteId};
use client::{ClusterId, Error, Kind};

/// The size at which a ledger is full: more than a million writes, or about half a day at the default rate.
const LEDGER_BYTES: u64 = 64 << 20;
/// An upper bound on the length of a line. A longer damaged tail cannot be one torn line.
const LINE_BYTES: usize = 128;
const FORMAT: u32 = 1;

/// The state that results from all records of a ledger.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LedgerContents {
    /// A random number that sets this ledger's keys apart from those of others.
    pub id: u64,
    pub cluster: ClusterId,
    /// Number of runs that have begun.
    pub runs: u32,
    /// Number of acknowledged writes, in all runs.
    pub acknowledged: u64,
    /// The last write to each key, by the key's name.
    pub last: BTreeMap<String, AcknowledgedWrite>,
    /// Length of the file up to the end of the last complete line.
    bytes: u64,
}

/// A ledger's file, open for writing and locked until this is dropped.
pub struct Ledger {
    path: PathBuf,
    file: File,
    /// The end of the last intact line, where the next record is written.
    bytes: u64,
}

/// One line of a ledger: its header, the start of a run, or an acknowledged write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LedgerRecord {
    Ledger { id: u64, cluster: ClusterId },
    Run(u32),
    Done { name: String, write: AcknowledgedWrite },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LedgerDamage {
    /// The first line is not a valid header.
    NoLedger,
    /// The line with this number, counted from 1, is damaged or out of order.
    Line(usize),
}

impl LedgerContents {
    /// Returns the contents of a ledger that has only its first line.
    pub fn new(id: u64, cluster: ClusterId) -> LedgerContents {
        let bytes = LedgerRecord::Ledger { id, cluster }.line().len() as u64;
        LedgerContents { id, cluster, runs: 0, acknowledged: 0, last: BTreeMap::new(), bytes }
    }

    /// Reads the ledger without locking it, so a run may be writing to it. Returns `None` if the file is
    /// empty.
    pub fn read(path: &Path) -> Result<Option<LedgerContents>, Error> {
        let file = File::open(path).map_err(|error| file_error("read", path, error))?;
        LedgerContents::read_all(&file, path)
    }

    /// Returns the prefix of all keys that belong to this ledger.
    pub fn prefix(&self) -> String {
        format!("powertest/{:016x}/", self.id)
    }

    fn read_all(file: &File, path: &Path) -> Result<Option<LedgerContents>, Error> {
        let mut bytes = Vec::new();
        file.take(2 * LEDGER_BYTES)
            .read_to_end(&mut bytes)
            .map_err(|error| file_error("read", path, error))?;

        let shown = path.display();
        LedgerContents::parse(&bytes).map_err(|damage| match damage {
            LedgerDamage::NoLedger => {
                Error::new(Kind::File, format!("{shown} is not a powertest ledger"), "name another file")
            }
            LedgerDamage::Line(line) => Error::new(
                Kind::File,
                format!("the ledger {shown} is damaged in line {line}, so it cannot be trusted"),
                "check this machine's disk, and begin a new ledger",
            ),
        })
    }

    /// Replays the lines of a ledger, and ignores a torn last line. Returns `None` if there are no bytes.
    fn parse(bytes: &[u8]) -> Result<Option<LedgerContents>, LedgerDamage> {
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
        let Some(first) = lines.next() else { return Ok(None) };
        let Some(LedgerRecord::Ledger { id, cluster }) = LedgerRecord::parse(first) else {
            return Err(LedgerDamage::NoLedger);
        };

        let mut history = LedgerContents::new(id, cluster);
        for (line, number) in lines.zip(2..) {
            let is_last = history.bytes as usize + line.len() == bytes.len();
            if LedgerRecord::parse(line).is_some_and(|record| history.apply(record)) {
                history.bytes += line.len() as u64;
            } else if is_last && line.len() <= LINE_BYTES {
                break;
            } else {
                return Err(LedgerDamage::Line(number));
            }
        }
        Ok(Some(history))
    }

    /// Adds a record to the contents. Returns false, and changes nothing, if it cannot follow the earlier
    /// ones.
    fn apply(&mut self, record: LedgerRecord) -> bool {
        match record {
            LedgerRecord::Run(run) if run == self.runs + 1 => self.runs = run,
            LedgerRecord::Done { name, write }
                if write.write_id.run == self.runs
                    && self.last.get(&name).is_none_or(|last| last.write_id < write.write_id) =>
            {
                self.last.insert(name, write);
                self.acknowledged += 1;
            }
            _ => return false,
        }
        true
    }
}

impl Ledger {
    /// Opens or creates a ledger, locks it, and returns it with its contents, which are `None` for a new one.
    pub fn open(path: &Path) -> Result<(Ledger, Option<LedgerContents>), Error> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open(path);
        let file = file.map_err(|error| file_error("open", path, error))?;
        file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => Error::new(
                Kind::File,
                format!("a powertest is still writing to {}", path.display()),
                "end it first, or name another file",
            ),
            TryLockError::Error(error) => file_error("lock", path, error),
        })?;

        let history = LedgerContents::read_all(&file, path)?;
        let bytes = history.as_ref().map_or(0, |history| history.bytes);
        Ok((Ledger { path: path.to_owned(), file, bytes }, history))
    }

    /// Appends a record. When this returns, the record is on the disk.
    pub fn write(&mut self, record: &LedgerRecord) -> Result<(), Error> {
        let line = record.line();
        let is_new = self.bytes == 0;
        let written =
            self.file.seek(SeekFrom::Start(self.bytes)).and_then(|_| self.file.write_all(line.as_bytes()));

        // This also cuts off a damaged last line, because the line written over it may be shorter.
        let end = self.bytes + line.len() as u64;
        let synced = written.and_then(|()| self.file.set_len(end)).and_then(|()| self.file.sync_data());
        let checked = synced.and_then(|()| atomic_file::close_duplicate(&self.file));
        checked.and_then(|()| if is_new { sync_directory_of(&self.path) } else { Ok(()) }).map_err(|error| {
            let next = "what was acknowledged until then can be verified; free or check this machine's disk \
                        before the next run";
            Error { next: next.into(), ..file_error("write", &self.path, error) }
        })?;

        self.bytes = end;
        Ok(())
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= LEDGER_BYTES
    }
}

impl LedgerRecord {
    /// Encodes the record with its checksum and a newline.
    fn line(&self) -> String {
        let text = self.to_string();
        format!("{} {text}\n", checksum(&text))
    }

    /// Decodes a line. Returns `None` if it is incomplete, damaged, or of an unknown format.
    fn parse(line: &[u8]) -> Option<LedgerRecord> {
        let (sum, text) = str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
        if sum != checksum(text) {
            return None;
        }

        let words: Vec<&str> = text.split(' ').collect();
        match words[..] {
            ["ledger", format, id, cluster] if format.parse() == Ok(FORMAT) => Some(LedgerRecord::Ledger {
                id: u64::from_str_radix(id, 16).ok()?,
                cluster: ClusterId::from_hex(cluster)?,
            }),
            ["run", run] => Some(LedgerRecord::Run(run.parse().ok()?)),
            ["done", name, write_id, revision] => {
                let write = AcknowledgedWrite {
                    write_id: write_id.parse::<WriteId>().ok()?,
                    revision: revision.parse().ok()?,
                };
                Some(LedgerRecord::Done { name: name.into(), write })
            }
            _ => None,
        }
    }
}

impl fmt::Display for LedgerRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LedgerRecord::Ledger { id, cluster } => write!(f, "ledger {FORMAT} {id:016x} {cluster}"),
            LedgerRecord::Run(run) => write!(f, "run {run}"),
            LedgerRecord::Done { name, write } => {
                write!(f, "done {name} {} {}", write.write_id, write.revision)
            }
        }
    }
}

fn checksum(text: &str) -> String {
    blake3::hash(text.as_bytes()).to_hex()[..8].to_string()
}

fn sync_directory_of(path: &Path) -> std::io::Result<()> {
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::File::open(directory)?.sync_all()
}

fn file_error(verb: &str, path: &Path, error: std::io::Error) -> Error {
    Error::file(format!("cannot {verb} {}", path.display()), error)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);

    fn done(name: &str, run: u32, count: u32, revision: u64) -> LedgerRecord {
        LedgerRecord::Done {
            name: name.into(),
            write: AcknowledgedWrite { write_id: WriteId { run, count }, revision },
        }
    }

    fn lines(records: &[LedgerRecord]) -> Vec<u8> {
        records.iter().map(LedgerRecord::line).collect::<String>().into_bytes()
    }

    /// Returns a ledger with two runs and three writes, the last of them to `b`.
    fn ledger() -> Vec<u8> {
        let header = LedgerRecord::Ledger { id: 0xab, cluster: CLUSTER };
        lines(&[
            header,
            LedgerRecord::Run(1),
            done("a", 1, 1, 10),
            done("a", 1, 2, 12),
            LedgerRecord::Run(2),
            done("b", 2, 1, 15),
        ])
    }

    #[test]
    fn records_last_write_per_key() {
        let history = LedgerContents::parse(&ledger()).unwrap().unwrap();
        assert_eq!((history.runs, history.acknowledged, history.cluster), (2, 3, CLUSTER));
        assert_eq!(
            history.last["a"],
            AcknowledgedWrite { write_id: WriteId { run: 1, count: 2 }, revision: 12 }
        );
        assert_eq!(
            history.last["b"],
            AcknowledgedWrite { write_id: WriteId { run: 2, count: 1 }, revision: 15 }
        );
        assert_eq!(history.prefix(), "powertest/00000000000000ab/");
        assert_eq!(LedgerContents::parse(b""), Ok(None));
    }

    #[test]
    fn a_torn_last_line_is_no_damage() {
        let intact = ledger();
        let last = done("b", 2, 1, 15).line().len();
        for torn in 1..=last {
            let history = LedgerContents::parse(&intact[..intact.len() - torn]).unwrap().unwrap();
            assert_eq!(
                (history.acknowledged, history.bytes),
                (2, (intact.len() - last) as u64),
                "{torn} bytes are missing"
            );
        }

        let zeros = [&intact[..], &[0; 30]].concat();
        assert_eq!(LedgerContents::parse(&zeros).unwrap().unwrap().acknowledged, 3);
    }

    #[test]
    fn detects_other_damage() {
        let intact = ledger();
        let first = LedgerRecord::Ledger { id: 0xab, cluster: CLUSTER }.line().len();
        let last = done("b", 2, 1, 15).line().len();
        // The end of the second-last line is left out: without it the last two lines are one, which looks
        // like a damaged last line.
        for at in 0..intact.len() - last - 1 {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            let found = LedgerContents::parse(&damaged).unwrap_err();
            assert_eq!(found == LedgerDamage::NoLedger, at < first, "byte {at}: {found:?}");
        }

        let long_tail = [&intact[..], &[0; LINE_BYTES + 1]].concat();
        assert_eq!(LedgerContents::parse(&long_tail), Err(LedgerDamage::Line(7)));
        let missing_line = [&intact[..first], &intact[first + LedgerRecord::Run(1).line().len()..]].concat();
        assert_eq!(LedgerContents::parse(&missing_line), Err(LedgerDamage::Line(2)));
        assert_eq!(LedgerContents::parse(b"dear diary\n"), Err(LedgerDamage::NoLedger));
    }

    #[test]
    fn resumes_after_last_intact_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("ledger");
        let torn = ledger().len() - 5;
        fs::write(&path, &ledger()[..torn]).unwrap();

        let (mut ledger, history) = Ledger::open(&path).unwrap();
        assert_eq!(history.unwrap().acknowledged, 2);
        let Err(error) = Ledger::open(&path) else { panic!("two write to it") };
        assert!(error.message.contains("still writing"), "{error}");

        ledger.write(&LedgerRecord::Run(3)).unwrap();
        drop(ledger);
        let history = LedgerContents::read(&path).unwrap().unwrap();
        assert_eq!((history.runs, history.acknowledged), (3, 2));
    }
}
