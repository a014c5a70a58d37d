//! Repeats a critical alert each time that it has lasted for another day. Pure: time is an argument.
//!
//! - ntfy keeps a message for only 12 hours, and in a chat it scrolls away.
//! - Nothing is stored for this. A new sender derives the next reminder from the start of the alert and the
//!   receiver's last delivery. From then on it uses its monotonic clock, so a wall clock that jumps causes no
//!   flood.
//! - A reminder enters only an empty outbox. So none pile up while a receiver is down, and a full outbox
//!   never takes one for the beginning of an alert, which it would drop together with the end.

use std::{collections::BTreeMap, time::Duration};

use replica::state::{Progress, SentAlert};

use super::{
    message::reminder_text,
    plan::{Observation, boot_grace, enqueue, is_announced},
};
use crate::{Condition, Severity, facts::is_in_future};

const PERIOD_MS: u64 = 24 * 3_600 * 1_000;

#[derive(Default)]
pub struct Reminders {
    /// The next reminder of each announced critical alert, by the alert's name and subject.
    next: BTreeMap<(String, String), Reminder>,
}

struct Reminder {
    /// When the reminder is due, on the monotonic clock.
    due: Duration,
    /// The reminder's number in the outbox, until it is known whether the caller has stored it.
    number: Option<u64>,
}

impl Reminders {
    /// Adds a reminder to `progress` if one is due. If the caller cannot store that, the next call adds it
    /// again.
    pub fn plan(&mut self, progress: &mut Progress, after: Duration, now: &Observation) {
        self.next.retain(|(alert, subject), _| is_announced(progress, alert, subject));
        // An alert from before a power cut may turn out to be over.
        if now.uptime < boot_grace(after) {
            return;
        }

        let critical: Vec<SentAlert> =
            progress.announced.iter().filter(|sent| is_critical(sent)).cloned().collect();
        for announced in &critical {
            let key = (announced.alert.clone(), announced.subject.clone());
            let reminder = self.next.entry(key).or_insert_with(|| Reminder::first(announced, progress, now));
            let is_stored = reminder.number.take().is_some_and(|number| number <= progress.enqueued);
            let is_same =
                |alert: &str, subject: &str| alert == announced.alert && subject == announced.subject;
            if is_stored || progress.outbox.iter().any(|waiting| is_same(&waiting.alert, &waiting.subject)) {
                reminder.skip_to_next_day(now.at);
            }

            if reminder.due <= now.at
                && progress.outbox.is_empty()
                && let Some(active) =
                    now.active_alerts.iter().find(|active| is_same(&active.alert, &active.subject))
                && enqueue(progress, announced, true, reminder_text(&active.message))
            {
                reminder.number = Some(progress.enqueued);
            }
        }
    }
}

impl Reminder {
    /// Schedules this sender's first reminder, for when the alert completes another day. It is due at once if
    /// the alert is over a day old, and the receiver has got nothing during the alert's current day.
    fn first(announced: &SentAlert, progress: &Progress, now: &Observation) -> Reminder {
        let age_ms = now.wall_ms.saturating_sub(announced.since_ms);
        let today_ms = age_ms % PERIOD_MS;
        let last_success = progress.last_success.filter(|last| !is_in_future(last.ms, now.wall_ms));
        let has_heard_today = last_success.is_some_and(|last| last.ms >= now.wall_ms - today_ms);
        let wait_ms = if age_ms < PERIOD_MS || has_heard_today { PERIOD_MS - today_ms } else { 0 };
        Reminder { due: now.at + Duration::from_millis(wait_ms), number: None }
    }

    fn skip_to_next_day(&mut self, now: Duration) {
        while self.due <= now {
            self.due += Duration::from_millis(PERIOD_MS);
        }
    }
}

fn is_critical(announced: &SentAlert) -> bool {
    Condition::from_name(&announced.alert).is_some_and(|condition| condition.severity() == Severity::Critical)
}
