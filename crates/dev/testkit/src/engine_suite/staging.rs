//! Tests of staging, which replaces a key range atomically.
//!
//! Each test runs once with few key-value pairs and once with many, because an engine may handle the two cases
//! differently. The RocksDB engine uses a write batch for a small number of pairs, and ingests SST files for a large
//! number.

use std::sync::Arc;

use bytes::Bytes;
use conclave_storage::{Engine, EngineError, EngineView, Family, KeyRange, Staging};

use super::{OpenStore, keys, pairs, range, write};

/// Numbers of key-value pairs to stage, each of about 1 KiB. One case is tiny, and the other amounts to several MiB.
const SIZES: [u32; 2] = [3, 5_000];

const BEFORE: &[u8] = &[1, 0xff];
const AFTER: &[u8] = &[3];

/// Returns the key range that the tests replace. `Engine::stage` requires an end key that is never stored, and no test
/// stores `[2, 0xff]`.
fn replaced() -> KeyRange {
    range(&[2], &[2, 0xff])
}

fn key(number: u32) -> Vec<u8> {
    [&[2, 7][..], &number.to_be_bytes()].concat()
}

/// Returns a 1 KiB value that differs for each key `number` and each replacement of the range (`generation`). The value
/// is incompressible, so that compression does not shrink the test data.
fn value(generation: u8, number: u32) -> Vec<u8> {
    let mut seed = (u64::from(generation) << 32 | u64::from(number)).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut value = Vec::with_capacity(1_024);
    while value.len() < 1_024 {
        seed ^= seed << 13;
        seed ^= seed >> 7;
        seed ^= seed << 17;
        value.extend_from_slice(&seed.to_le_bytes());
    }
    value
}

fn staged(engine: &Arc<dyn Engine>, generation: u8, size: u32) -> Box<dyn Staging> {
    let mut staging = engine.clone().stage(Family::State, replaced()).unwrap();
    for number in 0..size {
        staging.put(&key(number), &value(generation, number)).unwrap();
    }
    staging
}

fn contents(generation: u8, size: u32) -> Vec<(Bytes, Bytes)> {
    (0..size).map(|number| (key(number).into(), value(generation, number).into())).collect()
}

fn present(view: &dyn EngineView) -> Vec<(Bytes, Bytes)> {
    pairs(view.scan(Family::State, replaced()))
}

/// Writes the data that exists before the range is replaced. One key lies on each side of the range. Further keys lie
/// inside the range: before, between and after the keys that will replace them.
fn write_keys_before_range_replacement(engine: &dyn Engine) {
    write(engine, |batch| {
        batch.put(Family::State, BEFORE, b"neighbour");
        batch.put(Family::State, AFTER, b"neighbour");
        batch.put(Family::Log, key(1), b"another family");
        for old in [vec![2], key(1), [&key(1)[..], b"more"].concat(), vec![2, 0xfe]] {
            batch.put(Family::State, old, b"old");
        }
    });
}

fn assert_keys_outside_range_unchanged(engine: &dyn Engine) {
    for neighbour in [BEFORE, AFTER] {
        assert_eq!(engine.get(Family::State, neighbour).unwrap().unwrap(), "neighbour");
    }
    assert_eq!(engine.get(Family::Log, &key(1)).unwrap().unwrap(), "another family");
}

pub fn installing_staged_keys_replaces_only_their_range(open: &impl OpenStore) {
    let engine = open();
    for (generation, size) in (1..).zip(SIZES.into_iter().chain(SIZES)) {
        write_keys_before_range_replacement(&*engine);
        let before = engine.clone().snapshot();
        let old = present(&*before);
        let staging = staged(&engine, generation, size);
        assert_eq!(present(&*engine), old, "nothing shows before");
        staging.install().unwrap();
        assert_eq!(present(&*engine), contents(generation, size));
        let mut back = pairs(engine.scan_back(Family::State, replaced()));
        back.reverse();
        assert_eq!(back, contents(generation, size));
        assert_keys_outside_range_unchanged(&*engine);
        assert_eq!(present(&*before), old, "a view keeps what it shows");
        write(&*engine, |batch| batch.put(Family::State, key(0), b"written later"));
        assert_eq!(engine.get(Family::State, &key(0)).unwrap().unwrap(), "written later");
    }
}

