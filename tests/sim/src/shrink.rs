//! Simplifies a failing run: disables the classes of faults one after the other, then reduces the number of
//! events.

use crate::{
    properties::Property,
    run::{Plan, fault},
    runner,
};

/// The maximum number of runs for one simplification.
const TRIES_MAX: u32 = 60;

/// Returns the smallest plan found that still violates `property`.
pub fn shrink(plan: Plan, property: Property) -> Plan {
    let mut smallest = plan;
    let mut tries = 0;
    let mut still_breaks = |plan: &Plan| {
        tries += 1;
        tries <= TRIES_MAX
            && runner::run(plan.clone()).broken.is_some_and(|broken| broken.property == property)
    };

    // Disabling one class may make another unnecessary, so repeat until nothing changes.
    loop {
        let before = smallest.faults;
        for fault in fault::ALL {
            let fewer = Plan { faults: smallest.faults.without(fault), ..smallest.clone() };
            if fewer.faults != smallest.faults && still_breaks(&fewer) {
                smallest = fewer;
            }
        }
        if smallest.faults == before {
            break;
        }
    }

    let mut step = smallest.events_max / 2;
    while step > 10 {
        let shorter = Plan { events_max: smallest.events_max - step, ..smallest.clone() };
        if still_breaks(&shorter) {
            smallest = shorter;
        }
        step = step.min(smallest.events_max) / 2;
    }
    smallest
}

/// The command that replays a run.
pub fn replay_line(plan: &Plan) -> String {
    let original = Plan::of(plan.seed);
    let mut line = format!("cargo run --release -p sim --features planted -- replay {}", plan.seed);
    if plan.faults != original.faults {
        line += &format!(" --faults {}", plan.faults.bits());
    }
    if plan.events_max != original.events_max {
        line += &format!(" --events {}", plan.events_max);
    }
    line
}
