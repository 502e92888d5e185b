//! Tests that `FaultyEngine` simulates a full disk and failing syncs.

use std::sync::Arc;

use conclave_storage::{Engine, EngineError, EngineView, Family, MemoryEngine, WriteBatch};
use conclave_testkit::faulty_engine::{DiskFaults, FaultyEngine};

fn engine() -> (FaultyEngine, Arc<DiskFaults>) {
    let faults = Arc::<DiskFaults>::default();
    (FaultyEngine { engine: Arc::new(MemoryEngine::new()), faults: faults.clone() }, faults)
}

#[test]
fn after_a_disk_full_error_writes_fail_until_restart() {
    let (engine, faults) = engine();
    let write = |key: &[u8]| {
        let mut batch = WriteBatch::new();
        batch.put(Family::State, key, b"");
        engine.write(batch).is_ok()
    };
    assert!(write(b"before"));
    faults.fill_disk_after_batches(1);
    assert!(write(b"last") && !faults.has_failed_a_write());
    assert!(!write(b"refused") && faults.has_failed_a_write());
    faults.fill_disk_after_batches(usize::MAX);
    assert!(!write(b"late"));
    faults.simulate_restart();
    assert!(write(b"next"));
    let is_there = |key: &str| engine.get(Family::State, key.as_bytes()).unwrap().is_some();
    assert_eq!(["before", "last", "refused", "late", "next"].map(is_there), [true, true, false, false, true]);
}

#[test]
fn syncs_fail_until_they_are_restored() {
    let (engine, faults) = engine();
    faults.fail_syncs();
    assert!(matches!(engine.sync(), Err(EngineError::Io(_))));
    faults.stop_failing_syncs();
    assert!(engine.sync().is_ok());
}
