//! Sets aside a node that may have lost data that other nodes rely on, or that *leaves* its cluster for another.
//!
//! Such a node never starts under its id again. Its log, anchor, states, peer list and credentials are
//! set aside, and a new node is created for the same cluster, each step durable before the next:
//!
//! 1. `aside.<n>/`, empty;
//! 2. `aside.<n>.unfinished`: from here on a start is refused, and calling [`DataDir::set_aside`] again
//!    continues where it stopped;
//! 3. these files of the old node move into `aside.<n>/`;
//! 4. a new node is created, beginning with step 2 in `data_dir`;
//! 5. `unverified`: the disk has proven to lose data, so the blobs must be read before they are relied on. A
//!    node that leaves skips this;
//! 6. `aside.<n>.unfinished` is removed: from here on the directory belongs to the new node.

use std::{
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
};

use raft::NodeId;

use super::{
    ANCHOR, CREDENTIALS, DataDir, PEERS, RAFT, SUSPECT, UNVERIFIED, create_log, is_blank, lock, names_in,
};
use crate::{Anchor, AnchorRecord, Error, Formation, SegmentLog, codec, durable, generations::is_state};

pub(super) const ASIDE_PREFIX: &str = "aside.";
const UNFINISHED_SUFFIX: &str = ".unfinished";

/// The reason given when a start is refused between steps 2 and 6.
pub(super) const CUT_SHORT: &str =
    "its files were being set aside for a new node, which was cut short and has to be finished";
/// How the file `suspect` of a node that leaves begins. The id of the cluster that it leaves for follows.
pub(super) const LEAVES_FOR: &str = "the board leaves its cluster, to join ";
const LOST_NAME: &str = "the cluster's name is lost with it";

impl DataDir {
    /// Returns whether the data directory at `path` holds an `aside.<n>` of an earlier node.
    pub fn has_set_aside(path: &Path) -> Result<bool, Error> {
        Ok(names_in(path)?.iter().any(|name| name.starts_with(ASIDE_PREFIX)))
    }

    /// Records durably that the running node in this directory leaves for the cluster `target_id`. Its next start
    /// sets it aside.
    pub fn leave_for(path: &Path, target_id: [u8; 16]) -> Result<(), Error> {
        DataDir::condemn(path, &leaving_reason(target_id))
    }

    /// Returns whether the node that was set aside in `aside` has left its cluster, and has not lost data.
    pub fn has_left(aside: &Path) -> bool {
        fs::read(aside.join(SUSPECT)).is_ok_and(|reason| reason.starts_with(LEAVES_FOR.as_bytes()))
    }

    /// Returns the size of the states and logs of earlier nodes that have left for this cluster.
    pub fn bytes_left_behind(path: &Path, cluster_id: [u8; 16]) -> Result<u64, Error> {
        let mut bytes = 0;
        for aside in asides_in(path)?.iter().filter(|aside| has_left_for(aside, cluster_id)) {
            for part in large_parts(aside)? {
                let files = fs::read_dir(&part).map_err(Error::io("cannot read", &part))?;
                bytes += files
                    .flatten()
                    .filter_map(|file| file.metadata().ok())
                    .map(|meta| meta.len())
                    .sum::<u64>();
            }
        }
        Ok(bytes)
    }

    /// Deletes the states and logs of earlier nodes that have left for this cluster, which the owner has given up.
    pub fn clear_left_behind(path: &Path, cluster_id: [u8; 16]) -> Result<bool, Error> {
        clear(path, |aside| has_left_for(aside, cluster_id))
    }

    /// Deletes the states and logs of earlier nodes that were in this cluster, or have left for it. The caller must
    /// know that the cluster has everything that its own nodes acknowledged. Returns whether there were any.
    pub fn clear_set_aside(path: &Path, cluster_id: [u8; 16]) -> Result<bool, Error> {
        clear(path, |aside| {
            // Either the formation record or the anchor may be damaged, so try both.
            let id_in_log = || Some(SegmentLog::formation_in(&aside.join(RAFT)).ok()?.started?.cluster_id);
            let id_in_anchor = || Anchor::open(&aside.join(ANCHOR)).ok()?.read().cluster_id;
            id_in_log().or_else(id_in_anchor) == Some(cluster_id) || has_left_for(aside, cluster_id)
        })
    }

