//! The error of a worker's check or save. Its variant, and never its text, says whether this board sees
//! another copy than the mirror's. Pure.
//!
//! The *copy* is the mirror's files at the remote, and the *marker* is the file that identifies it.

use client::Error;

/// Why a check of the copy, or a save of the position, has failed.
#[derive(Debug)]
pub enum CheckError {
    /// The remote does not show the marker, so it may be another copy.
    OtherCopy(Error),
    /// Any other failure, of the remote or of the cluster.
    Failed(Error),
}

impl CheckError {
    /// Returns whether the worker must end at once, even if that cancels a transfer. `can_read` says whether
    /// the credential may look files up.
    pub fn is_final(&self, can_read: bool) -> bool {
        // Without lookups, a later save could not tell which files went to the other copy meanwhile.
        matches!(self, CheckError::OtherCopy(_)) && !can_read
    }

    /// Returns the reason to print while the check is put off, because a file is in transit.
    pub fn reason_for_delay(&self) -> &str {
        match self {
            // The copy may well be there: to rclone, an FTP folder that cannot be listed is empty.
            CheckError::OtherCopy(_) => "the remote does not show the marker",
            CheckError::Failed(error) => &error.message,
        }
    }

    /// Returns the error to report once the worker has ended.
    pub fn into_error(self) -> Error {
        match self {
            CheckError::OtherCopy(error) | CheckError::Failed(error) => error,
        }
    }
}

impl From<Error> for CheckError {
    fn from(error: Error) -> CheckError {
        CheckError::Failed(error)
    }
}

#[cfg(test)]
mod tests {
    use client::Kind;

    use super::*;
    use crate::commands::mirror::copy::audit::OTHER_COPY;

    fn error_with_text_of_other_copy() -> Error {
        Error::new(Kind::NotExecuted, OTHER_COPY, "")
    }

    #[test]
    fn other_copy_is_final_only_without_lookups() {
        let error = CheckError::OtherCopy(error_with_text_of_other_copy());
        assert!(error.is_final(false));
        assert!(!error.is_final(true));
        assert_eq!(error.reason_for_delay(), "the remote does not show the marker");
        assert_eq!(error.into_error(), error_with_text_of_other_copy());
    }

    #[test]
    fn unrelated_error_with_the_same_text_is_no_other_copy() {
        let error = CheckError::from(error_with_text_of_other_copy());
        assert!(!error.is_final(false));
        assert_eq!(error.reason_for_delay(), OTHER_COPY);
    }
}
