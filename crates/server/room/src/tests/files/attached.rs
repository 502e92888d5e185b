//! Tests the files that go with a discarded item.

use super::*;
use crate::tests::harness::{
    ack, cancel, commit, configure, lease, move_items, on, purge, reject, send, send_with_options_per_item, take,
};
use crate::{ItemOptions, Overflow, SettingsPatch};

/// Returns a shard whose item 1 owns the file `mail`. It also names a file that it cannot own.
fn shard_with_mail() -> Shard {
    let mut shard = Shard::with_room();
    shard.accepts(put("older", "kept"));
    shard.wait(1);
    let files = ["mail", "older", "absent"].map(|path| path.parse().unwrap()).into();
    let options = ItemOptions { files, ttl_ms: Some(60_000), ..ItemOptions::default() };
    shard.run(commit([put("mail", "text").into(), send_with_options_per_item(&[("item", options)])]));
    shard
}

fn has_mail_after(operations: Vec<Operation>, wait_ms: u64) -> bool {
    let mut shard = shard_with_mail();
    operations.into_iter().for_each(|operation| drop(shard.run(operation)));
    shard.fire_timers_after(wait_ms);
    assert_eq!(shard.text_of_file("older").as_deref(), Some("kept"));
    shard.text_of_file("mail").is_some()
}

#[test]
fn discarded_item_takes_its_files_along() {
    let drops = SettingsPatch { max_items: Some(1), overflow: Some(Overflow::DropOldest), ..SettingsPatch::default() };
    assert!(!has_mail_after(vec![purge(9)], 0));
    assert!(!has_mail_after(vec![cancel(&[1])], 0));
    assert!(!has_mail_after(vec![configure(drops), send(&["next"])], 0));
    assert!(!has_mail_after(vec![lease(1), reject(&[(1, 1)]), on("jobs.dead", purge(9))], 0));
    assert!(!has_mail_after(Vec::new(), 60_001));
}

#[test]
fn file_stays_if_its_item_is_processed_or_moved_or_if_it_is_rewritten() {
    assert!(has_mail_after(vec![lease(1), ack(&[(1, 1)])], 60_001));
    assert!(has_mail_after(vec![take(1)], 60_001));
    assert!(has_mail_after(vec![lease(1), reject(&[(1, 1)])], 0));
    assert!(has_mail_after(vec![move_items(Some("other"), 1)], 0));
    assert!(has_mail_after(vec![put("mail", "edited").into(), purge(9)], 0));
}

#[test]
fn item_cannot_own_the_file_of_another_writer() {
    let mut shard = Shard::with_room();
    let mut foreign = put("mail", "text");
    foreign.write.writer = "bob".parse().unwrap();
    let options = ItemOptions { files: vec![foreign.write.path.clone()], ..ItemOptions::default() };
    shard.entry(vec![Operation::from(foreign).into(), send_with_options_per_item(&[("item", options)]).into()]);
    shard.run(purge(9));
    shard.fire_timers_after(0);
    assert!(shard.text_of_file("mail").is_some());
}
