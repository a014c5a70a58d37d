//! What the owner should do about each condition.

use raft::NodeId;
use rules::health::Condition;

/// Returns the standard advice for a condition. `node` is the board that the alert is about, if any.
///
/// Commands name a board by its id, because its name may be ambiguous. They have `sudo`, because on a board
/// only root is logged in to the cluster.
pub fn advice(condition: Condition, node: Option<NodeId>) -> String {
    let old = node.map_or_else(|| "OLD".into(), |id| id.to_string());
    let advice = match condition {
        Condition::NoQuorum => {
            "Check the power and the network of the boards. If most of them are gone for good, see \
             `sudo rusty-kv cluster recover --help`."
        }
        Condition::UploadsFailing => {
            "Fix what `sudo rusty-kv status` names, or run `sudo rusty-kv doctor` on that board. The alert ends when \
             uploads are stored again."
        }
        Condition::AddressUnheld => {
            "If the boards are in another subnet now, as after a new router, choose an address there: \
             `sudo rusty-kv cluster set --shared-address IP`. Otherwise, \
             `systemctl status rusty-kv-address` on each board says why it does not take the address. If the \
             service is off: `sudo systemctl enable --now rusty-kv-address`. If all boards stand by, another VRRP \
             router has the same id, so choose another: `sudo rusty-kv cluster set --router-id N`."
        }
        Condition::SettingsForgotten => {
            "Run that command, so that every board follows. If no camera needs a value any more, set it to `off`."
        }
        Condition::CannotTakeOver => {
            "Fix that before another board fails, because the cameras store nothing while only such boards are up."
        }
        Condition::SettingUnusable => {
            "Choose another value with `sudo rusty-kv cluster set`, or in that board's own configuration if it is set there."
        }
        Condition::AddressContested => {
            "The boards do not hear each other's VRRP packets. Allow IP protocol 112 to 224.0.0.18 in firewalls and \
             access points."
        }
        Condition::NameUnannounced => {
            "The name needs mDNS: set network.mdns = true. In an open cluster, use cluster.expect instead of \
             cluster.peers."
        }
        Condition::CameraRefused => {
            "If its pictures are truncated or its transfers break, check the camera's network and power. Otherwise, \
             check its folder and file names, and the rules of its bucket. The alert ends with its next \
             stored picture."
        }
        Condition::CameraClockWrong => {
            "Set the camera's date and time, and give it a time server (NTP) that it can reach. Its tile on the web \
             page leads to the new pictures."
        }
        Condition::MemberBehind => {
            "`sudo rusty-kv doctor` on that board shows whether its disk is full or slow. If not, its network is \
             probably too slow: use a cable."
        }
        Condition::DataLost => {
            "`sudo rusty-kv status` lists the keys. Restore them from a backup, upload them again, or delete them. \
             A lost version in a trash counts too: `sudo rusty-kv trash empty KEY` deletes all that \
             `sudo rusty-kv trash list KEY` shows, also intact versions."
        }
        Condition::StatesDiffer => {
            "Stop writing, keep every data directory as it is, and report this: it is a bug, or faulty memory."
        }
        Condition::ClusterSplit => {
            "Joining erases the files that only the joining boards have, so first run \
             `sudo rusty-kv backup --stale DIR` on one of them, with DIR on another disk. Then run \
             `sudo rusty-kv token new` on the cluster that stays, and `sudo rusty-kv cluster join TOKEN` on each of \
             them. For an open cluster, see \"Boards that return\" in recovery.md."
        }
        Condition::MemberSuspect => &format!(
            "Replace its card, unless you restored it from an image, and keep the old one until the cluster is \
             healthy. The board returns as a new node. In a closed cluster, run `sudo rusty-kv token new` on a \
             member, and the command that it prints on that board. Then find NEW in `sudo rusty-kv member list`, \
             and run `sudo rusty-kv member replace {old} NEW`. If no majority is left, follow \"A restored image\" in \
             recovery.md instead."
        ),
        Condition::DiskFull | Condition::DiskNearlyFull => {
            "Delete files, or limit a bucket with `sudo rusty-kv bucket set`. `sudo rusty-kv doctor` on that board \
             shows what fills a full disk. If that board also has `disk-crowded`, read that alert first."
        }
        Condition::DataInMemory => {
            "The next reboot erases what that board has stored, so make a backup to a USB disk or another computer \
             first. Then turn the overlay file system off in `sudo raspi-config`, or put its \
             data on a disk. If you want this, set storage.allow_memory."
        }
        Condition::CardCloned => {
            "Stopping the wrong board can end the quorum, so check what `sudo rusty-kv alerts` says just before. \
             \"A copied card\" in members.md has the commands that make a copy a new board."
        }
        Condition::SnapshotNoSpace => {
            "It cannot stand in for another board, so switch all others on. If it has `disk-crowded` too, follow that. \
             Otherwise, delete other programs' files there, but nothing in its data directory, and restart its node. If that \
             is not enough, replace its card with a blank one. Keep the old card until `sudo rusty-kv status` is \
             healthy."
        }
        Condition::SnapshotTooSlow => {
            "Connect the boards by cable, pause the cameras, or free space on that disk. The transfer is repeated \
             by itself."
        }
        Condition::DiskCrowded => {
            "Until that disk holds all files, the cameras stop whenever the cluster needs it, as when another \
             board is off. Check that the board uses the right card, and that its SSD is mounted. Then move other \
             programs' files off that disk, or give the board a larger one."
        }
        Condition::HistoryShortened => {
            "Find those files with `sudo du -xh -d 2 /` on that board, and delete or move them. If they keep \
             growing, up to half of the pictures are evicted."
        }
        Condition::BoardDown => &format!(
            "Check its power and its network, then run `sudo rusty-kv doctor` on it. If it is gone for good, \
             or was wiped: `sudo rusty-kv member replace {old} NEW`."
        ),
        Condition::DiskDamaged => {
            "The node fetches intact copies from the other boards. Make a backup, and replace its card before it \
             damages more."
        }
        Condition::DiskSlow => {
            "Cards become slow before they fail, and when power is short. Check `sudo dmesg` on that board, \
             and replace the card or use an SSD."
        }
        Condition::UnderVoltage => "Use the power supply made for this board, with its own cable.",
        Condition::CameraSilent => {
            "Check the camera's power and network, and the address and password that it uploads with."
        }
        Condition::RetentionShort => {
            "Raise `--max` with `sudo rusty-kv bucket set`, store less, or use larger disks. Or lower `--keep`, which \
             deletes the bucket's files above that age."
        }
        Condition::TrashPurged => {
            "Restore what you need now: `sudo rusty-kv trash list`. Then store less, or use larger disks. Setting the \
             same time again with `sudo rusty-kv bucket set BUCKET --trash TIME` ends this alert, and deletes nothing."
        }
        Condition::BackupProtected => {
            "If that was a mistake, `sudo rusty-kv restore DIR --number N --prefix FOLDER/` brings the deleted files \
             back; a key can be the prefix too. With `--overwrite`, it also reverts every changed file there, so read \
             `--dry-run` first. `sudo rusty-kv backup DIR --release N` ends this alert, and lets that backup be \
             deleted with the lost files."
        }
        Condition::BackupDamaged => {
            "Check the disk and its cable, and replace it if new damage appears. A backup repairs the files that it \
             needs itself; others stay damaged until their backups expire. The alert ends with the first backup after a \
             successful `sudo rusty-kv backup --verify DIR`, which also names any command that a repair needs."
        }
        Condition::BackupOld => {
            "Run `sudo rusty-kv backup DIR`. For nightly backups, check `systemctl list-units 'rusty-kv-backup@*'` \
             on the board with the disk."
        }
        Condition::MirrorBroken => {
            "Check the remote and that its disk is mounted, compare /etc/rusty-kv/mirror on the boards, and test the \
             password. Then, on a board whose settings are right, `sudo rusty-kv mirror adopt NAME` accepts a copy of \
             the cameras that you have emptied. `sudo rusty-kv mirror check NAME --send` instead sends all missing \
             files again, which albums need. A weak key needs a new mirror with a new password instead, \
             and a copy on a full card another disk."
        }
        Condition::MirrorBehind => {
            "`sudo journalctl -u 'rusty-kv-mirror@*'` on a board says why. If you no longer want this mirror: \
             `sudo rusty-kv mirror remove NAME`."
        }
        Condition::CertificateInvalid => {
            "Fix the files that network.https_certificate and network.https_key name on that board. The user \
             rusty-kv must be able to read them. The node reloads them by itself."
        }
        Condition::CertificateExpiring => {
            "Renew it, and check why that was not automatic. The node reloads network.https_certificate by itself."
        }
    };
    advice.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_that_need_root_have_sudo() {
        for text in Condition::ALL.iter().map(|condition| advice(*condition, None)) {
            assert!(!text.contains("`rusty-kv ") && !text.contains("`journalctl "), "{text}");
        }
    }
}
