//! Tests pages of numbered messages, also of messages that were stored before numbering began.

use conclave_types::FeatureLevel;

use super::audit::audit;
use super::harness::*;
use crate::read::{self, MessageCursor, MessageQuery};
use crate::{MessageRetention, Outcome};

/// Returns the number and revision of each message of one page, and the start of the next page.
fn page(shard: &Shard, query: MessageQuery, size: usize) -> (Vec<(u64, u64)>, Option<MessageCursor>) {
    let mut listed = Vec::new();
    let end = read::message_page(&shard.tables, SHARD, ROOM, &query, &mut |number, message| {
        let fits = listed.len() < size;
        listed.extend(fits.then_some((number, message.revision.0)));
        Ok(fits)
    });
    (listed, end.unwrap().next)
}

fn list(shard: &Shard, mut query: MessageQuery) -> Vec<(u64, u64)> {
    let mut listed = Vec::new();
    loop {
        let (messages, next) = page(shard, query, 2);
        listed.extend(messages);
        query.cursor = next;
        if next.is_none() {
            return listed;
        }
    }
}

/// Posts a message at a feature level and returns its revision.
fn post_at(shard: &mut Shard, level: u32) -> u64 {
    shard.level = FeatureLevel(level);
    let Outcome::Posted { revision } = shard.run(post("m")) else { panic!("the post was refused") };
    revision.0
}

fn trim_to(shard: &mut Shard, max_messages: u64) {
    shard.run(retain(MessageRetention { max_messages, ..MessageRetention::default() }));
    shard.wait(1_000);
    shard.advance();
    audit(&shard.tables);
}

#[test]
fn every_range_is_listed_in_both_orders_whichever_version_stored_the_messages() {
    for unnumbered in [0, 1, 5, 9] {
        let mut shard = Shard::with_room();
        assert_eq!(list(&shard, MessageQuery::default()), []);
        let mut all = Vec::new();
        for number in 1..=9 {
            all.push((number, post_at(&mut shard, if number <= unnumbered { 2 } else { 3 })));
            for _ in 0..number % 3 {
                shard.run(send(&["takes a revision"]));
            }
        }
        check_all_ranges(&shard, &all);
        shard.level = FeatureLevel::LATEST;
        trim_to(&mut shard, 6);
        check_all_ranges(&shard, &all[3..]);
    }
}

fn check_all_ranges(shard: &Shard, all: &[(u64, u64)]) {
    let check = |query: MessageQuery, mut expected: Vec<(u64, u64)>| {
        assert_eq!(list(shard, query), expected, "{query:?}");
        expected.reverse();
        assert_eq!(list(shard, MessageQuery { newest_first: true, ..query }), expected, "backwards: {query:?}");
    };
    for (after, before) in (0..22).flat_map(|after| (1..23).map(move |before| (after, before))) {
        let range = after + 1..before;
        let query = MessageQuery { after_number: after, before_number: Some(before), ..Default::default() };
        check(query, all.iter().copied().filter(|(number, _)| range.contains(number)).collect());
        let query = MessageQuery { after_revision: after, before_revision: Some(before), ..Default::default() };
        check(query, all.iter().copied().filter(|(_, revision)| range.contains(revision)).collect());
    }
}

#[test]
fn numbers_survive_a_trim_between_pages_and_a_leader_at_an_older_level() {
    let mut shard = Shard::with_room();
    let revisions = [2, 2, 2, 3, 2].map(|level| post_at(&mut shard, level));
    let (_, cursor) = page(&shard, MessageQuery::default(), 1);
    trim_to(&mut shard, 3);
    let rest = list(&shard, MessageQuery { cursor, ..Default::default() });
    assert_eq!(rest, [(3, revisions[2]), (4, revisions[3]), (5, revisions[4])]);
}

#[test]
fn a_page_seeks_among_numbered_messages_and_reads_a_bounded_part_of_older_ones() {
    for (level, on_first_page) in [(3, 1), (2, 0)] {
        let mut shard = Shard::with_room();
        for _ in 0..10_010 {
            post_at(&mut shard, level);
        }
        let late = MessageQuery { after_number: 10_009, ..Default::default() };
        let early = MessageQuery { before_number: Some(2), newest_first: true, ..Default::default() };
        for (query, number) in [(late, 10_010), (early, 1)] {
            assert_eq!(page(&shard, query, 2).0.len(), on_first_page);
            assert_eq!(list(&shard, query), [(number, number + 1)]);
        }
    }
}
