//! Decides what the log must record so that a fetched state is active.

use raft::{Batch, HardState, Install, LogId, NodeId, Term};
use storage::LogImage;

/// The sender's description of its copy.
#[derive(Clone, Copy, Debug)]
pub struct StateOffer {
    /// The last entry that the copy includes.
    pub mark: LogId,
    /// The sender is leader in this term.
    pub term: Term,
    /// The node that sends the copy.
    pub giver: NodeId,
}

/// Builds the batch that activates the state of `generation` in the log that `image` shows. `reached` is the
/// last entry that is known to have been committed and durable here.
///
/// A copy that lacks entries that this log knows to be committed is refused. No leader has such a copy, so
/// the sender has a different history.
pub fn batch(image: &LogImage, reached: LogId, offer: StateOffer, generation: u64) -> Result<Batch, String> {
    let StateOffer { mark, term, giver } = offer;
    for known in [image.mark, reached] {
        if mark.index < known.index || mark.index == known.index && mark != known {
            return Err(format!("the received state ends at {mark}, and {known} was committed here before"));
        }
    }
    if mark.term > term {
        return Err(format!(
            "the received state ends at {mark}, but its sender leads only in term {}",
            term.0
        ));
    }

    // Enter the sender's term with a vote for it, but never lower the term or change a vote within one.
    let current = image.hard;
    let votes_for_giver = current.term < term || current.term == term && current.vote.is_none();
    Ok(Batch {
        hard: votes_for_giver.then_some(HardState { term, vote: Some(giver) }),
        install: Some(Install { mark, generation }),
        ..Batch::default()
    })
}

#[cfg(test)]
mod tests {
    use raft::{Entry, Payload};
    use storage::{Formation, LogStore as _, MemLog};

    use super::*;

    const GIVER: NodeId = NodeId(2);
    const OTHER: NodeId = NodeId(3);

    fn id(term: u64, index: u64) -> LogId {
        LogId::new(Term(term), index)
    }

    /// A log with the entries 1 to 3 of term 1 and 4 to 6 of term 2, in this term and with this vote.
    fn log(term: u64, vote: Option<NodeId>) -> MemLog {
        let log = MemLog::create(&Formation {
            node: NodeId(1),
            cluster_name: "home".into(),
            promised: None,
            started: None,
        });
        let entries =
            (1..=6).map(|index| Entry { id: id(1 + u64::from(index > 3), index), payload: Payload::Noop });
        let hard = Some(HardState { term: Term(term), vote });
        log.persist(&[Batch { hard, entries: entries.collect(), ..Batch::default() }]).unwrap();
        log
    }

    /// Installs a copy at `mark` from the leader of `term`, and returns the resulting log.
    fn recovered(log: &MemLog, reached: LogId, mark: LogId, term: u64) -> Result<LogImage, String> {
        let offer = StateOffer { mark, term: Term(term), giver: GIVER };
        let batch = batch(&log.load(0).unwrap(), reached, offer, 1)?;
        log.persist(&[batch]).unwrap();
        Ok(log.load(0).unwrap())
    }

    #[test]
    fn entries_after_the_copy_stay_because_others_may_count_on_them() {
        let after = recovered(&log(2, Some(OTHER)), id(1, 2), id(2, 4), 2).unwrap();
        assert_eq!((after.mark, after.last, after.generation), (id(2, 4), id(2, 6), 1));
        assert_eq!(after.hard, HardState { term: Term(2), vote: Some(OTHER) }, "a vote is never changed");
    }

    #[test]
    fn entries_of_another_history_go_and_the_leaders_term_comes_with_its_state() {
        let after = recovered(&log(2, Some(OTHER)), id(1, 3), id(3, 5), 4).unwrap();
        assert_eq!((after.mark, after.last), (id(3, 5), id(3, 5)));
        assert_eq!(after.hard, HardState { term: Term(4), vote: Some(GIVER) });
    }

    #[test]
    fn a_node_that_may_have_lost_its_vote_does_not_help_another_in_the_same_term() {
        let after = recovered(&log(4, None), id(1, 3), id(3, 9), 4).unwrap();
        assert_eq!(after.hard, HardState { term: Term(4), vote: Some(GIVER) });
        let after = recovered(&log(7, None), id(1, 3), id(3, 9), 4).unwrap();
        assert_eq!(after.hard, HardState { term: Term(7), vote: None }, "a later term is kept");
    }

    #[test]
    fn a_copy_that_lacks_what_was_committed_here_is_refused() {
        let reached = id(2, 5);
        for (mark, term) in [(id(2, 4), 2), (id(1, 5), 2), (id(3, 9), 2)] {
            let log = log(2, None);
            let before = log.load(0).unwrap();
            assert!(recovered(&log, reached, mark, term).is_err(), "{mark}");
            assert_eq!(log.load(0).unwrap(), before);
        }
    }
}
