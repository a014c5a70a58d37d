//! Proposes generated samples of the commands that simulated clients do not cover, so that every kind of
//! command meets crashes, snapshots and changes of leader.

use ::samples::{Draw, Kind};
use replica::{Command, Input};

use super::{clients::TicketOwner, world::World};
use crate::properties::Verdict;

/// The most samples in one burst. Several are proposed at once, so that members apply them in different
/// batches.
const BURST_MAX: usize = 4;

/// Whether commands of this kind are proposed as samples. The other kinds are left to the rest of the
/// simulation, which uses keys and ids that the properties follow.
fn is_sampled(kind: Kind) -> bool {
    use Kind::*;
    match kind {
        Put | PutExpiring | Store | StoreUntil | Restore | Delete | Copy | Move | Transact | Collect
        | Level | Clock | IndexPictures | Found | AddToken | AddNamedToken | RevokeToken | UseToken
        | ClusterTime | BeginUpload | Part | AbortUpload | CompleteUpload | TakeLock | FreeLock
        | ExpireLock | ListOlder | Retire | Undelete | SetTrash | EmptyTrash | PurgeDue | PurgeForSpace
        | PurgeShortLived | DeleteMoved => false,
        Backup | IndexAlbums | AddAuthority | DropAuthority | ShowNewest | WantVoters | MakeBucket
        | RemoveBucket | SetRules | SetCors | AddKey | RevokeKey | RotateKey | HttpsAuthority
        | ReplaceAuthority | UploadHeader | RaiseFence | AddCamera | RemoveCamera | RestoreCamera
        | SetCamera | BeginIncident | EndIncident | AddReceiver | AddChatReceiver | RemoveReceiver
        | AdvanceReceiver | IssueLogin | RevokeLogin | RestoreLogins | LoginUsed | KeyUsed | StartMirror
        | SaveMirror | ProveMirror | RemoveMirror | SetSettings | RememberSettings | ProtectedBackups
        | BackupFindings | LogOut => true,
    }
}

impl World {
    /// Gives the leader a burst of random sample commands.
    pub(super) fn propose_samples(&mut self, leader: usize, seed: u64) -> Verdict {
        let mut draw = Draw::new(seed);
        let kinds: Vec<Kind> = Kind::ALL.iter().copied().filter(|kind| is_sampled(*kind)).collect();
        let mut kind = draw.pick(&kinds);

        for _ in 0..=draw.below(BURST_MAX) {
            let Some(member) = self.boards[leader].member() else { break };
            let command =
                Command { session: None, operation: kind.sample(&member.state, &mut draw), origin: None };
            let ticket = self.issue_ticket(TicketOwner::Admin, leader);
            self.count_event(8, leader as u64);
            self.feed(leader, Input::Write { ticket, command, acks: None })?;

            if draw.below(2) == 0 {
                kind = draw.pick(&kinds);
            }
        }
        Ok(())
    }
}
