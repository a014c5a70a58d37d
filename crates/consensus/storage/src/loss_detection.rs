//! Detects that a disk has lost synced data.
//!
//! No database notices that its disk lost synced data at the end of the log: it opens without that data, at
//! an earlier term or without a vote. So at startup the log is compared with the state, and with the
//! *anchor*: a separate file that records the term, the vote and how far the log once reached.
//!
//! Each [`DataLoss`] proves that something is missing. Other nodes may rely on the missing data, so the node
//! must never use its id again.
//!
//! Invariants:
//! - a disk that keeps its synced data never shows a loss: the anchor is written after the log and
//!   records only committed entries, and the state is applied only as far as the log is durable;
//! - the loss of entries after the anchor's position goes undetected here. A leader to which the node has
//!   acknowledged them can still notice it.
//!
//! Gaps and damage in the log, a missing anchor and a missing generation are not checked here, because
//! opening those files already reports them.

use std::fmt;

use raft::{LogId, NodeId, Term};

use crate::{AnchorRecord, LogImage};

/// Evidence that the disk has lost synced data.
///
/// `reached` and `known` come from the anchor, `applied` from the state, and `last`, `found` and `mark` from
/// the log. The mark is the position just before the log's first entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLoss {
    /// The log, including its mark, ends before the position that it once reached.
    LogTooShort { reached: LogId, last: LogId },
    /// The log now holds a different entry where a committed one was.
    OtherEntry { reached: LogId, found: LogId },
    /// The node was in a later term than the log says.
    TermTooOld { known: Term, found: Term },
    /// The node has voted in this term, but the log holds no vote or a vote for another node.
    VoteForgotten { term: Term, known: NodeId, found: Option<NodeId> },
    /// The state includes entries that the log no longer holds.
    AppliedBeyondLog { applied: LogId, last: LogId },
    /// The state includes a different entry than the log holds at that position.
    AppliedOtherEntry { applied: LogId, found: LogId },
    /// The log was cut because the state included the entries before the mark, but the state no longer
    /// includes them.
    StateTooOld { applied: LogId, mark: LogId },
}

/// Compares the log with the anchor and with the state's `applied` position. Returns the first loss that they
/// prove, or `None` if all three agree.
pub fn detect_loss(anchor: &AnchorRecord, image: &LogImage, applied: LogId) -> Option<DataLoss> {
    let LogImage { hard, mark, last, .. } = image;
    let known = anchor.hard;
    let reached = anchor.reached;
    let forgotten_vote = || known.vote.filter(|vote| known.term == hard.term && hard.vote != Some(*vote));

    if reached.index > last.index {
        Some(DataLoss::LogTooShort { reached, last: *last })
    } else if let Some(found) = conflicting_entry(image, reached) {
        Some(DataLoss::OtherEntry { reached, found })
    } else if hard.term < known.term {
        Some(DataLoss::TermTooOld { known: known.term, found: hard.term })
    } else if let Some(vote) = forgotten_vote() {
        Some(DataLoss::VoteForgotten { term: known.term, known: vote, found: hard.vote })
    } else if applied.index > last.index {
        Some(DataLoss::AppliedBeyondLog { applied, last: *last })
    } else if applied.index < mark.index {
        Some(DataLoss::StateTooOld { applied, mark: *mark })
    } else {
        conflicting_entry(image, applied).map(|found| DataLoss::AppliedOtherEntry { applied, found })
    }
}

/// Returns the entry that the log holds in place of `id`, if it is a different one. The log must reach
/// `id.index`. Before the mark, the log only shows that no term was later than the mark's, so a later term
/// conflicts with the mark itself.
fn conflicting_entry(image: &LogImage, id: LogId) -> Option<LogId> {
    let mark = image.mark;
    if id.index < mark.index {
        return (id.term > mark.term).then_some(mark);
    }
    image.terms().at(id.index).filter(|found| *found != id)
}

