//! Generates random histories of a few clients on one key: which client calls what, when it takes effect, and
//! how it is answered.
//!
//! Invariants:
//! - A client has one operation at a time. After an operation of unknown outcome, it continues under a new
//!   number.
//! - A client's next call is later than its last answer. Other events may coincide.
//! - If a history of a correct register is changed afterwards, it is marked as corrupted.

use fastrand::Rng;
use linearizability::{Action, Held, Operation, Reply, When};

use super::real::{Fault, Register};

/// The limit for invented revisions, and for values that are put into a read.
const INVENTED_MAX: u64 = 8;

/// The source of the answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// A correct register.
    Sound,
    /// A register that executes one operation incorrectly.
    Faulty(Fault),
    /// A correct register. Afterwards, the value of one read is replaced.
    SwappedRead,
    /// A correct register. Afterwards, two operations are swapped in time, with their answers.
    Reordered,
    /// Random answers, without any register.
    Invented,
}

/// The numbers of clients and operations.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub clients_max: u64,
    pub operations_min: u64,
    pub operations_max: u64,
}

/// A generated history.
pub struct Scene {
    pub operations: Vec<Operation>,
    /// Whether a fault was applied or the answers are invented. The history may still be linearizable.
    pub is_corrupted: bool,
}

impl Scene {
    /// Generates a history whose answers come from `source`.
    pub fn play(mut rng: Rng, size: Size, source: Source) -> Scene {
        let clients = rng.u64(1..=size.clients_max);
        let operation_count = rng.u64(size.operations_min..=size.operations_max);
        let mut generator = Generator {
            source,
            fault_after: rng.u64(..operation_count),
            uses_conditions: rng.u8(..100) < 60,
            started: 0,
            operation_count,
            executed: 0,
            next_client: clients,
            clock: 0,
            register: Register::default(),
            seen_revisions: vec![rng.u64(1..=INVENTED_MAX)],
            abandoned: Vec::new(),
            clients: (0..clients).map(|number| Client { number, last_return: 0, running: None }).collect(),
            scene: Scene { operations: Vec::new(), is_corrupted: source == Source::Invented },
            rng,
        };

        while generator.started < operation_count
            || generator.clients.iter().any(|client| client.running.is_some())
        {
            generator.step();
        }

        let mut scene = generator.scene;
        let mut rng = generator.rng;
        match source {
            Source::SwappedRead => scene.swap_read(&mut rng),
            Source::Reordered => scene.reorder(&mut rng),
            Source::Sound | Source::Faulty(_) | Source::Invented => {}
        }
        scene
    }

    /// Gives one read, if there is any, a random answer.
    fn swap_read(&mut self, rng: &mut Rng) {
        let operations = &mut self.operations;
        let reads: Vec<usize> = (0..operations.len())
            .filter(|index| matches!(operations[*index].action, Action::Read { .. } | Action::Get { .. }))
            .collect();
        if reads.is_empty() {
            return;
        }

        let action = &mut operations[rng.choice(&reads).copied().unwrap()].action;
        let before = *action;
        let (value, revision) = (rng.u64(1..=INVENTED_MAX), rng.u64(1..=INVENTED_MAX));
        match action {
            Action::Read { found } => *found = rng.choice([None, Some(value)]).unwrap(),
            Action::Get { found } => {
                let same = found.map_or(revision, |held| held.revision);
                *found = rng
                    .choice([None, Some(Held { value, revision: same }), Some(Held { value, revision })])
                    .unwrap();
            }
            other => unreachable!("no read: {other:?}"),
        }
        self.is_corrupted = *action != before;
    }

    /// Swaps the actions of two answered operations, which keep their times.
    fn reorder(&mut self, rng: &mut Rng) {
        let done: Vec<usize> =
            (0..self.operations.len()).filter(|index| self.operations[*index].returned.is_some()).collect();
        if done.is_empty() {
            return;
        }

        let (one, other) = (rng.choice(&done).copied().unwrap(), rng.choice(&done).copied().unwrap());
        let (first, second) = (self.operations[one].action, self.operations[other].action);
        self.operations[one].action = second;
        self.operations[other].action = first;
        self.is_corrupted = one != other;
    }
}

/// The clients and the register while a history is being generated.
struct Generator {
    source: Source,
    /// The number of operations to execute before the fault is due. It hits the next one that it applies to.
    fault_after: u64,
    /// Whether clients also use `Put`, `Remove` and `Get`.
    uses_conditions: bool,
    /// The number of calls so far, which also gives each write a unique value.
    started: u64,
    operation_count: u64,
    executed: u64,
    next_client: u64,
    clock: u64,
    register: Register,
    /// The revisions for conditions to choose from: those in answers, and an invented one.
    seen_revisions: Vec<u64>,
    /// Operations of unknown outcome that are not executed yet.
    abandoned: Vec<Action>,
    clients: Vec<Client>,
    scene: Scene,
    rng: Rng,
}

struct Client {
    number: u64,
    last_return: u64,
    running: Option<Running>,
}

/// A client's operation in progress.
#[derive(Clone, Copy)]
struct Running {
    asked: Action,
    called: u64,
    /// The action with its answer; `None` until it is executed.
    seen: Option<Action>,
}

