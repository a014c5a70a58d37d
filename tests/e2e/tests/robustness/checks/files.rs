//! Check 1: every acknowledged file reads back intact, unless a user or a rule deleted it. Rules delete the
//! oldest first, but may skip the pictures of another camera for its share. The web page lists each file once.
//!
//! A listing is not atomic, and a move may be under way. So a file is gone only if two listings in a row lack
//! it, and an older file has outlived it only if the second listing has that older file.

use std::collections::{BTreeMap, BTreeSet};

use crate::robustness::history::{History, Listing, ReadResult, Source, Span, Upload};

pub fn check(history: &History) -> Vec<String> {
    let mut violations = [unreadable(history), history.page_errors.clone()].concat();
    let stored: Vec<&Upload> = history.uploads.iter().filter(|upload| upload.error.is_none()).collect();
    let mut expected = stored.clone();
    expected.retain(|upload| !history.deleted.contains(&upload.file));

    let mut previous = Span::default();
    for pair in history.listings.windows(2) {
        let (first, second) = (&pair[0], &pair[1]);
        let is_listed = |listing: &Listing, upload: &Upload| listing.files.contains(&upload.file);
        let is_gone = |upload: &mut &Upload| {
            upload.span.to < first.span.from && !is_listed(first, upload) && !is_listed(second, upload)
        };
        let gone: Vec<&Upload> = expected.extract_if(.., is_gone).collect();
        let when = Span { from: previous.from, to: first.span.to };
        previous = first.span;

        let is_left = |upload: &&Upload| is_evictable(upload) && is_listed(second, upload);
        let oldest_of = |camera| {
            let left = stored.iter().copied().filter(is_left).filter(|upload| camera_of(upload) == camera);
            left.min_by_key(|upload| upload.span.to)
        };
        let mut oldest_by_camera = BTreeMap::new();
        let is_emptied = !history.uploads.iter().any(|upload| is_left(&upload));
        // A rule may delete a file just after a move has copied it. The copy is then the next to be deleted.
        let is_moving = history.moves.iter().any(|moved| moved.overlap(when).is_some());

        for upload in gone {
            let rivals = [None, camera_of(upload)]
                .map(|camera| *oldest_by_camera.entry(camera).or_insert_with(|| oldest_of(camera)));
            let why = match rivals.into_iter().flatten().min_by_key(|upload| upload.span.to) {
                _ if !is_evictable(upload) => "no rule applies to it".into(),
                _ if is_emptied => "no picture is left".into(),
                Some(oldest) if oldest.span.to < upload.span.from && !is_moving => {
                    format!("the older {} is left", describe(oldest))
                }
                _ => continue,
            };
            violations.push(format!("{} vanished {when}, and {why}", describe(upload)));
        }
    }
    violations
}

/// Returns the violations among the reads. Wrong bytes are never allowed. An error is allowed only while the
/// cameras are on, or if the file is gone.
fn unreadable(history: &History) -> Vec<String> {
    let last = match &history.listings[..] {
        [.., before, last] if before.span.from >= history.observed.to => &last.files,
        _ => &BTreeSet::new(),
    };

    let mut violations = Vec::new();
    if last.is_empty() {
        violations.push("no files can be listed at the end".into());
    }

    for read in &history.reads {
        let what = match &read.result {
            ReadResult::WrongBytes => "has wrong bytes".into(),
            ReadResult::Failed(error) if read.at >= history.observed.to && last.contains(&read.file) => {
                format!("cannot be read: {error}")
            }
            ReadResult::Failed(_) | ReadResult::Intact => continue,
        };
        violations.push(format!("at {} s, file {} at {} {what}", read.at.as_secs(), read.file, read.host));
    }
    violations
}

fn is_evictable(upload: &Upload) -> bool {
    matches!(upload.source, Source::Camera(_) | Source::OldPicture(_) | Source::Video)
}

/// Returns the camera whose share the file is part of, if any.
fn camera_of(upload: &Upload) -> Option<&'static str> {
    if let Source::Camera(camera) | Source::OldPicture(camera) = upload.source { Some(camera) } else { None }
}

fn describe(upload: &Upload) -> String {
    format!("file {} ({:?}, stored at {} s)", upload.file, upload.source, upload.span.to.as_secs())
}

#[cfg(test)]
mod tests {
    use super::super::examples::{span, upload};
    use super::*;
    use crate::robustness::history::{Read, Time};

    /// Pictures 1 to 3 and the album's file 4, with listings from 100 s on.
    fn listed(listings: &[&[u64]]) -> History {
        let mut uploads: Vec<_> = (1..=3).map(|file| upload(file, Source::Camera("ftp"), file)).collect();
        uploads.push(upload(4, Source::Album, 4));
        let listing = |(at, files): (u64, &&[u64])| Listing {
            span: span(at, at + 1),
            files: files.iter().copied().collect(),
        };
        let listings = (100..).step_by(10).zip(listings).map(listing).collect();
        History { observed: span(0, 50), uploads, listings, ..History::default() }
    }

    #[track_caller]
    fn assert_violation(history: &History, text: &str) {
        let violations = check(history);
        assert!(violations.first().is_some_and(|first| first.contains(text)), "{violations:?}");
    }

    #[test]
    fn only_the_oldest_pictures_may_vanish() {
        assert!(check(&listed(&[&[1, 2, 3, 4], &[3, 4], &[3, 4]])).is_empty());
        assert_violation(&listed(&[&[1, 3, 4], &[1, 3, 4], &[3, 4]]), "the older file 1");
        assert_violation(&listed(&[&[4], &[4]]), "no picture is left");
        assert_violation(&listed(&[&[3], &[3]]), "no rule applies");
        assert_violation(&listed(&[&[3, 4]]), "no files can be listed");
    }

    #[test]
    fn only_the_pictures_of_another_camera_may_be_skipped() {
        let mut history = listed(&[&[1, 3, 4], &[1, 3, 4], &[1, 3, 4]]);
        history.uploads[0].source = Source::OldPicture("http");
        assert!(check(&history).is_empty());
        history.uploads[0].source = Source::Video;
        assert_violation(&history, "the older file 1");
    }

    #[test]
    fn one_listing_proves_nothing() {
        assert!(check(&listed(&[&[1, 3], &[3, 4], &[3, 4]])).is_empty());
    }

    #[test]
    fn deleted_and_unacknowledged_files_may_vanish() {
        let mut history = listed(&[&[1, 3], &[1, 3]]);
        history.deleted.insert(4);
        history.uploads[1].error = Some("timeout".into());
        assert!(check(&history).is_empty());
    }

    #[test]
    fn a_move_excuses_the_order_only_while_it_runs() {
        let mut history = listed(&[&[1, 2, 3, 4], &[1, 3, 4], &[1, 3, 4]]);
        history.moves = vec![span(103, 105)];
        assert!(check(&history).is_empty());
        history.moves = vec![span(90, 95)];
        assert_violation(&history, "the older file 1");
    }

    #[test]
    fn reads_may_fail_only_during_the_faults() {
        let read = |at, result| History {
            reads: vec![Read { file: 3, at: Time::from_secs(at), host: "node1".into(), result }],
            ..listed(&[&[3, 4], &[3, 4]])
        };
        assert!(check(&read(10, ReadResult::Failed("503".into()))).is_empty());
        assert_violation(&read(10, ReadResult::WrongBytes), "wrong bytes");
        assert_violation(&read(60, ReadResult::Failed("503".into())), "cannot be read");
    }
}
