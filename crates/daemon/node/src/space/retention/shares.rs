//! The cameras' shares: eviction skips the files of a camera that holds less than its share, so that a busy camera
//! cannot erase the history of a quiet one.
//!
//! A camera is one of `camera add`. Only the files that the picture index counts below its folder are its own. All
//! shares together are a quarter of the bucket's space.

use replica::{
    Error, levels,
    state::{self, AgeEntry},
};
use storage::StateStore;

use crate::space::disk::planted::{Bug, is_planted};

/// The shares of all cameras add up to 1/n of the space.
const SHARES_DIVISOR: u64 = 4;

/// The index of a camera in the list of folders. The number of cameras stands for all files without a share.
pub type Owner = usize;

/// How much each camera of one bucket holds, while files are chosen for eviction.
pub struct Shares<'a> {
    folders: &'a [Vec<u8>],
    /// The size of each camera's files that are not chosen yet. Empty if the shares are 0.
    held_bytes: Vec<u64>,
    share_bytes: u64,
}

/// Returns the folders of the cameras that have a share. None has before the state records how far eviction has
/// come, or while the picture index is being built.
pub fn camera_folders(state: &dyn StateStore) -> Result<Vec<Vec<u8>>, Error> {
    let cameras = state::cameras(state)?;
    let have_shares = !cameras.is_empty()
        && state::level(state)? >= levels::EVICTION_MARKS
        && state::has_picture_index(state)?
        && state::has_albums(state)?
        && !is_planted(Bug::NoShares);
    Ok(cameras.iter().filter(|_| have_shares).map(|camera| camera.folder().into_bytes()).collect())
}

impl<'a> Shares<'a> {
    /// Reads how much the cameras with these `folders` hold. `space_bytes` is the bucket's maximum size or the peak.
    /// With 0, no file is protected.
    pub fn read(
        state: &dyn StateStore,
        folders: &'a [Vec<u8>],
        space_bytes: u64,
    ) -> Result<Shares<'a>, Error> {
        let share_bytes = space_bytes / SHARES_DIVISOR / folders.len().max(1) as u64;
        let protected = folders.iter().filter(|_| share_bytes > 0);
        let held_bytes =
            protected.map(|folder| state::indexed_bytes(state, folder)).collect::<Result<_, _>>()?;
        Ok(Shares { folders, held_bytes, share_bytes })
    }

    pub fn owner_of(&self, state: &dyn StateStore, file: &AgeEntry) -> Result<Owner, Error> {
        let counted_in = state::camera_of(&file.key);
        match self.folders.iter().position(|folder| counted_in.starts_with(folder)) {
            Some(camera) if state::is_indexed(state, &file.key)? => Ok(camera),
            _ => Ok(self.folders.len()),
        }
    }

    /// Returns whether the next file of `owner` may be evicted.
    pub fn is_evictable(&self, owner: Owner) -> bool {
        self.held_bytes.get(owner).is_none_or(|held_bytes| *held_bytes >= self.share_bytes)
    }

    /// Records that a file of `owner` with this size is chosen.
    pub fn deduct(&mut self, owner: Owner, bytes: u64) {
        if let Some(held_bytes) = self.held_bytes.get_mut(owner)
            && !is_planted(Bug::ShareJudgedOnce)
        {
            *held_bytes = held_bytes.saturating_sub(bytes);
        }
    }
}
