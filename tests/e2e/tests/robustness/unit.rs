//! Runs a process as systemd would, with the times of its unit file: restarts it, and kills it if it does not
//! start, stop or feed its watchdog in time. Nothing here waits, because a process on a hung disk cannot end.

use std::time::{Duration, Instant};

use e2e::{Node, ServiceManager};
use rustix::process::Signal;

pub struct Unit {
    pub process: Node,
    file: &'static str,
    manager: ServiceManager,
    state: State,
    /// When the manager's messages were last read.
    polled: Instant,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Off,
    Waiting {
        until: Instant,
    },
    Starting {
        deadline: Instant,
    },
    Running {
        deadline: Instant,
    },
    /// The process got SIGTERM, as in `systemctl restart`.
    Stopping {
        deadline: Instant,
    },
    Killed,
}

#[derive(Debug)]
pub enum Event {
    Started,
    TimedOut,
    Ended(std::process::ExitStatus),
}

impl Unit {
    pub fn new(mut process: Node, file: &'static str) -> Unit {
        let manager = ServiceManager::of(&mut process, seconds(file, "WatchdogSec"));
        Unit { process, file, manager, state: State::Off, polled: Instant::now() }
    }

    /// Marks the process as running, and restarts its watchdog's timer.
    pub fn adopt(&mut self) {
        self.state = State::Running { deadline: Instant::now() + seconds(self.file, "WatchdogSec") };
    }

    pub fn start(&mut self) {
        self.polled = Instant::now();
        self.process.start();
        self.adopt();
        if setting(self.file, "Type") == "notify" {
            self.state = State::Starting { deadline: self.polled + seconds(self.file, "TimeoutStartSec") };
        }
    }

    pub fn restart(&mut self) {
        if let State::Starting { .. } | State::Running { .. } = self.state {
            self.process.signal(Signal::TERM);
            self.state = State::Stopping { deadline: Instant::now() + seconds(self.file, "TimeoutStopSec") };
        }
    }

    /// Ends the process and waits for its exit, so its disk must not hang.
    pub fn switch_off(&mut self) {
        self.process.end();
        self.state = State::Off;
    }

    pub fn is_ready(&self) -> bool {
        matches!(self.state, State::Running { .. })
    }

    pub fn tick(&mut self) -> Option<Event> {
        let now = Instant::now();
        if let Some(status) = self.process.ended() {
            let is_final = status.code() == setting(self.file, "RestartPreventExitStatus").parse().ok();
            self.state = match self.state {
                State::Stopping { .. } => State::Waiting { until: now },
                _ if is_final => State::Off,
                _ => State::Waiting { until: now + seconds(self.file, "RestartSec") },
            };
            return Some(Event::Ended(status));
        }

        for message in self.manager.messages(std::mem::replace(&mut self.polled, now)) {
            match (self.state, message.split_once('=').unwrap_or_default()) {
                (State::Starting { .. }, ("READY", _)) | (State::Running { .. }, ("WATCHDOG", "1")) => {
                    self.adopt()
                }
                (State::Starting { deadline }, ("EXTEND_TIMEOUT_USEC", time)) => {
                    let extended = now + Duration::from_micros(time.parse().expect("a number"));
                    self.state = State::Starting { deadline: deadline.max(extended) };
                }
                _ => {}
            }
        }

        match self.state {
            State::Waiting { until } if now >= until => {
                self.start();
                Some(Event::Started)
            }
            State::Starting { deadline } | State::Running { deadline } | State::Stopping { deadline }
                if now >= deadline =>
            {
                self.process.send_kill();
                self.state = State::Killed;
                Some(Event::TimedOut)
            }
            _ => None,
        }
    }
}

fn setting(file: &'static str, name: &str) -> &'static str {
    let value = file.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
    value.unwrap_or_else(|| panic!("the unit has no {name}"))
}

fn seconds(file: &'static str, name: &str) -> Duration {
    Duration::from_secs(setting(file, name).parse().expect("whole seconds"))
}
