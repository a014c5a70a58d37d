//! Batches committed entries while no request waits for them. No I/O.
//!
//! A follower learns a new commit index with each append. Waking the apply thread and writing a batch costs more
//! than applying a small entry. So unless a request is waiting at this node, at most one job starts per tick.

use replica::ApplyJob;

/// Holds a job back until the next tick at most.
#[derive(Default)]
pub(super) struct ApplyPace {
    held: Option<ApplyJob>,
    /// Whether a job has started in this tick.
    has_started: bool,
}

impl ApplyPace {
    pub fn tick(&mut self) {
        self.has_started = false;
    }

    pub fn is_holding(&self) -> bool {
        self.held.is_some()
    }

    /// Takes the replica's new job, if there is one, and returns the job that is to start now. `is_awaited`
    /// says whether a request is waiting at this node, in which case no job is held back.
    pub fn next(&mut self, new: Option<ApplyJob>, is_awaited: bool) -> Option<ApplyJob> {
        if let Some(new) = new {
            assert!(self.held.replace(new).is_none(), "one apply job is in progress at a time");
        }

        let may_wait = self.has_started && !is_awaited;
        // Other jobs occur only on a node that is catching up.
        let job = self.held.take_if(|job| !(may_wait && matches!(job, ApplyJob::Entries(_))));
        self.has_started |= job.is_some();
        job
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ENTRIES: Option<ApplyJob> = Some(ApplyJob::Entries(Vec::new()));

    #[test]
    fn the_second_job_of_a_tick_waits_for_the_next_tick_or_for_a_request() {
        let mut pace = ApplyPace::default();
        assert_eq!(pace.next(ENTRIES, false), ENTRIES);
        assert_eq!(pace.next(ENTRIES, false), None);
        assert_eq!(pace.next(None, false), None);
        pace.tick();
        assert_eq!(pace.next(None, false), ENTRIES);

        assert_eq!(pace.next(ENTRIES, false), None);
        assert_eq!(pace.next(None, true), ENTRIES);
        assert_eq!(pace.next(ENTRIES, true), ENTRIES);
        assert_eq!(pace.next(None, true), None, "each job starts once");
    }

    #[test]
    fn a_node_that_catches_up_does_not_wait() {
        let mut pace = ApplyPace::default();
        pace.next(ENTRIES, false);
        for job in [ApplyJob::FromLog { first: 1, last: 9, max_bytes: 1 }, ApplyJob::Switch { generation: 1 }]
        {
            assert_eq!(pace.next(Some(job.clone()), false), Some(job));
        }
    }
}
