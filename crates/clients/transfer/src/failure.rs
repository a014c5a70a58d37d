//! Decides which errors end a transfer of many files.

use client::{Error, Kind, Reason};

/// Whether an error would also hit all remaining files, so that the command should stop.
pub fn is_fatal(error: &Error) -> bool {
    match (error.kind, error.reason) {
        (Kind::NotExecuted, Reason::BlobMissing | Reason::Changed | Reason::HashMismatch) => false,
        (Kind::NotExecuted | Kind::Unknown | Kind::Usage, _) => true,
        (Kind::Rejected, reason) => matches!(
            reason,
            Reason::Permission
                | Reason::NotAdmitted
                | Reason::OtherCluster
                | Reason::ClusterRecovered
                | Reason::Removed
                | Reason::ProtocolVersion
        ),
        (Kind::File | Kind::OutputClosed | Kind::Verification, _) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_bad_file_stops_nothing_and_a_missing_cluster_does() {
        for (kind, reason, expected) in [
            (Kind::File, Reason::Unspecified, false),
            (Kind::Rejected, Reason::KeySize, false),
            (Kind::Verification, Reason::HashMismatch, false),
            (Kind::NotExecuted, Reason::BlobMissing, false),
            (Kind::NotExecuted, Reason::NoLeader, true),
            (Kind::NotExecuted, Reason::NoRoom, true),
            (Kind::Unknown, Reason::TimedOut, true),
            (Kind::Rejected, Reason::Permission, true),
        ] {
            assert_eq!(is_fatal(&Error::new(kind, "m", "").because(reason)), expected, "{kind:?} {reason:?}");
        }
    }
}
