//! The key prefix of every kind of record in the state store. None begins with another, so the records of one kind
//! never show up in a scan of another. Clients reach only those under [`KEYS`], whatever bytes their keys contain.
//!
//! Each comment has the form "rest of the key -> value", or names only the value if the prefix is the whole
//! key. A number in parentheses is the feature level from which the record or its format exists. A *revision*
//! is the log index of a write, and an *ordinal* tells the writes of one transaction apart.

/// The ordinal that marks a moved value. No transaction writes enough values to reach it.
pub const MOVED_ORDINAL: u16 = u16::MAX;

/// Defines a constant for each prefix, and the list `$all` of them for the test below.
macro_rules! prefixes {
    ($all:ident: $type:ty; $($(#[$doc:meta])* $name:ident = $prefix:literal;)*) => {
        $($(#[$doc])* pub(super) const $name: $type = $prefix;)*
        #[cfg(test)]
        const $all: &[$type] = &[$($name),*];
    };
}

// The kinds with many records have a prefix of one byte.
prefixes! { BYTES: u8;
    /// key -> its [`Record`](super::Record), of format 2 with metadata (1), 3 from a transaction (3), 4 with a
    /// separate value (4), or 5 with the value of another write (9).
    KEYS = b'k';
    /// revision, ordinal -> a value that is stored separately from the record of its key (4).
    VALUES = b'v';
    /// two bytes of a hash, revision, ordinal -> the records that share that value (9).
    SHARERS = b'y';
    /// blob hash, key -> the blob's size; one for each key that refers to the blob.
    REFERENCES = b'r';
    /// blob hash, list, part number -> the blob's size; one for each part that refers to the blob (1).
    PART_REFERENCES = b'q';
    /// blob hash, id, key -> the blob's size; one for each entry of a trash that refers to the blob (8).
    TRASH_REFERENCES = b'w';
    /// list, part number -> a part of an upload or of a value; without a number: the key (1).
    LISTS = b'p';
    /// id -> an open upload (1).
    UPLOADS = b'u';
    /// name -> a bucket (1), of format 2 with rules (2).
    BUCKETS = b'b';
    /// bucket -> its usage; bucket "/" revision (2), and the ordinal in a transaction (3) -> a value, by age.
    AGES = b'o';
    /// bucket "/" revision of a move -> the revision and ordinal with which the moved value first arrived
    /// (8).
    MOVES = b'n';
    /// expiry time, key -> a key that is deleted at that time (3).
    EXPIRIES = b'e';
    /// session id -> its last write and the outcome.
    SESSIONS = b's';
    /// node id -> the index of the change that removed the node.
    REMOVED = b'x';
}

prefixes! { NAMES: &[u8];
    /// The newest configuration applied.
    MEMBERSHIP = b"mmembership";
    /// The state hash and counters at the applied index.
    COUNTERS = b"mtally";
    /// The active feature level (1).
    ACTIVE_LEVEL = b"mlevel";
    /// The expiry clock, by which values and uploads expire (1).
    CLOCK = b"mclock";
    /// bucket -> the latest arrival among the values that its rules have deleted (13).
    EVICTION_MARKS = b"mevicted";
    /// The last complete backup (3).
    BACKUP = b"mbackup";
    /// The backups that are protected because of a large loss (9).
    PROTECTED_BACKUPS = b"mprotected";
    /// What is damaged in backup directories, and which folders their protected backups have lost (10).
    BACKUP_FINDINGS = b"mfindings";
    /// name -> a lock that somebody holds (3).
    LOCKS = b"l";
    /// How many locks are held (3).
    LOCK_COUNT = b"mlocks";
    /// How far fencing numbers are ahead of log indexes (5).
    FENCE_OFFSET = b"mfence";

    /// The authorities with their private keys, the voters wanted and the cluster time.
    TRUST = b"tcluster";
    /// id -> what a token grants, until when and how often; it may name its logins (7).
    TOKENS = b"ttoken";
    /// client id -> a login, and whether it is revoked (7).
    LOGINS = b"tlogin";
    /// id -> an access key (1).
    ACCESS_KEYS = b"akey";
    /// Digests of the ids of the last access keys that were revoked (5).
    REVOKED_KEYS = b"arevoked";
    /// id -> the last rotation of an access key (7).
    ROTATIONS = b"arotated";
    /// id -> the browsers that have logged out of an access key (12).
    LOGOUTS = b"alogouts";
    /// "l" and a client id, or "k" and the id of an access key -> when it was last used (7).
    LAST_USED = b"aused";
    /// The authority for https (1), whose certificate may be a chain of two (6).
    HTTPS_AUTHORITY = b"aauthority";
    /// The secret for upload ids, once the first authority for https is replaced (6).
    UPLOAD_SECRET = b"auploads";
    /// bucket -> its CORS rules (6).
    CORS = b"h";

    /// bucket -> its trash, which may outlive it (8), in a second format (9).
    TRASHES = b"gs";
    /// key with escaped zeros, two zeros, id -> a value in a trash (8), in a second (9) or third format (12).
    TRASH_ENTRIES = b"ge";
    /// bucket "/" list, the arrival in the age index, id -> the entry's key in the list of all, else nothing (8).
    TRASH_LISTS = b"gl";

    /// name -> a camera (6).
    CAMERAS = b"acamera";
    /// name -> when a camera's last picture arrived, and its longest pauses (8).
    ARRIVALS = b"aarrivals";
    /// alert "/" subject -> when that alert last began and ended (7).
    INCIDENTS = b"mincident";
    /// id -> a receiver of notifications, with its outbox (7).
    RECEIVERS = b"areceiver";
    /// name -> a mirror, with its position (8).
    MIRRORS = b"mmirror";
    /// The settings that cameras rely on (9).
    SETTINGS = b"msettings";
    /// The last id of a receiver (7).
    LAST_RECEIVER = b"mreceivers";

    /// How far older keys have been added to the index of pictures (6).
    INDEX_BUILD = b"ib";
    /// key -> how it was indexed, so that a delete derives nothing again (6).
    INDEX_KEYS = b"ik";
    /// camera -> its totals (6).
    INDEX_CAMERAS = b"ic";
    /// camera, list, time, arrival, revision, ordinal -> a picture and its name (6).
    INDEX_LISTS = b"il";
    /// camera, hour -> how many of its pictures were taken in that hour (6).
    INDEX_HOURS = b"ih";
    /// How far older keys have been added to the albums (8).
    INDEX_ALBUM_BUILD = b"im";
    /// album -> how many files it has (8).
    INDEX_ALBUMS = b"ia";
    /// album, whether the time is in UTC, time, name -> a picture or a video (8).
    INDEX_TIMELINES = b"it";
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_prefix_begins_with_another() {
        let mut all: Vec<&[u8]> = super::BYTES.chunks(1).chain(super::NAMES.iter().copied()).collect();
        all.sort();
        for pair in all.windows(2) {
            assert!(!pair[1].starts_with(pair[0]), "{}", pair[1].escape_ascii());
        }
    }
}
