//! The limit on open files and sockets.
//!
//! A shell gives a process 1,024 descriptors, which is as many as clients may have connections: many clients
//! would leave none for nodes and files. So the node raises the limit as far as the system allows.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The highest limit to ask for, as some systems set no hard limit. It is more than a node ever needs.
const DESCRIPTORS_MAX: u64 = 65_536;
/// Descriptors for connections of nodes, files of the database, and blobs.
const SPARE_DESCRIPTORS: u64 = 512;

/// Raises the soft limit to the hard one, up to `DESCRIPTORS_MAX`. Returns the resulting limit if it is too
/// low for `connections` clients, and `None` if it is enough.
pub fn raise(connections: usize) -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let target = limit.maximum.unwrap_or(DESCRIPTORS_MAX).min(DESCRIPTORS_MAX);
    let current = limit.current.unwrap_or(DESCRIPTORS_MAX);

    let is_raised = current < target
        && setrlimit(Resource::Nofile, Rlimit { current: Some(target), maximum: limit.maximum }).is_ok();
    let current = if is_raised { target } else { current };
    (current < SPARE_DESCRIPTORS + connections as u64).then_some(current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_is_as_high_as_the_system_allows() {
        raise(0);
        let now = getrlimit(Resource::Nofile);
        let most = now.maximum.unwrap_or(DESCRIPTORS_MAX).min(DESCRIPTORS_MAX);
        assert!(now.current.is_none_or(|current| current >= most), "{now:?}");
        assert_eq!(
            raise(usize::MAX >> 1),
            now.current.or(Some(DESCRIPTORS_MAX)),
            "so many connections are too many for any system"
        );
    }
}