impl fmt::Display for DataLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DataLoss::LogTooShort { reached, last } => {
                write!(f, "the log once held the committed entry {reached} and now ends at {last}")
            }
            DataLoss::OtherEntry { reached, found } => {
                write!(f, "the log once held the committed entry {reached} and now holds {found} there")
            }
            DataLoss::TermTooOld { known, found } => {
                write!(f, "the node was in term {} and now knows only of term {}", known.0, found.0)
            }
            DataLoss::VoteForgotten { term, known, found: None } => {
                write!(f, "the node voted for {known} in term {} and no longer knows of it", term.0)
            }
            DataLoss::VoteForgotten { term, known, found: Some(found) } => {
                write!(f, "the node voted for {known} in term {}, and now for {found}", term.0)
            }
            DataLoss::AppliedBeyondLog { applied, last } => {
                write!(f, "entry {applied} was applied, and the log now ends at {last}")
            }
            DataLoss::AppliedOtherEntry { applied, found } => {
                write!(f, "entry {applied} was applied, and the log now holds {found} there")
            }
            DataLoss::StateTooOld { applied, mark } => {
                write!(f, "the log was cut up to {mark}, and the state now ends at {applied}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use raft::HardState;

    use super::*;
    use crate::Formation;

    fn id(index: u64, term: u64) -> LogId {
        LogId::new(Term(term), index)
    }

    /// A log cut at 10@2, with entries of term 2 up to index 20 and of term 4 up to index 30. The node is in
    /// term 5 and voted for node 7.
    fn image() -> LogImage {
        LogImage {
            hard: HardState { term: Term(5), vote: Some(NodeId(7)) },
            mark: id(10, 2),
            generation: 0,
            last: id(30, 4),
            terms: vec![(11, Term(2)), (21, Term(4))],
            tail: vec![],
            memberships: vec![],
            formation: Formation {
                node: NodeId(1),
                cluster_name: "home".into(),
                promised: None,
                started: None,
            },
        }
    }

    fn anchor(reached: LogId) -> AnchorRecord {
        AnchorRecord { cluster_id: None, node: NodeId(1), hard: image().hard, reached }
    }

    /// An anchor at the end of `image()`, with this term and vote.
    fn with_hard(term: u64, vote: Option<u64>) -> AnchorRecord {
        AnchorRecord { hard: HardState { term: Term(term), vote: vote.map(NodeId) }, ..anchor(id(30, 4)) }
    }

    fn assert_loss(loss: Option<DataLoss>, expected: DataLoss, text: &str) {
        assert_eq!(loss, Some(expected));
        assert_eq!(expected.to_string(), text);
    }

    #[test]
    fn an_honest_disk_is_never_suspect() {
        let reached = [LogId::ZERO, id(3, 1), id(10, 2), id(11, 2), id(20, 2), id(21, 4), id(30, 4)];
        for (reached, applied) in reached
            .iter()
            .flat_map(|reached| [id(10, 2), id(15, 2), id(30, 4)].map(|applied| (*reached, applied)))
        {
            assert_eq!(
                detect_loss(&anchor(reached), &image(), applied),
                None,
                "anchor at {reached}, applied {applied}"
            );
        }

        for older in [with_hard(5, None), with_hard(4, Some(9)), with_hard(0, None)] {
            assert_eq!(detect_loss(&older, &image(), id(30, 4)), None, "{older:?}");
        }

        let blank = LogImage {
            hard: HardState::default(),
            mark: LogId::ZERO,
            last: LogId::ZERO,
            terms: vec![],
            ..image()
        };
        assert_eq!(detect_loss(&AnchorRecord::blank(NodeId(1)), &blank, LogId::ZERO), None);
    }

    #[test]
    fn a_log_that_was_replaced_by_a_snapshot_is_honest() {
        let installed =
            LogImage { last: id(50, 5), mark: id(50, 5), terms: vec![], generation: 1, ..image() };
        for reached in [id(30, 4), id(50, 5)] {
            assert_eq!(detect_loss(&anchor(reached), &installed, id(50, 5)), None);
        }
    }

    #[test]
    fn a_log_that_ends_before_its_anchor_is_suspect() {
        let (reached, last) = (id(31, 4), id(30, 4));
        let text = "the log once held the committed entry 31@4 and now ends at 30@4";
        assert_loss(
            detect_loss(&anchor(reached), &image(), id(10, 2)),
            DataLoss::LogTooShort { reached, last },
            text,
        );

        let empty = LogImage { last: id(10, 2), terms: vec![], ..image() };
        let suspect = detect_loss(&anchor(id(11, 2)), &empty, id(10, 2));
        assert_eq!(
            suspect,
            Some(DataLoss::LogTooShort { reached: id(11, 2), last: id(10, 2) }),
            "the mark does not reach it either"
        );
    }

    #[test]
    fn another_entry_where_a_committed_one_was_is_suspect() {
        let found = id(20, 2);
        let text = "the log once held the committed entry 20@3 and now holds 20@2 there";
        assert_loss(
            detect_loss(&anchor(id(20, 3)), &image(), id(10, 2)),
            DataLoss::OtherEntry { reached: id(20, 3), found },
            text,
        );

        for (reached, found) in
            [(id(30, 5), id(30, 4)), (id(30, 2), id(30, 4)), (id(10, 1), id(10, 2)), (id(9, 3), id(10, 2))]
        {
            assert_eq!(
                detect_loss(&anchor(reached), &image(), id(10, 2)),
                Some(DataLoss::OtherEntry { reached, found })
            );
        }
    }

    #[test]
    fn a_term_gone_back_is_suspect() {
        let expected = DataLoss::TermTooOld { known: Term(6), found: Term(5) };
        let text = "the node was in term 6 and now knows only of term 5";
        assert_loss(detect_loss(&with_hard(6, None), &image(), id(30, 4)), expected, text);
    }

    #[test]
    fn a_vote_that_is_gone_or_another_is_suspect() {
        let other = DataLoss::VoteForgotten { term: Term(5), known: NodeId(8), found: Some(NodeId(7)) };
        assert_eq!(detect_loss(&with_hard(5, Some(8)), &image(), id(30, 4)), Some(other));
        assert!(other.to_string().contains("in term 5, and now for"), "{other}");

        let silent = LogImage { hard: HardState { term: Term(5), vote: None }, ..image() };
        let gone = DataLoss::VoteForgotten { term: Term(5), known: NodeId(8), found: None };
        assert_eq!(detect_loss(&with_hard(5, Some(8)), &silent, id(30, 4)), Some(gone));
        assert!(gone.to_string().contains("no longer knows of it"), "{gone}");
    }

    #[test]
    fn a_state_that_is_ahead_of_the_log_is_suspect() {
        let (applied, last) = (id(31, 4), id(30, 4));
        let text = "entry 31@4 was applied, and the log now ends at 30@4";
        assert_loss(
            detect_loss(&anchor(id(30, 4)), &image(), applied),
            DataLoss::AppliedBeyondLog { applied, last },
            text,
        );

        let (applied, found) = (id(25, 3), id(25, 4));
        let text = "entry 25@3 was applied, and the log now holds 25@4 there";
        assert_loss(
            detect_loss(&anchor(id(30, 4)), &image(), applied),
            DataLoss::AppliedOtherEntry { applied, found },
            text,
        );
    }

    #[test]
    fn a_state_that_lacks_what_the_log_was_cut_by_is_suspect() {
        let text = "the log was cut up to 10@2, and the state now ends at 9@2";
        let expected = DataLoss::StateTooOld { applied: id(9, 2), mark: id(10, 2) };
        assert_loss(detect_loss(&anchor(id(30, 4)), &image(), id(9, 2)), expected, text);
    }
}
