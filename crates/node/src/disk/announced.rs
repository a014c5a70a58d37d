//! The bytes that running uploads have announced, and that no measurement of the free space shows yet.
//!
//! Many uploads that each fit need not fit together. They would evict pictures, and then all fail. So a new
//! upload must fit beside those that are running. Time is an argument.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

/// How long written bytes may be missing from the measurements, while space is short.
const MEASUREMENT_LAG: Duration = Duration::from_secs(3);

/// The announcements of this node's running uploads. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Announcements(Arc<Mutex<Ledger>>);

#[derive(Debug, Default)]
struct Ledger {
    uploads: BTreeMap<u64, AnnouncedUpload>,
    next_id: u64,
}

/// What an upload writes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadTarget {
    pub key: Vec<u8>,
    /// The id of a multipart upload and the number of the part; `None` for a whole value.
    pub part: Option<(u64, u16)>,
}

#[derive(Debug)]
struct AnnouncedUpload {
    target: UploadTarget,
    size: u64,
    latest: Sample,
    /// The sample that becomes `measured_bytes` once it is old enough.
    ageing: Sample,
    measured_bytes: u64,
}

/// How many bytes of an upload were on the disks at some time.
#[derive(Clone, Copy, Debug)]
struct Sample {
    at: Instant,
    bytes: u64,
}

/// Counts an upload as running, until this is dropped.
#[derive(Debug)]
pub struct Announcement {
    announcements: Announcements,
    id: u64,
}

impl AnnouncedUpload {
    fn unmeasured_bytes(&self, now: Instant) -> u64 {
        let is_measured = |sample: &Sample| now.saturating_duration_since(sample.at) >= MEASUREMENT_LAG;
        let measured = [self.latest, self.ageing].into_iter().find(is_measured);
        self.size.saturating_sub(measured.map_or(self.measured_bytes, |sample| sample.bytes))
    }
}

impl Announcements {
    /// Returns the bytes that all running uploads will still take from the measured space.
    pub fn unmeasured_bytes(&self, now: Instant) -> u64 {
        let ledger = self.0.lock().unwrap();
        ledger.uploads.values().map(|upload| upload.unmeasured_bytes(now)).fold(0, u64::saturating_add)
    }

    /// Counts an upload of `size` bytes as running. Returns `None` instead if it does not fit into `room_bytes`
    /// beside the others.
    ///
    /// The others also need a margin, as large as they are but at most `margin_max_bytes`. Their last bytes count
    /// twice for a moment when their keys are written, and all uploads would fail if that left no room.
    ///
    /// Others with the same target do not count. They are earlier attempts, whose sender may have left without
    /// notice.
    pub fn admit(
        &self,
        target: UploadTarget,
        size: u64,
        room_bytes: u64,
        margin_max_bytes: u64,
        now: Instant,
    ) -> Option<Announcement> {
        let mut ledger = self.0.lock().unwrap();
        let others = ledger.uploads.values().filter(|upload| upload.target != target);
        let margin_bytes =
            others.clone().map(|upload| upload.size).fold(0, u64::saturating_add).min(margin_max_bytes);
        let needed_bytes = others.map(|upload| upload.unmeasured_bytes(now)).fold(size, u64::saturating_add);
        if needed_bytes.saturating_add(margin_bytes) > room_bytes {
            return None;
        }

        ledger.next_id += 1;
        let id = ledger.next_id;
        let start = Sample { at: now, bytes: 0 };
        ledger
            .uploads
            .insert(id, AnnouncedUpload { target, size, latest: start, ageing: start, measured_bytes: 0 });
        Some(Announcement { announcements: self.clone(), id })
    }
}

impl Announcement {
    /// Records that the first `bytes` of the upload are on the disks.
    pub fn record_written(&self, bytes: u64, now: Instant) {
        let mut ledger = self.announcements.0.lock().unwrap();
        let upload = ledger.uploads.get_mut(&self.id).expect("only `drop` removes it");
        upload.latest = Sample { at: now, bytes };
        if now.saturating_duration_since(upload.ageing.at) >= MEASUREMENT_LAG {
            upload.measured_bytes = upload.ageing.bytes;
            upload.ageing = upload.latest;
        }
    }
}

impl Drop for Announcement {
    fn drop(&mut self) {
        self.announcements.0.lock().unwrap().uploads.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(name: &str) -> UploadTarget {
        UploadTarget { key: name.into(), part: None }
    }

    #[test]
    fn uploads_must_fit_together_unless_one_repeats_the_other() {
        let announcements = Announcements::default();
        let admit = |name, size| announcements.admit(target(name), size, 100, 10, Instant::now());
        let first = admit("a", 60).unwrap();
        assert!(admit("b", 31).is_none() && admit("b", 30).is_some() && admit("a", 100).is_some());

        drop(first);
        assert!(admit("b", 100).is_some());
    }

    #[test]
    fn written_bytes_count_until_the_measurements_have_them() {
        let announcements = Announcements::default();
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let video = announcements.admit(target("video"), 100, 100, 0, start).unwrap();
        let unmeasured_at = |second| announcements.unmeasured_bytes(at(second));

        let lag_s = MEASUREMENT_LAG.as_secs();
        for second in 1..=60 {
            video.record_written(second, at(second));
            let measured = 100 - unmeasured_at(second);
            assert!((second.saturating_sub(2 * lag_s)..=second.saturating_sub(lag_s)).contains(&measured));
        }
        assert_eq!(unmeasured_at(60 + lag_s), 40);
    }
}
