//! Tests that a corrupted update can be applied safely if it passes the server's validation (`admit`).

use std::panic::catch_unwind;

use bytes::Bytes;
use conclave_document::{CompactionError, Replica, admit, compact, to_json};
use conclave_types::{Fit, YjsClient};
use proptest::prelude::*;

use crate::author::{GcMode, Random, session};

/// Corrupts an update by changing, inserting or removing a few bytes.
pub fn mutate(update: &[u8], random: &mut Random) -> Bytes {
    let mut bytes = update.to_vec();
    for _ in 0..1 + random.below(3) {
        let at = random.below(bytes.len() as u32) as usize;
        match random.below(6) {
            0 => bytes[at] = random.below(256) as u8,
            1 => bytes[at] = random.below(12) as u8,
            2 => bytes[at] ^= 1 << random.below(8),
            3 => bytes.insert(at, random.below(12) as u8),
            4 if bytes.len() > 1 => drop(bytes.remove(at)),
            _ => bytes[at] = bytes[at].wrapping_add(1),
        }
    }
    Bytes::from(bytes)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn corrupted_update_that_passes_validation_is_safe_to_apply(seed in any::<u64>(), collects in any::<bool>()) {
        let gc_mode = if collects { GcMode::Collects } else { GcMode::KeepsSubdocuments };
        let (server, authors) = session(seed, gc_mode, 30);
        let mut random = Random::new(seed ^ 0x7a);
        let base = compact(None, &server.log, &server.clocks).expect("compacts");
        for _ in 0..60 {
            let valid = if random.below(4) == 0 {
                authors[0].encode()
            } else {
                authors[random.below(4) as usize].edit(&mut random)
            };
            let tampered = mutate(&valid, &mut random);
            let Ok(clocks) = admit(&tampered) else { continue };
            if server.fit(&clocks) != Fit::New {
                continue;
            }
            let mut known = server.clocks.clone();
            clocks.raise(&mut known);
            let tail = [tampered.clone()];
            let outcome = catch_unwind(|| compact(Some(&base), &tail, &known));
            match outcome.expect("no panic gets through") {
                Ok(compacted) => {
                    prop_assert!(to_json(Some(&compacted), &[]).is_ok());
                    let mut replica = Replica::new(YjsClient(99));
                    prop_assert!(replica.apply(&base).is_ok() && replica.apply(&tampered).is_ok());
                    prop_assert!(!replica.has_updates_awaiting_dependencies());
                    prop_assert_eq!(replica.clocks(), known);
                }
                // The corrupted update may name, as a new element's right neighbour, an element that really lies to its
                // left. Validation sees only the update and not the document, so it cannot detect this. Compaction does
                // detect it and fails, so the server keeps the document as it was.
                Err(CompactionError::Different) => {}
                Err(error) => prop_assert!(false, "seed {seed}: {error:?} of {tampered:?} made of {valid:?}"),
            }
        }
    }
}
