//! The table of conditions, the most severe first. No property has a default, so an incomplete row does not
//! compile. `docs/alerts.md` explains each condition.

use std::time::Duration;

use super::{Effect, Scope, Severity, Spec};

const HOUR_S: u64 = 3_600;
const DAY_S: u64 = 24 * HOUR_S;

/// Generates `Condition` and the module `thresholds` from rows of the form
/// `Variant("name", severity, scope, effect) { constants }`.
macro_rules! conditions {
    ($($condition:ident($name:literal, $severity:ident, $scope:ident, $effect:ident) { $($threshold:item)* })*) => {
        /// A kind of problem for which the cluster raises an alert.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Condition {
            $($condition),*
        }

        impl Condition {
            /// All conditions, the most severe first.
            pub const ALL: [Condition; [$($name),*].len()] = [$(Condition::$condition),*];

            pub fn spec(self) -> Spec {
                match self {
                    $(Condition::$condition => Spec {
                        name: $name,
                        severity: Severity::$severity,
                        scope: Scope::$scope,
                        effect: Effect::$effect,
                    }),*
                }
            }
        }

        /// The limits at which the conditions begin and end.
        pub mod thresholds {
            use super::*;
            $($($threshold)*)*
        }
    };
}

conditions! {
    NoQuorum("no-quorum", Critical, Cluster, StopsService) {
        /// The time without a leader from which it counts as an outage, and no longer as an election.
        pub const ELECTION_MAX: Duration = Duration::from_secs(15);
    }
    UploadsFailing("uploads-failing", Critical, Cluster, StopsUploads) {
        /// A board that cannot read or store for this long gives the shared address up. An election with the
        /// packaged timing takes less, and so does retention to free space.
        pub const ADDRESS_FAULT: Duration = Duration::from_secs(5);
        /// How long after its last failure a board offers to hold the address again. Without the address it
        /// gets no uploads, so it cannot see its failures end.
        pub const ADDRESS_RETRY: Duration = Duration::from_secs(30);
        /// How long uploads must fail before the alert begins: longer than an election, and than a move of
        /// the shared address.
        pub const UPLOADS_FAILING_MS: u64 = 30_000;
        /// How long a failure counts even if other boards store uploads: its camera may know only that board.
        pub const UPLOAD_FAILURE_RECENT_MS: u64 = 30_000;
    }
    AddressUnheld("address-unheld", Critical, Cluster, StopsUploads) {
        /// How long the shared address may be without a holder. A move of the address takes less.
        pub const UNHELD: Duration = Duration::from_secs(15);
    }
    // The cameras may have been given another address, so it is not known that uploads have stopped.
    SettingsForgotten("settings-forgotten", Critical, Cluster, KeepsServing) {
        /// How long settings may be missing, so that the board that has them in its files can restart.
        pub const FORGOTTEN: Duration = Duration::from_secs(10);
    }
    DataLost("data-lost", Critical, AllKeys, KeepsServing) {}
    StatesDiffer("states-differ", Critical, Cluster, KeepsServing) {}
    ClusterSplit("cluster-split", Critical, Cluster, KeepsServing) {
        /// How long a node may need after its start to find the other cluster again.
        pub const SPLIT_SEARCH_S: u64 = 15;
    }
    MemberSuspect("member-suspect", Critical, Board, DisablesVoter) {}
    DiskFull("disk-full", Critical, Board, DisablesVoter) {
        /// An alert about free space ends 1/n above the threshold at which it began.
        pub const SPACE_HYSTERESIS_DIVISOR: u64 = 16;
    }
    DataInMemory("data-in-memory", Critical, Board, KeepsServing) {}
    CardCloned("card-cloned", Critical, Board, KeepsServing) {}
    BoardDown("board-down", Warning, Board, DisablesVoter) {
        /// A member that is silent for this long is down.
        pub const SILENT: Duration = Duration::from_secs(5);
        /// Only a member that was heard within this time is relied on. A packaged cluster sends heartbeats
        /// every 200 ms, and elects a leader within 2 s.
        pub const CONTACT_FRESH_MS: u64 = 2_000;
    }
    MemberBehind("member-behind", Warning, Board, DisablesVoter) {
        /// A member that lacks more log entries than this is far behind, however fast it advances. Under
        /// load, every member lacks some.
        pub const FAR_BEHIND_ENTRIES: u64 = 1_000;
        /// A voter stays behind if it is far behind for this long, or lacks an entry that is this old.
        pub const BEHIND: Duration = Duration::from_secs(60);
    }
    CannotTakeOver("cannot-take-over", Warning, Board, KeepsServing) {
        /// A board gets this long to follow new settings, and to start its address service.
        pub const UNABLE: Duration = Duration::from_secs(15);
    }
    SettingUnusable("setting-unusable", Warning, Board, KeepsServing) {
        /// How long a setting may be unusable before the alert begins. A port may be in use for a moment.
        pub const UNUSABLE: Duration = Duration::from_secs(10);
    }
    AddressContested("address-contested", Warning, Cluster, KeepsServing) {
        /// How long several boards may hold the address. They do so briefly while it moves, or after a
        /// partition.
        pub const CONTESTED: Duration = Duration::from_secs(60);
    }
    NameUnannounced("name-unannounced", Warning, Cluster, KeepsServing) {
        /// How long the shared name may go unannounced. A board first checks that the name is free.
        pub const UNANNOUNCED: Duration = Duration::from_secs(60);
    }
    DiskDamaged("disk-damaged", Warning, Board, KeepsServing) {
        /// The number of damaged values that raises no alert yet, because one may be chance.
        pub const DAMAGED_VALUES_MAX: u64 = 1;
    }
    DiskNearlyFull("disk-nearly-full", Warning, Board, KeepsServing) {
        /// A disk is nearly full below this multiple of its low mark.
        pub const NEARLY_FULL_FACTOR: u64 = 2;
        /// A disk is also nearly full when buckets without `delete-oldest` may grow by less than 1/n of the
        /// low mark, until that allowance has doubled.
        pub const ALLOWANCE_MIN_DIVISOR: u64 = 2;
    }
    SnapshotNoSpace("snapshot-no-space", Warning, Board, KeepsServing) {}
    SnapshotTooSlow("snapshot-too-slow", Warning, Board, KeepsServing) {}
    DiskCrowded("disk-crowded", Warning, Board, KeepsServing) {}
    HistoryShortened("history-shortened", Warning, Board, KeepsServing) {}
    DiskSlow("disk-slow", Warning, Board, DisablesVoter) {
        /// A disk is slow if the 99th percentile of its syncs exceeds this, and remains so down to half of
        /// it.
        pub const SLOW_SYNC_US: u64 = 1_000_000;
        /// The limit on the median sync when `doctor` probes a disk that has no recent writes. Ordinary cards
        /// take 5 to 30 ms.
        pub const SLOW_PROBE_MS: u64 = 100;
        /// A disk hangs when a write to the log has taken this long. Only that disables a voter.
        pub const HUNG_WRITE: Duration = Duration::from_secs(5);
    }
    UnderVoltage("under-voltage", Warning, Board, KeepsServing) {
        /// A dip is reported for this long, so that a weak supply causes one alert and not many.
        pub const UNDER_VOLTAGE_HOLD: Duration = Duration::from_secs(HOUR_S);
    }
    CameraRefused("camera-refused", Warning, Camera, KeepsServing) {
        /// The number of refusals that the alert needs since the camera's last picture, at all boards
        /// together.
        pub const REFUSALS_MIN: u64 = 3;
        /// The least time between the first and the last of those refusals.
        pub const REFUSALS_SPAN: Duration = Duration::from_secs(120);
        /// The alert begins only this soon after a refusal, because the cause of an older one may be gone.
        pub const REFUSAL_RECENT: Duration = Duration::from_secs(60);
    }
    CameraSilent("camera-silent", Warning, Camera, KeepsServing) {
        /// The longest grace period after an outage or a restart. Each camera gets its own silence limit
        /// again, up to this much.
        pub const CAMERA_GRACE_MAX_S: u64 = 12 * HOUR_S;
    }
    CameraClockWrong("camera-clock-wrong", Warning, Camera, KeepsServing) {}
    RetentionShort("retention-short", Warning, Bucket, KeepsServing) {
        /// Retention is short if the age falls over 1/n below `--keep`. Ages are known only to within a 24th
        /// of `--keep`.
        pub const RETENTION_SLACK_DIVISOR: u64 = 10;
        /// The alert ends once the bucket has deleted nothing early for this long.
        pub const RETENTION_QUIET_S: u64 = DAY_S;
    }
    TrashPurged("trash-purged", Warning, Bucket, KeepsServing) {
        /// How long the alert lasts after the last early purge, so that the owner learns of it.
        pub const PURGE_QUIET_S: u64 = DAY_S;
    }
    BackupOld("backup-old", Warning, AllKeys, KeepsServing) {
        /// The age at which the last backup is too old. By then, nightly backups have failed more than twice.
        pub const BACKUP_OLD_S: u64 = 3 * DAY_S;
    }
    BackupDamaged("backup-damaged", Warning, AllKeys, KeepsServing) {}
    BackupProtected("backup-protected", Warning, AllKeys, KeepsServing) {
        /// The number of lost files that raises the alert. A smaller loss protects a backup too, but is not
        /// worth a notification.
        pub const PROTECTED_LOSS_MIN_FILES: u64 = 20;
        /// This alert and `backup-damaged` end if their directory gets no backup for this long. The directory
        /// may be gone, and then nobody could release its backups.
        pub const PROTECTED_QUIET_S: u64 = 14 * DAY_S;
    }
    // Each mirror has its own limit.
    MirrorBehind("mirror-behind", Warning, AllKeys, KeepsServing) {}
    MirrorBroken("mirror-broken", Warning, AllKeys, KeepsServing) {}
    CertificateInvalid("certificate-invalid", Warning, Board, KeepsServing) {}
    CertificateExpiring("certificate-expiring", Warning, Board, KeepsServing) {
        /// A certificate is expiring in its last two weeks.
        pub const EXPIRING_S: u64 = 14 * DAY_S;
        /// An expiring certificate must also be in the last 1/n of its life. ACME clients renew when a third
        /// is left, even certificates that last a few days.
        pub const EXPIRING_DIVISOR: u64 = 6;
    }
}
