//! One run: fills the cards, starts the workload, lets the faults happen, waits for the recovery, and reads
//! everything back.

use std::thread::{self, sleep};
use std::time::Duration;

use e2e::Lan;
use tokio::runtime::Handle;

use super::board::Board;
use super::checks::recovery::{outstanding, unequal_states};
use super::faults::Faults;
use super::history::Recorder;
use super::plan::Plan;
use super::site::{LOW_MARK_BYTES, Site};
use super::user::User;
use super::workload::CAMERAS;
use super::{machine, owner};

const TICK: Duration = Duration::from_millis(200);
/// The ticks between two checks of a condition. Asking for the status and judging a history cost too much for
/// every tick.
const TICKS_PER_LOOK: usize = 5;
const OLD_PICTURES_BYTES: u64 = 40_000_000;
/// Retention begins at about this much free space.
const FULL_CARD_FREE_BYTES: u64 = LOW_MARK_BYTES * 7 / 4;
const START_LIMIT: Duration = Duration::from_secs(120);
/// An alert that flapped is resolved after up to ten times `--after`, and a board may have to be replaced first.
const RECOVERY_LIMIT: Duration = Duration::from_secs(210);
/// How long the cluster must stay healthy, because one whose nodes keep exiting looks healthy in between.
const RECOVERED_FOR: Duration = Duration::from_secs(15);
const TAKEOVER_LIMIT: Duration = Duration::from_secs(60);
const CATCH_UP_LIMIT: Duration = Duration::from_secs(60);

pub struct Run<'a> {
    pub site: &'a Site,
    pub boards: &'a mut [Board],
    pub recorder: &'a Recorder,
}

/// Ends the threads of the workload, also after a panic.
struct StopOnDrop<'a>(&'a Recorder);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl Run<'_> {
    pub fn carry_out(&mut self, seed: u64, plan: &Plan, lan: &Lan) {
        let Run { site, recorder, .. } = *self;
        let user = &User { site, recorder, runtime: Handle::current() };
        self.fill_cards(user);

        thread::scope(|scope| {
            let _stop = StopOnDrop(recorder);
            let now = recorder.now();
            recorder.history().observed = recorder.since(now);

            for (camera, key) in CAMERAS.into_iter().zip(&site.camera_keys) {
                scope.spawn(move || camera.run(key, site, recorder));
            }
            scope.spawn(|| user.store_small_values());
            scope.spawn(|| user.send_slow_videos());
            scope.spawn(|| user.operate(seed, &plan.operations));
            scope.spawn(|| owner::run(site, recorder));
            scope.spawn(|| machine::watch(recorder));

            self.endure(Faults::new(seed, &plan.faults, plan.length, lan, recorder));
            self.serve_from_new_card();
            recorder.note("the cameras are switched off".into());
        });

        let mut status = Default::default();
        self.wait(CATCH_UP_LIMIT, |_| {
            status = owner::status(site);
            unequal_states(&status).is_none()
        });

        let voters = self.boards.iter().filter(|board| status.has_voter(board.name()));
        let hosts: Vec<String> = voters.map(|board| board.node.process.host.clone()).collect();
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
        recorder.history().final_status = status;

        thread::scope(|scope| {
            let reading = scope.spawn(|| user.read_everything(&hosts));
            self.wait(Duration::MAX, |_| reading.is_finished());
        });
    }

    fn fill_cards(&mut self, user: &User) {
        let site = self.site;
        let is_up =
            |boards: &[Board]| boards.iter().any(Board::holds_address) && owner::status(site).is_healthy();
        assert!(self.wait(START_LIMIT, is_up), "the new cluster does not start");

        user.store_old_pictures(OLD_PICTURES_BYTES);
        let free = self.boards.iter().map(Board::free_bytes).min().expect("there are boards");
        self.boards.iter_mut().for_each(|board| board.install_system(free - FULL_CARD_FREE_BYTES));
    }

    /// Runs the faults, and then waits up to `RECOVERY_LIMIT` for the cluster to recover.
    fn endure(&mut self, mut faults: Faults) {
        let recorder = self.recorder;
        let mut step = |run: &mut Self| {
            run.tick();
            faults.tick(run.boards);
            recorder.history().observed.to = recorder.now();
            faults.are_over()
        };

        while !step(self) {}
        recorder.note("all faults have ended".into());

        let (ended, mut last_wrong) = (recorder.now(), recorder.now());
        while recorder.now() < (last_wrong + RECOVERED_FOR).min(ended + RECOVERY_LIMIT) {
            (0..TICKS_PER_LOOK).for_each(|_| _ = step(self));
            if !outstanding(&recorder.history()).is_empty() {
                last_wrong = recorder.now();
            }
        }
    }

    /// Checks that a board with a new card can serve all cameras. A failure to do so would go unnoticed for
    /// as long as another board holds the address.
    fn serve_from_new_card(&mut self) {
        let recorder = self.recorder;
        if !self.boards.iter().any(Board::has_new_card) || !outstanding(&recorder.history()).is_empty() {
            return;
        }

        recorder.note("only the new card may hold the address".into());
        self.boards.iter_mut().filter(|board| !board.has_new_card()).for_each(Board::stop_address_service);
        let since = recorder.now();
        let has_taken_over = self.wait(TAKEOVER_LIMIT, |_| {
            let history = recorder.history();
            let stored =
                history.uploads.iter().filter(|upload| upload.span.from > since && upload.error.is_none());
            CAMERAS.iter().all(|camera| stored.clone().any(|upload| upload.source == camera.source()))
        });
        assert!(has_taken_over, "the board with the new card does not take the cameras over");

        self.boards.iter_mut().filter(|board| !board.has_new_card()).for_each(Board::restart_address_service);
        // The stopped services may have raised alerts.
        self.wait(RECOVERY_LIMIT, |_| {
            recorder.history().observed.to = recorder.now();
            outstanding(&recorder.history()).is_empty()
        });
    }

    /// Keeps the boards ticking until the condition is met. Returns false if `limit` passes first.
    fn wait(&mut self, limit: Duration, mut is_met: impl FnMut(&[Board]) -> bool) -> bool {
        let began = self.recorder.now();
        while !is_met(self.boards) {
            if self.recorder.since(began).length() > limit {
                return false;
            }
            (0..TICKS_PER_LOOK).for_each(|_| self.tick());
        }
        true
    }

    fn tick(&mut self) {
        sleep(TICK);
        self.boards.iter_mut().for_each(|board| board.tick(self.recorder));
        self.site.note_addresses(self.boards);
        self.site.record_notifications(self.recorder);
    }
}
