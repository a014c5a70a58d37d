//! Keys that are neither files nor in a bucket cause no work for rules, trashes or the index of pictures.

use std::sync::atomic::Ordering::Relaxed;

use replica::{Command, Condition, LEVEL, Metadata, Operation, Origin, state};
use storage::testing::CountingState;

use super::fixture::{entries, fixture, inline, key, run};

#[test]
fn plain_write_costs_one_read_and_one_write() {
    const KEYS: usize = 100;
    /// The reads that each batch needs once: the counters, and the rules and the trash of the keys' folder.
    const READS_PER_BATCH: usize = 3;

    let decided = Origin { media: Some(Vec::new()), ..Origin::default() };
    for (prefix, origin) in [("counter", None), ("sensors/garden/", None), ("sensors/garden/", Some(decided))]
    {
        let db = CountingState::new(fixture());
        run(&db.state, Operation::Level(LEVEL));
        let command = |number| {
            let (key, value, metadata) =
                (key(&format!("{prefix}{number}")), inline("21.5"), Metadata::default());
            let operation =
                Operation::Store { key, value, condition: Condition::Always, metadata, in_bucket: false };
            Command { session: None, operation, origin: origin.clone() }
        };

        for round in ["new", "replaced"] {
            state::apply(&db, &entries(&db.state, (0..KEYS).map(command))).unwrap();
            assert_eq!(db.scans.load(Relaxed), 0, "{prefix}, {round}");
            let (reads, writes) = (db.reads.swap(0, Relaxed), db.writes.swap(0, Relaxed));
            assert!(
                reads <= KEYS + READS_PER_BATCH && writes == KEYS + 1,
                "{prefix}, {round}: {reads}, {writes}"
            );
        }
    }
}
