//! Check 2: while a majority of the boards is connected and has had no fault for a minute, no camera has a gap
//! above 20 s.
//!
//! A partition counts as a fault of the board that it cuts off, so boards without faults are connected.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::robustness::history::{History, Span, Time};
use crate::robustness::plan::BOARDS;
use crate::robustness::workload::CAMERAS;

pub const GAP_MAX: Duration = Duration::from_secs(20);
const FAULT_FREE: Duration = Duration::from_secs(60);

pub fn check(history: &History) -> Vec<String> {
    let (calm, mut violations) = (calm_spans(history), Vec::new());
    for camera in CAMERAS {
        for gap in history.gaps(|source| source == camera.source()) {
            for span in calm.iter().filter_map(|calm| calm.overlap(gap)).filter(|s| s.length() > GAP_MAX) {
                let error = history.last_error(camera.source(), span);
                violations.push(format!("the camera {} stored nothing {span}: {error}", camera.protocol));
            }
        }
    }
    violations
}

/// The longest spans in which a majority has had no fault for a minute.
pub fn calm_spans(history: &History) -> Vec<Span> {
    let recent = |span: Span| Span { from: span.from, to: span.to.saturating_add(FAULT_FREE) };
    let faults: Vec<_> = history.faults.iter().map(|fault| (fault.board, recent(fault.span))).collect();

    let Span { from, to } = history.observed;
    let edges = faults.iter().flat_map(|(_, span)| [span.from, span.to]).chain([from, to]);
    let edges: Vec<Time> = edges.map(|at| at.clamp(from, to)).collect::<BTreeSet<_>>().into_iter().collect();

    let mut calm: Vec<Span> = Vec::new();
    for pair in edges.windows(2) {
        let hit = faults.iter().filter(|(_, span)| (span.from..span.to).contains(&pair[0]));
        if hit.map(|(board, _)| board).collect::<BTreeSet<_>>().len() > BOARDS / 2 {
            continue;
        }
        match calm.last_mut() {
            Some(last) if last.to == pair[0] => last.to = pair[1],
            _ => calm.push(Span { from: pair[0], to: pair[1] }),
        }
    }
    calm
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::super::examples::{span, with_outage};
    use super::*;
    use crate::robustness::history::FaultSpan;

    fn passes(outage: Range<u64>, faults: &[(usize, u64, u64)]) -> bool {
        let faults = faults.iter().map(|&(board, from, to)| FaultSpan { board, span: span(from, to) });
        check(&History { faults: faults.collect(), ..with_outage(outage) }).is_empty()
    }

    #[test]
    fn faults_of_one_board_excuse_no_gap() {
        let faults = [(0, 100, 110), (0, 105, 200)];
        assert!(passes(101..120, &faults));
        assert!(!passes(101..121, &faults));
        assert!(!passes(570..601, &[]), "a gap at the end counts");
    }

    #[test]
    fn faults_of_two_boards_excuse_a_gap_until_one_has_had_none_for_a_minute() {
        let faults = [(0, 90, 100), (1, 120, 400)];
        assert!(passes(121..180, &faults));
        assert!(!passes(121..181, &faults));
    }

    #[test]
    fn one_silent_camera_is_enough() {
        let mut history = with_outage(0..0);
        history.uploads.retain(|upload| upload.source != CAMERAS[2].source() || upload.file < 500);
        assert_eq!(check(&history).len(), 1);
    }
}
