//! Fuzzes the formation record, in which a node stores with whom it has promised to form a cluster, and
//! whether that cluster has started. A *sighting* is another node's report of its own record.

use std::cell::OnceCell;

use raft::NodeId;
use replica::{Formation, Plan, Sighting, Step};
use storage::{Formation as Record, LogStore as _, SegmentLog};

use super::sealed;
use crate::{scratch::Scratch, script::Script};

const SIGHTINGS_MAX: usize = 6;
const STEPS_MAX: usize = 4;

struct ScratchLog {
    scratch: Scratch,
    log: SegmentLog,
}

thread_local! {
    static SCRATCH_LOG: OnceCell<ScratchLog> = const { OnceCell::new() };
}

/// Checks that an accepted record is read back unchanged, and leads to valid steps.
pub fn formation_record(bytes: &[u8]) {
    let mut script = Script::new(bytes);
    let is_intact = script.below(4) > 0;
    let data = script.bytes();

    SCRATCH_LOG.with(|stored| {
        let ScratchLog { scratch, log } = stored.get_or_init(create_log);
        scratch.put("log/formation", &if is_intact { sealed(data) } else { data.to_vec() });
        let Ok(record) = log.formation() else { return };

        log.save_formation(&record).expect("memory can be written");
        assert_eq!(log.formation().expect("just written"), record, "a record is another one after a round");
        check_steps(record, &mut script);
    });
}

fn create_log() -> ScratchLog {
    let scratch = Scratch::new();
    let blank = Record { node: NodeId(1), cluster_name: "home".into(), promised: None, started: None };
    let log = SegmentLog::create(&scratch.path().join("log"), &blank).expect("memory can be written");
    ScratchLog { scratch, log }
}

/// Runs a few steps of formation with scripted sightings. The node may promise and start only once each.
fn check_steps(record: Record, script: &mut Script<'_>) {
    let plan = match script.below(3) {
        0 => Plan::Wait,
        1 => Plan::Peers { addresses: script.below(7) as usize },
        _ => Plan::Expect { nodes: script.below(8) as usize },
    };
    let mut formation = Formation::new(record, plan);

    for _ in 0..STEPS_MAX {
        let sightings: Vec<Sighting> = (0..script.below(1 + SIGHTINGS_MAX as u64))
            .map(|_| sighting(formation.record(), script))
            .collect();
        let step = match (script.flag(), sightings.first().map(|other| (other.id, other.cluster_id))) {
            (true, Some((id, Some(cluster)))) => formation.heard_started(id, cluster, "home"),
            _ => formation.step(&sightings),
        };

        let had_promised = formation.record().promised.is_some();
        let had_started = formation.record().started.is_some();
        match step {
            Step::Promise(ids) => {
                assert_eq!((had_promised, had_started), (false, false), "a second promise");
                formation.written(formation.with_promise(ids));
            }
            Step::Start(started) => {
                assert!(!had_started, "a second start");
                formation.written(formation.with_start(started));
            }
            Step::Wait(why) => assert!(!why.is_empty(), "waits and does not say for what"),
            Step::Formed => assert!(had_started, "formed without a start"),
        }
    }
}

/// Chooses a sighting that often agrees with the node's `own` record.
fn sighting(own: &Record, script: &mut Script<'_>) -> Sighting {
    let promised = match script.below(4) {
        0 => own.promised.clone(),
        1 => Some((0..script.below(6)).map(|_| NodeId(script.near(own.node.0))).collect()),
        _ => None,
    };

    Sighting {
        id: NodeId(script.near(own.node.0)),
        cluster_name: if script.below(4) > 0 {
            own.cluster_name.clone()
        } else {
            String::from_utf8_lossy(script.bytes()).into_owned()
        },
        cluster_id: script.flag().then(|| [script.byte(); 16]),
        promised,
    }
}