    /// Moves the files of this directory's node out of the way, except blobs and reserve, and
    /// creates a new node for the cluster of the same name. Returns the directory with the old node's files.
    /// If a crash interrupts this, another call completes it and keeps the new id of the first call.
    pub fn set_aside(path: &Path, new_node: NodeId) -> Result<PathBuf, Error> {
        if !path.exists() {
            return Err(Error::Uninhabited { path: path.into() });
        }
        let _lock = lock(path)?;

        let (aside, newcomer) = match unfinished_aside(path)? {
            Some(unfinished) => unfinished,
            None => begin_aside(path, new_node)?,
        };

        // If an interrupted call has already created the new node's log, that log must not be moved.
        let has_new_log =
            SegmentLog::formation_in(&path.join(RAFT)).is_ok_and(|formation| formation.node == newcomer.node);
        if !has_new_log {
            move_parts(path, &aside)?;
            create_log(path, newcomer.node, &newcomer.cluster_name)?;
        }
        Anchor::create(&path.join(ANCHOR), AnchorRecord::blank(newcomer.node))?;

        if !DataDir::has_left(&aside) {
            durable::replace_file(&path.join(UNVERIFIED), b"")?;
        }
        durable::unlink(&unfinished_path(&aside))?;
        log::warn!(aside:% = aside.display(), node:% = newcomer.node; "a node's files are set aside; a new node replaces it");
        Ok(aside)
    }
}

fn leaving_reason(target_id: [u8; 16]) -> String {
    format!("{LEAVES_FOR}{:032x}", u128::from_be_bytes(target_id))
}

fn has_left_for(aside: &Path, cluster_id: [u8; 16]) -> bool {
    fs::read(aside.join(SUSPECT)).is_ok_and(|reason| reason == leaving_reason(cluster_id).as_bytes())
}

fn asides_in(path: &Path) -> Result<Vec<PathBuf>, Error> {
    Ok(names_in(path)?
        .iter()
        .filter(|name| name.starts_with(ASIDE_PREFIX))
        .map(|name| path.join(name))
        .collect())
}

/// Returns the directories of the states and of the log in `aside`.
fn large_parts(aside: &Path) -> Result<Vec<PathBuf>, Error> {
    let states = names_in(aside)?.into_iter().filter(|name| is_state(OsStr::new(name)));
    Ok(states.chain([RAFT.into()]).map(|name| aside.join(name)).filter(|part| part.is_dir()).collect())
}

/// Deletes the states and logs in each `aside.<n>/` that `is_obsolete`. Returns whether there were any.
fn clear(path: &Path, is_obsolete: impl Fn(&Path) -> bool) -> Result<bool, Error> {
    let mut has_cleared = false;
    for aside in asides_in(path)?.iter().filter(|aside| is_obsolete(aside)) {
        for part in large_parts(aside)? {
            fs::remove_dir_all(&part).map_err(Error::io("cannot remove", &part))?;
            has_cleared = true;
        }
    }
    Ok(has_cleared)
}

/// Returns the directory that a suspect's files are being moved to, and the identity of the node that
/// replaces it. `None` if no setting aside is in progress.
pub(super) fn unfinished_aside(path: &Path) -> Result<Option<(PathBuf, Formation)>, Error> {
    for name in names_in(path)? {
        if let Some(aside) =
            name.strip_suffix(UNFINISHED_SUFFIX).filter(|aside| aside.starts_with(ASIDE_PREFIX))
        {
            let marker = path.join(&name);
            let bytes = fs::read(&marker).map_err(Error::io("cannot read", &marker))?;
            return Ok(Some((path.join(aside), codec::unseal(&marker, &bytes)?)));
        }
    }
    Ok(None)
}

