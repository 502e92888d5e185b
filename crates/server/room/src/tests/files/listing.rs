//! Tests pages of files and folders.

use std::collections::BTreeSet;

use conclave_types::KeySelector;
use proptest::prelude::*;

use super::*;
use crate::TableReads;
use crate::read::{FileQuery, ReadLimits};

/// Returns the files and folders of all pages. `visible` has paths, and prefixes that end with `*`.
fn list(tables: &dyn TableReads, prefix: &str, delimiter: &str, visible: &[String], count: usize) -> Vec<String> {
    let visible: Vec<_> = visible.iter().map(|pattern| selector(pattern)).collect();
    let view = FilesView::open(tables, SHARD, ROOM).unwrap().unwrap();
    let limits = ReadLimits { count, bytes: 1 << 20 };
    let mut names = Vec::new();
    let mut from = String::new();
    loop {
        let page = view.list(FileQuery { prefix, delimiter, from: &from, visible: &visible, limits }).unwrap();
        let mut found: Vec<_> = page.files.iter().map(|(path, _)| path.to_string()).chain(page.folders).collect();
        assert!(found.len() <= count);
        found.sort();
        names.extend(found);
        let Some(next) = page.next else { return names };
        from = next.to_string();
        assert!(visible.iter().any(|selector| selector.matches(&from.parse().unwrap())), "the token reveals {from}");
    }
}

fn selector(pattern: &str) -> KeySelector {
    match pattern.strip_suffix('*') {
        Some(prefix) => KeySelector::Prefix(prefix.parse().unwrap()),
        None => KeySelector::Key(pattern.parse().unwrap()),
    }
}

#[test]
fn hundred_thousand_files_are_listed_by_pages_with_one_read_for_each_result() {
    let mut shard = Shard::with_room();
    let paths: Vec<_> = (0..100_000).map(|number| format!("{:02}/{number:05}", number / 1_000)).collect();
    for some in paths.chunks(100) {
        shard.entry(some.iter().map(|path| Operation::from(put(path, "")).into()).collect());
    }
    let all = ["*".to_owned()];
    assert!(shard.count_pairs_read(|tables| assert!(list(tables, "", "", &all, 1_000) == paths)) < 100_200);
    assert!(shard.count_pairs_read(|tables| assert_eq!(list(tables, "", "/", &all, 10).len(), 100)) < 120);
}

proptest! {
    #[test]
    fn pages_hold_each_visible_file_or_its_folder_once(
        paths in prop::collection::btree_set("([ab]/){0,2}[ab][!z]", 0..20),
        visible in prop::collection::vec("[ab/]{0,3}[*]|[ab][!z]", 0..4),
        prefix in "[ab]?/?",
        delimiter in "/?",
        count in 1..4usize,
    ) {
        let mut shard = Shard::with_room();
        let mut expected = BTreeSet::new();
        for path in &paths {
            shard.accepts(put(path, ""));
            let is_visible = visible.iter().any(|pattern| selector(pattern).matches(&path.parse().unwrap()));
            if let Some(rest) = path.strip_prefix(prefix.as_str()).filter(|_| is_visible) {
                let end = rest.find('/').filter(|_| delimiter == "/").map_or(rest.len(), |slash| slash + 1);
                expected.insert(path[..prefix.len() + end].to_owned());
            }
        }
        prop_assert_eq!(list(&shard.tables, &prefix, &delimiter, &visible, count), Vec::from_iter(expected));
    }
}

#[test]
fn documents_are_listed_by_prefix() {
    let mut shard = Shard::with_room();
    for path in ["a", "a/1", "a/2", "b"] {
        shard.accepts(crate::tests::harness::create_document(path));
    }
    let count = |after: &str| {
        read::list_documents_under(&shard.tables, SHARD, ROOM, "a/", after.parse().ok(), 9).unwrap().len()
    };
    assert_eq!(["", "0", "a/1", "b"].map(count), [2, 2, 1, 0]);
}