pub fn replacing_a_range_with_no_keys_clears_it(open: &impl OpenStore) {
    let engine = open();
    for size in SIZES {
        staged(&engine, 1, size).install().unwrap();
        write_keys_before_range_replacement(&*engine);
        engine.clone().stage(Family::State, replaced()).unwrap().install().unwrap();
        assert!(present(&*engine).is_empty());
        assert_keys_outside_range_unchanged(&*engine);
    }
}

pub fn a_replaced_range_survives_reopening(open: &impl OpenStore) {
    for (generation, size) in (1..).zip(SIZES.into_iter().chain(SIZES)) {
        let engine = open();
        write_keys_before_range_replacement(&*engine);
        staged(&engine, generation, size).install().unwrap();
        drop(engine);
        let engine = open();
        assert_eq!(present(&*engine), contents(generation, size));
        assert_keys_outside_range_unchanged(&*engine);
    }
}

pub fn an_abandoned_range_replacement_changes_nothing(open: &impl OpenStore) {
    let engine = open();
    write_keys_before_range_replacement(&*engine);
    let old = present(&*engine);
    for size in SIZES {
        drop(staged(&engine, 1, size));
        assert_eq!(present(&*engine), old);
    }
}

pub fn range_replacement_rejects_keys_out_of_order_or_out_of_range(open: &impl OpenStore) {
    let engine = open();
    for size in SIZES {
        let mut staging = staged(&engine, 1, size);
        for misplaced in [&key(0)[..], &key(size - 1), &[1], &[2, 0xff], AFTER] {
            let refused = staging.put(misplaced, b"misplaced");
            assert!(matches!(refused, Err(EngineError::Misplaced(_))), "{misplaced:?}: {refused:?}");
        }
        staging.install().unwrap();
        assert_eq!(present(&*engine), contents(1, size), "what was refused left no trace");
    }
    let mut staging = engine.clone().stage(Family::State, replaced()).unwrap();
    assert!(staging.put(&[1, 0xff], b"").is_err(), "below the range");
    staging.put(&[2], b"its first key").unwrap();
    staging.install().unwrap();
    assert_eq!(keys(engine.scan(Family::State, replaced())), [&[2][..]]);
}

/// Reads a key range while another thread keeps replacing it, alternately with many and with few key-value pairs.
pub fn readers_see_the_whole_old_range_or_the_whole_new_one(open: &impl OpenStore) {
    const GENERATIONS: u8 = 12;
    let engine = open();
    let size = |generation: u8| if generation.is_multiple_of(2) { 40 } else { 2_000 };
    staged(&engine, 0, size(0)).install().unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for generation in 1..=GENERATIONS {
                staged(&engine, generation, size(generation)).install().unwrap();
            }
        });
        let mut newest = 0;
        while newest < GENERATIONS {
            let found = present(&*engine.clone().snapshot());
            let seen = (newest..=GENERATIONS).find(|generation| found == contents(*generation, size(*generation)));
            newest = seen.expect("one whole generation, never an older one");
        }
    });
}

pub fn several_ranges_are_replaced_in_any_order_except_the_skipped_ones(open: &impl OpenStore) {
    let engine = open();
    let small = |prefix: u8| range(&[prefix], &[prefix, 0xff]);
    let stored = |prefix: u8| engine.get(Family::State, &[prefix, 1]).unwrap();
    for size in SIZES {
        write_keys_before_range_replacement(&*engine);
        write(&*engine, |batch| (5..10).for_each(|prefix| batch.put(Family::State, [prefix, 1], b"old")));
        let mut staging = engine.clone().stage(Family::State, small(9)).unwrap();
        staging.put(&[9, 1], b"new").unwrap();
        staging.begin_range(replaced()).unwrap();
        (0..size).for_each(|number| staging.put(&key(number), &value(1, number)).unwrap());
        staging.begin_range(small(5)).unwrap();
        for prefix in [7, 8] {
            staging.begin_range(small(prefix)).unwrap();
            staging.put(&[prefix, 1], b"new").unwrap();
        }
        staging.install_except(&[small(8)]).unwrap();
        let expected = [None, Some("old"), Some("new"), Some("old"), Some("new")];
        assert_eq!([5, 6, 7, 8, 9].map(stored), expected.map(|value| value.map(Bytes::from)));
        assert_eq!(present(&*engine), contents(1, size));
        assert_keys_outside_range_unchanged(&*engine);
    }
}