/// Runs steps 1 and 2. Returns the empty `aside.<n>/` and the identity of the new node.
fn begin_aside(path: &Path, new_node: NodeId) -> Result<(PathBuf, Formation), Error> {
    if is_blank(path)? {
        return Err(Error::Uninhabited { path: path.into() });
    }

    let cluster_name = match SegmentLog::formation_in(&path.join(RAFT)) {
        Ok(formation) => formation.cluster_name,
        // The name may stay empty: at startup, a node without a cluster takes the configured name.
        Err(Error::Corrupt { .. }) if SegmentLog::has_formation_in(&path.join(RAFT)) => String::new(),
        Err(Error::Corrupt { what, detail }) => {
            return Err(Error::Corrupt { what, detail: format!("{detail}; {LOST_NAME}") });
        }
        Err(error) => return Err(error),
    };
    let newcomer = Formation { node: new_node, cluster_name, promised: None, started: None };

    // The newest directory must have the highest number, even if older ones were deleted. An empty one was
    // left by a crash and is used again.
    let last =
        names_in(path)?.iter().filter_map(|name| name.strip_prefix(ASIDE_PREFIX)?.parse::<u64>().ok()).max();
    let aside_path = |number: u64| path.join(format!("{ASIDE_PREFIX}{number}"));
    let is_empty = |aside: &PathBuf| fs::read_dir(aside).is_ok_and(|mut items| items.next().is_none());
    let aside = last.map(aside_path).filter(is_empty).unwrap_or_else(|| aside_path(last.unwrap_or(0) + 1));

    durable::create_dirs(&aside)?;
    durable::replace_file(&unfinished_path(&aside), &codec::seal(&newcomer))?;
    Ok((aside, newcomer))
}

/// Moves the old node's files into `aside` (step 3), or those that are still left after a crash.
fn move_parts(path: &Path, aside: &Path) -> Result<(), Error> {
    for name in names_in(path)? {
        if [RAFT, ANCHOR, SUSPECT, PEERS, CREDENTIALS].contains(&name.as_str()) || is_state(OsStr::new(&name))
        {
            let part = path.join(&name);
            fs::rename(&part, aside.join(&name)).map_err(Error::io("cannot move", &part))?;
        }
    }

    durable::sync_dir(aside)?;
    durable::sync_dir(path)
}

/// Returns the path of the marker file `aside.<n>.unfinished`.
fn unfinished_path(aside: &Path) -> PathBuf {
    let mut path = aside.as_os_str().to_owned();
    path.push(UNFINISHED_SUFFIX);
    path.into()
}

#[cfg(test)]
mod tests {
    use raft::HardState;

    use super::*;
    use crate::{
        LogStore as _, MemGenerations,
        data_dir::{
            BLOBS, RAFT_TEMP, RESERVE,
            tests::{ME, OTHER, one_entry, open, promise},
        },
        testing::{Scratch, copy_as_killed},
    };

    const NEW: NodeId = NodeId(21);

    /// Creates the directory of a stopped node that has every kind of file, including a blob.
    fn used_dir() -> Scratch {
        let scratch = Scratch::create();
        let opened = open(&scratch, ME).unwrap();
        opened.log.persist(&[one_entry()]).unwrap();
        fs::create_dir(opened.dir.state_path()).unwrap();
        fs::create_dir(opened.dir.blobs_path()).unwrap();
        fs::write(opened.dir.blobs_path().join("x"), "blob").unwrap();
        fs::write(opened.dir.reserve_path(), "").unwrap();
        fs::write(scratch.join(PEERS), "").unwrap();
        scratch
    }

    /// Asserts that `path` holds the blank node `NEW` with the old blobs, and `aside` the old node's files.
    fn assert_new_node(path: &Path, aside: &Path) {
        let opened = open(path, ME).unwrap();
        assert!(!opened.created);
        assert_eq!(opened.formation, Formation { node: NEW, promised: None, ..promise() });
        assert_eq!(*opened.anchor.read(), AnchorRecord::blank(NEW));
        assert_eq!((opened.log.last_index(), opened.log.hard_state()), (0, HardState::default()));

        assert_eq!(fs::read(path.join(BLOBS).join("x")).unwrap(), b"blob");
        assert!(path.join(RESERVE).exists());
        assert!(opened.dir.has_unverified_blobs(), "who is killed while reading them reads them again");

        for moved in [PEERS, SUSPECT, "state.0"] {
            assert!(!path.join(moved).exists(), "{moved} is the old node's");
        }
        for kept in [PEERS, "state.0", RAFT] {
            assert!(aside.join(kept).exists(), "{kept} is kept aside");
        }
    }

