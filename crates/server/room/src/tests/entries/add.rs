//! Tests additions to entries whose values are decimal integers.

use conclave_types::{Revision, Timestamp};

use crate::tests::audit::audit;
use crate::tests::harness::*;
use crate::{Outcome, Refusal};

/// Checks that adding `delta` to `value` is refused and leaves the stored state as it is.
fn assert_add_is_refused(value: &[u8], delta: i64, refusal: Refusal) {
    let mut shard = Shard::with_room();
    shard.run(put_entry("n", value));
    let before = shard.tables.dump();
    assert_eq!(shard.run(add_to_entry("n", delta)), Outcome::Refused(refusal), "{} + {delta}", value.escape_ascii());
    assert_eq!(shard.tables.dump(), before);
}

#[test]
fn add_to_an_absent_entry_creates_it_with_the_delta() {
    for delta in [0, 7, -7, i64::MAX, i64::MIN] {
        let mut shard = Shard::with_room();
        assert_eq!(shard.run(add_to_entry("n", delta)), entry_added_outcome(2, delta));
        assert_eq!(shard.entry_value("n"), Some(delta.to_string()));
        let entry = shard.get_entry("n").unwrap();
        assert_eq!((entry.version, entry.create_revision, entry.expire_time), (1, Revision(2), None));
    }
}

#[test]
fn add_parses_a_value_with_sign_leading_zeros_or_white_space_and_stores_a_plain_integer() {
    for (value, delta, sum) in [
        ("41", 1, 42),
        ("41\n", 1, 42),
        (" \t41\r\n", 1, 42),
        ("+41", 1, 42),
        ("0041", 1, 42),
        ("-41", 1, -40),
        ("-0", 0, 0),
        ("1", -3, -2),
        ("9223372036854775806", 1, i64::MAX),
        ("-9223372036854775807", -1, i64::MIN),
        ("9223372036854775807", i64::MIN, -1),
    ] {
        let mut shard = Shard::with_room();
        shard.run(put_entry("n", value));
        assert_eq!(shard.run(add_to_entry("n", delta)), entry_added_outcome(3, sum), "{value:?} + {delta}");
        assert_eq!(shard.entry_value("n"), Some(sum.to_string()));
        audit(&shard.tables);
    }
}

#[test]
fn add_to_a_value_that_is_not_a_64_bit_integer_is_refused() {
    let too_large = "9223372036854775808";
    for value in ["", " ", "x", "1.0", "1e3", "0x10", "1 2", "1_000", "-", "- 1", "--1", "\"1\"", "1\0", too_large] {
        assert_add_is_refused(value.as_bytes(), 1, Refusal::NotAnInteger);
    }
    assert_add_is_refused(b"\xff1", 1, Refusal::NotAnInteger);
}

#[test]
fn add_whose_sum_overflows_is_refused() {
    for (value, delta) in [(i64::MAX, 1), (1, i64::MAX), (i64::MIN, -1), (-1, i64::MIN)] {
        assert_add_is_refused(value.to_string().as_bytes(), delta, Refusal::IntegerOverflow);
    }
}

#[test]
fn add_to_entry_without_a_time_to_live_keeps_the_existing_headers_and_expiry_time() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(100, with_entry_header("unit", "visits", put_entry("n", "1"))));
    shard.wait(60);
    shard.run(written_by("bob", add_to_entry("n", 1)));
    let entry = shard.get_entry("n").unwrap();
    assert_eq!((entry.headers["unit"].as_str(), entry.expire_time), ("visits", Some(Timestamp(START + 100))));
    assert_eq!((entry.version, entry.create_revision, entry.writer.as_str()), (2, Revision(2), "bob"));
    audit(&shard.tables);
    shard.wait(40);
    shard.advance();
    assert_eq!(shard.kept_changes(), ["2 written n", "3 written n", "4 expired n"]);
}

#[test]
fn add_with_a_time_to_live_replaces_the_expiry_time() {
    let mut shard = Shard::with_room();
    shard.run(add_to_entry("n", 1));
    for ttl_ms in [100, 500, 20] {
        shard.wait(10);
        shard.run(with_ttl_ms(ttl_ms, add_to_entry("n", 1)));
        assert_eq!(shard.get_entry("n").unwrap().expire_time, Some(Timestamp(shard.now + ttl_ms)));
        audit(&shard.tables);
    }
}

#[test]
fn add_to_an_expired_entry_starts_from_0_without_its_headers_and_expiry_time() {
    let mut shard = Shard::with_room();
    shard.run(with_ttl_ms(100, with_entry_header("unit", "visits", put_entry("n", "41"))));
    shard.wait(100);
    assert_eq!(shard.run(add_to_entry("n", 1)), entry_added_outcome(4, 1));
    let entry = shard.get_entry("n").unwrap();
    assert_eq!((entry.headers.len(), entry.expire_time, entry.version), (0, None, 1));
}
