//! Runs the contract tests on the in-memory engines.

use raft::Index;

use super::{
    GenerationsDisk, StateDisk,
    log::{LogDisk, formation},
};
use crate::{MemGenerations, MemLog, MemState};

mod generations {
    crate::generations_contract!(super::MemGenerationsDisk);
}

mod log {
    crate::contract::log::log_contract!(super::MemLogDisk);
}

mod state {
    crate::state_contract!(super::MemStateDisk);
}

struct MemLogDisk(MemLog);

struct MemStateDisk(MemState);

struct MemGenerationsDisk(MemGenerations);

impl GenerationsDisk for MemGenerationsDisk {
    type Generations = MemGenerations;

    fn create() -> Self {
        MemGenerationsDisk(MemGenerations::new())
    }

    fn generations(&self) -> &MemGenerations {
        &self.0
    }

    fn crash(&mut self) {
        self.0.crash();
    }
}

impl LogDisk for MemLogDisk {
    type Log = MemLog;

    fn create() -> Self {
        MemLogDisk(MemLog::create(&formation()))
    }

    fn log(&self) -> &MemLog {
        &self.0
    }

    fn crash(&mut self) {
        self.0.crash();
    }

    fn break_disk(&mut self) {
        self.0.break_disk();
    }

    fn tamper(&self, index: Index, change: impl FnOnce(&mut Vec<u8>)) {
        self.0.tamper(index, change);
    }

    fn lose(&self, index: Index) {
        self.0.lose(index);
    }
}

impl StateDisk for MemStateDisk {
    type State = MemState;

    fn create() -> Self {
        MemStateDisk(MemState::new())
    }

    fn state(&self) -> &MemState {
        &self.0
    }

    fn crash(&mut self) {
        self.0.crash();
    }

    fn break_disk(&mut self) {
        self.0.break_disk();
    }
}