    #[test]
    fn a_suspect_is_refused_until_it_is_set_aside() {
        let scratch = used_dir();
        let running = open(&scratch, ME).unwrap();
        DataDir::condemn(running.dir.path(), "node 3 remembers more").unwrap();
        drop(running);

        for _ in 0..2 {
            let error = open(&scratch, ME).map(|_| ()).unwrap_err();
            assert!(
                matches!(&error, Error::Suspect { reason, .. } if reason == "node 3 remembers more"),
                "{error}"
            );
            assert!(error.is_amnesia());
        }
        let forget = DataDir::forget_formation(&scratch, OTHER, &MemGenerations::new());
        assert!(matches!(forget, Err(Error::Suspect { .. })));

        let aside = DataDir::set_aside(&scratch, NEW).unwrap();
        assert_eq!(aside, scratch.join("aside.1"));
        assert_new_node(&scratch, &aside);
        assert_eq!(fs::read(aside.join(SUSPECT)).unwrap(), b"node 3 remembers more");
        let old = SegmentLog::open(&aside.join(RAFT)).unwrap();
        assert_eq!((old.formation().unwrap().node, old.last_index()), (ME, 1));
    }

    #[test]
    fn a_second_suspect_is_set_aside_beside_the_first() {
        let scratch = used_dir();
        DataDir::set_aside(&scratch, OTHER).unwrap();
        fs::create_dir(scratch.join("aside.2")).unwrap();
        fs::write(scratch.join(PEERS), "").unwrap();
        fs::create_dir(scratch.join("state.0")).unwrap();

        let aside = DataDir::set_aside(&scratch, NEW).unwrap();
        assert_eq!(aside, scratch.join("aside.2"), "an empty one is free");
        assert_new_node(&scratch, &aside);
        assert_eq!(SegmentLog::open(&aside.join(RAFT)).unwrap().formation().unwrap().node, OTHER);
        assert!(scratch.join("aside.1").join(RAFT).exists());

        fs::remove_dir_all(scratch.join("aside.1")).unwrap();
        assert_eq!(
            DataDir::set_aside(&scratch, OTHER).unwrap(),
            scratch.join("aside.3"),
            "the newest has the highest number"
        );
    }

    #[test]
    fn interrupted_set_aside_is_completed() {
        let start = used_dir();
        DataDir::condemn(&start, "why").unwrap();

        // Running the first few of these steps leaves what a crash at that point would leave.
        let steps: [&dyn Fn(&Path); 8] = [
            &|path| fs::create_dir(path.join("aside.1")).unwrap(),
            &|path| drop(begin_aside(path, NEW).unwrap()),
            &|path| fs::rename(path.join(SUSPECT), path.join("aside.1").join(SUSPECT)).unwrap(),
            &|path| fs::rename(path.join(RAFT), path.join("aside.1").join(RAFT)).unwrap(),
            &|path| fs::rename(path.join(ANCHOR), path.join("aside.1").join(ANCHOR)).unwrap(),
            &|path| move_parts(path, &path.join("aside.1")).unwrap(),
            &|path| fs::create_dir(path.join(RAFT_TEMP)).unwrap(),
            &|path| create_log(path, NEW, "home").unwrap(),
        ];

        for done in 0..=steps.len() {
            let scratch = Scratch::create();
            copy_as_killed(&start, &scratch);
            steps[..done].iter().for_each(|step| step(&scratch));
            let error = open(&scratch, ME).map(|_| ()).unwrap_err();
            assert!(matches!(error, Error::Suspect { .. }), "after {done} steps: {error}");

            // The finishing call brings a new id of its own, which is ignored if an earlier call has already
            // recorded one.
            let brought = if done < 2 { NEW } else { OTHER };
            let aside = DataDir::set_aside(&scratch, brought).unwrap();
            assert_new_node(&scratch, &aside);
        }
    }