impl Generator {
    /// Advances a random client: its operation is called, executed, answered or abandoned.
    fn step(&mut self) {
        // An abandoned operation may still take effect.
        if !self.abandoned.is_empty() && self.rng.u8(..100) < 20 {
            let which = self.rng.usize(..self.abandoned.len());
            let asked = self.abandoned.swap_remove(which);
            self.execute(asked);
        }

        // The clock stands still in one step of four, so that events coincide.
        self.clock += self.rng.u64(..4).min(1);
        let index = self.rng.usize(..self.clients.len());
        let Some(running) = self.clients[index].running else {
            if self.started < self.operation_count {
                self.call(index);
            }
            return;
        };

        let may_be_abandoned = !matches!(running.asked, Action::Read { .. } | Action::Get { .. });
        if may_be_abandoned && self.rng.u8(..100) < 10 {
            self.abandon(index, running);
            return;
        }

        match running.seen {
            None => {
                let seen = self.execute(running.asked);
                self.clients[index].running = Some(Running { seen: Some(seen), ..running });
            }
            Some(seen) => self.answer(index, running, seen),
        }
    }

    fn call(&mut self, index: usize) {
        self.started += 1;
        let asked = self.random_action();
        let client = &mut self.clients[index];
        self.clock = self.clock.max(client.last_return + 1);
        client.running = Some(Running { asked, called: self.clock, seen: None });
    }

    /// Records the client's operation with an unknown outcome, and gives the client a new number.
    fn abandon(&mut self, index: usize, running: Running) {
        self.record(self.clients[index].number, running.asked, running.called, None);
        if running.seen.is_none() {
            self.abandoned.push(running.asked);
        }
        self.clients[index] = Client { number: self.next_client, last_return: 0, running: None };
        self.next_client += 1;
    }

    /// Delivers the answer to the client, and records its operation.
    fn answer(&mut self, index: usize, running: Running, seen: Action) {
        let seen = self.with_less_detail(seen);
        match seen {
            Action::Get { found: Some(Held { revision, .. }) }
            | Action::Put {
                reply:
                    Some(
                        Reply::Done { revision: Some(revision) }
                        | Reply::ConditionFalse { now: Some(revision) },
                    ),
                ..
            }
            | Action::Remove { reply: Some(Reply::ConditionFalse { now: Some(revision) }), .. } => {
                self.seen_revisions.push(revision)
            }
            _ => {}
        }

        self.record(self.clients[index].number, seen, running.called, Some(self.clock));
        let client = &mut self.clients[index];
        client.last_return = self.clock;
        client.running = None;
    }

    fn record(&mut self, client: u64, action: Action, called: u64, returned: Option<u64>) {
        self.scene.operations.push(Operation { client, key: 1, action, called, returned });
    }

    /// Returns `asked` with the answer that the source gives.
    fn execute(&mut self, asked: Action) -> Action {
        let fault = match self.source {
            Source::Invented => return self.invent_answer(asked),
            Source::Faulty(fault) => {
                let is_due = self.executed >= self.fault_after && !self.scene.is_corrupted;
                if is_due { Some(fault) } else { None }
            }
            Source::Sound | Source::SwappedRead | Source::Reordered => None,
        };

        self.executed += 1;
        let (seen, is_corrupted) = self.register.execute(asked, fault);
        self.scene.is_corrupted |= is_corrupted;
        seen
    }

    /// Omits parts of some answers, as real answers do.
    fn with_less_detail(&mut self, seen: Action) -> Action {
        match seen {
            Action::Delete { .. } if self.rng.u8(..100) < 40 => Action::Delete { existed: None },
            Action::Put { value, when, reply: Some(Reply::Done { .. }) } if self.rng.u8(..100) < 25 => {
                Action::Put { value, when, reply: Some(Reply::Done { revision: None }) }
            }
            all => all,
        }
    }

    fn random_action(&mut self) -> Action {
        let value = self.started;
        let plain = [
            Action::Write { value },
            Action::Write { value },
            Action::Read { found: None },
            Action::Read { found: None },
        ];
        if !self.uses_conditions {
            return if self.rng.u8(..100) < 12 {
                Action::Delete { existed: None }
            } else {
                self.rng.choice(plain).unwrap()
            };
        }

        let when = match self.rng.u64(..5) {
            0 => When::Always,
            1 | 2 => When::Absent,
            _ => When::Revision(self.rng.choice(&self.seen_revisions).copied().unwrap()),
        };
        match self.rng.u64(..10) {
            0..=1 => self.rng.choice(plain).unwrap(),
            2 => Action::Delete { existed: None },
            3..=6 => Action::Put { value, when, reply: None },
            7 => Action::Remove { when, reply: None },
            _ => Action::Get { found: None },
        }
    }

    fn invent_answer(&mut self, asked: Action) -> Action {
        let rng = &mut self.rng;
        let value = rng.u64(1..=self.started);
        let revision = rng.u64(1..=self.started);
        let refused =
            Reply::ConditionFalse { now: rng.choice([None, Some(revision), Some(revision)]).unwrap() };

        match asked {
            Action::Write { .. } => asked,
            Action::Delete { .. } => Action::Delete { existed: Some(rng.bool()) },
            Action::Read { .. } => {
                Action::Read { found: rng.choice([None, Some(value), Some(value)]).unwrap() }
            }
            Action::Get { .. } => {
                Action::Get { found: rng.choice([None, Some(Held { value, revision })]).unwrap() }
            }
            Action::Put { value, when, .. } => {
                let done = Reply::Done { revision: Some(revision) };
                Action::Put { value, when, reply: rng.choice([done, done, refused]) }
            }
            Action::Remove { when, .. } => Action::Remove {
                when,
                reply: rng.choice([Reply::Done { revision: None }, refused, Reply::Absent]),
            },
        }
    }
}
