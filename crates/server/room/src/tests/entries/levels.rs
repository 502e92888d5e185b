//! Tests the records that feature level 4 saves, and rooms that were written before it.

use conclave_types::FeatureLevel;
use conclave_types::limits::REQUEST_ID_EXPIRY_MS;

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Command, Stamp};

fn additions(count: usize) -> Vec<Command> {
    (0..count).map(|number| request(&format!("\0\0{number}\0"), add_to_entry("n", 1))).collect()
}

#[test]
fn only_level_4_joins_the_headers_and_shares_the_timer_of_requests() {
    for (level, headers, timers) in [(3, 3, 5), (4, 2, 1)] {
        let mut shard = Shard { level: FeatureLevel(level), ..Shard::with_room() };
        shard.run(put_entry("n", "0"));
        let stamp = Stamp { level: shard.level, ..stamp(shard.now) };
        let (_, writes) = crate::apply(SHARD, stamp, additions(5), &shard.tables).unwrap();
        // The entry, and a change and a stored outcome for each addition.
        assert_eq!(writes.len(), 1 + 5 * 2 + headers + timers, "level {level}");
    }
}

#[test]
fn totals_limits_and_expiry_survive_the_join_and_a_leader_that_knows_only_level_3() {
    let mut shard = Shard { level: FeatureLevel(3), ..Shard::with_room() };
    shard.run(set_max_entries_operation(9));
    shard.run(with_ttl_ms(1_000, put_entry("old", "1")));
    for (entries, level) in [(2, 4), (3, 3), (4, 4)] {
        shard.level = FeatureLevel(level);
        shard.run(put_entry(&format!("k{entries}"), "1"));
        assert_eq!((shard.state_header().entries, shard.state_header().limits.max_entries), (entries, 9));
        audit(&shard.tables);
    }
    shard.wait(1_000);
    shard.advance();
    assert_eq!((shard.state_header().entries, shard.next_due()), (3, None));
}

#[test]
fn requests_that_share_timers_are_all_kept_until_they_expire_and_then_all_forgotten() {
    let mut shard = Shard::with_room();
    for (wait_ms, sum) in [(0, "700"), (REQUEST_ID_EXPIRY_MS - 1, "700"), (1, "1400")] {
        shard.wait(wait_ms);
        shard.advance();
        shard.entry(additions(700));
        assert_eq!(shard.entry_value("n").as_deref(), Some(sum));
        audit(&shard.tables);
    }
}
