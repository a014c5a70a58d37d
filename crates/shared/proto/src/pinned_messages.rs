//! The error messages that 0.11.0 recognizes by their text, because it neither sends nor reads a [`Cause`].
//!
//! Nodes must send them unchanged, and recognize them, as long as 0.11.0 has to work beside this version. This
//! module goes with the next release; nothing else may match the text of an error.

use crate::v1::Cause;

pub const SPACE_RESERVED: &str = "the remaining disk space is reserved for the buckets with delete-oldest, so that \
     cameras can go on; delete files of other buckets, use larger disks, or lower `--max` of such a bucket if \
     `rusty-kv bucket list` shows that it is large";
pub const OVER_BUDGET: &str = "the disks are full, and an upload that does not announce its size may displace only a \
     tenth of the pictures; send the file with `rusty-kv upload KEY FILE`, which announces it";
/// The refusal of a board. A client gets other advice.
pub const TOKEN_UNKNOWN: &str = "this token is not known here: it was revoked or belongs to another cluster; \
     `rusty-kv token new` makes one";

/// Returns the cause of an error that has arrived without one.
pub fn cause_of(message: &str) -> Cause {
    match message {
        SPACE_RESERVED | OVER_BUDGET => Cause::SpaceReserved,
        TOKEN_UNKNOWN => Cause::TokenUnknown,
        _ => Cause::Unspecified,
    }
}

/// Corrects the refusal of a client's token by a node of 0.11.0, which advises a token for boards.
pub fn with_client_advice(message: &str) -> String {
    message.replace("token new`", "token new --client`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_those_of_0_11_0() {
        let released = [
            "the remaining disk space is reserved for the buckets with delete-oldest, so that cameras can go on; \
             delete files of other buckets, use larger disks, or lower `--max` of such a bucket if `rusty-kv \
             bucket list` shows that it is large",
            "the disks are full, and an upload that does not announce its size may displace only a tenth of the \
             pictures; send the file with `rusty-kv upload KEY FILE`, which announces it",
            "this token is not known here: it was revoked or belongs to another cluster; `rusty-kv token new` \
             makes one",
        ];
        assert_eq!(released.map(cause_of), [Cause::SpaceReserved, Cause::SpaceReserved, Cause::TokenUnknown]);
    }

    #[test]
    fn client_is_advised_a_client_token_once() {
        let corrected = with_client_advice(TOKEN_UNKNOWN);
        assert!(corrected.ends_with("`rusty-kv token new --client` makes one"));
        assert_eq!(with_client_advice(&corrected), corrected);
    }
}