    #[test]
    fn what_a_disk_spoiled_or_lost_can_be_set_aside() {
        let spoilt_log = used_dir();
        fs::write(spoilt_log.join(RAFT).join("log.00000000000000000000"), "rot").unwrap();
        let lost_log_file = used_dir();
        fs::remove_file(lost_log_file.join(RAFT).join("log.00000000000000000000")).unwrap();
        let lost_anchor = used_dir();
        fs::remove_file(lost_anchor.join(ANCHOR)).unwrap();
        let spoilt_anchor = used_dir();
        fs::write(spoilt_anchor.join(ANCHOR), "rot").unwrap();

        for scratch in [spoilt_log, lost_log_file, lost_anchor, spoilt_anchor] {
            let error = open(&scratch, ME).map(|_| ()).unwrap_err();
            assert!(error.is_amnesia(), "{error}");
            let aside = DataDir::set_aside(&scratch, NEW).unwrap();
            assert_new_node(&scratch, &aside);
        }
    }

    #[test]
    fn a_damaged_formation_record_is_set_aside() {
        let scratch = used_dir();
        fs::write(scratch.join(RAFT).join("formation"), "rot").unwrap();
        assert!(open(&scratch, ME).map(drop).unwrap_err().is_amnesia());
        DataDir::set_aside(&scratch, NEW).unwrap();
        assert_eq!(open(&scratch, OTHER).unwrap().formation.node, NEW);
    }

    #[test]
    fn only_the_remains_of_the_same_cluster_are_cleared() {
        let scratch = used_dir();
        let record = AnchorRecord { cluster_id: Some([7; 16]), ..AnchorRecord::blank(ME) };
        Anchor::create(&scratch.join(ANCHOR), record).unwrap();
        let aside = DataDir::set_aside(&scratch, NEW).unwrap();
        let has_data = || [RAFT, "state.0"].map(|name| aside.join(name).exists());

        assert!(!DataDir::clear_set_aside(&scratch, [8; 16]).unwrap());
        assert_eq!(has_data(), [true; 2]);

        assert!(DataDir::clear_set_aside(&scratch, [7; 16]).unwrap());
        assert_eq!(has_data(), [false; 2]);
        assert!(DataDir::has_set_aside(&scratch).unwrap(), "the node must still not form a cluster");
        assert!(!DataDir::clear_set_aside(&scratch, [7; 16]).unwrap());
    }

    #[test]
    fn a_node_that_leaves_is_cleared_only_for_its_target() {
        let scratch = used_dir();
        DataDir::leave_for(&scratch, [8; 16]).unwrap();
        assert!(open(&scratch, ME).map(drop).unwrap_err().is_amnesia());
        let aside = DataDir::set_aside(&scratch, NEW).unwrap();
        assert!(!open(&scratch, ME).unwrap().dir.has_unverified_blobs());

        assert_eq!(DataDir::bytes_left_behind(&scratch, [9; 16]).unwrap(), 0);
        assert!(!DataDir::clear_left_behind(&scratch, [9; 16]).unwrap());
        assert!(!DataDir::clear_set_aside(&scratch, [9; 16]).unwrap());

        assert!(DataDir::bytes_left_behind(&scratch, [8; 16]).unwrap() > 0);
        assert!(DataDir::clear_set_aside(&scratch, [8; 16]).unwrap());
        assert!(!aside.join(RAFT).exists() && scratch.join(BLOBS).join("x").exists());
    }

    #[test]
    fn ambiguous_damage_is_not_set_aside() {
        let unmounted = used_dir();
        fs::remove_dir_all(unmounted.join(RAFT)).unwrap();
        let error = open(&unmounted, ME).map(|_| ()).unwrap_err();
        assert!(!error.is_amnesia(), "{error}");
        assert!(matches!(DataDir::set_aside(&unmounted, NEW), Err(Error::Foreign { .. })));

        let nameless = used_dir();
        fs::remove_file(nameless.join(RAFT).join("formation")).unwrap();
        let error = DataDir::set_aside(&nameless, NEW).unwrap_err();
        assert!(error.to_string().contains("name is lost"), "{error}");

        for nobody in [Scratch::create().join("mistyped"), Scratch::create().to_path_buf()] {
            assert!(matches!(DataDir::set_aside(&nobody, NEW), Err(Error::Uninhabited { .. })));
        }
        let blank = Scratch::create();
        assert!(matches!(DataDir::set_aside(&blank, NEW), Err(Error::Uninhabited { .. })));
    }
}
