//! Tests conditions, paths, quotas and commits.

use conclave_types::file::MAX_FILE_CHANGES;

use super::*;
use crate::tests::harness::{
    commit_if, commit_refused_at_condition, commit_refused_at_write, committed, create_document, push, rename_document,
    request,
};
use crate::{CommitCondition, FileQuota, PathHolder};

#[test]
fn write_takes_effect_only_if_its_condition_holds() {
    let mut shard = Shard::with_room();
    let put_if = |condition| PutFile { write: write_if("a", condition), ..put("a", "x") };
    shard.refuses(put_if(FileCondition::Present), FileRefusal::Differs { revision: Revision(0) });
    let first = shard.accepts(put_if(ABSENT));
    shard.accepts(put_if(FileCondition::Etag(first)));
    let differs = FileRefusal::Differs { revision: Revision(3) };
    for stale in [ABSENT, FileCondition::Etag(first), FileCondition::Revision(Revision(2))] {
        shard.refuses(put_if(stale), differs);
        shard.refuses(DeleteFile { write: write_if("a", stale), trash: None }, differs);
        shard.refuses(MoveFile { write: write_if("a", stale), ..move_file("a", "b") }, differs);
    }
    shard.accepts(put_if(FileCondition::Revision(Revision(3))));
}

#[test]
fn file_shares_its_path_with_neither_a_document_nor_a_folder() {
    let mut shard = Shard::with_room();
    let late = shard.accepts(create("notes"));
    shard.accepts(create_document("notes"));
    shard.accepts(put("a/b", "x"));
    shard.accepts(put("other", "y"));
    for (path, holder) in [("notes", PathHolder::Document), ("a", PathHolder::Folder), ("a/b/c/d", PathHolder::Parent)]
    {
        shard.refuses(put(path, ""), FileRefusal::PathConflict(holder));
        shard.refuses(create(path), FileRefusal::PathConflict(holder));
        shard.refuses(move_file("other", path), FileRefusal::PathConflict(holder));
    }
    shard.refuses(finish("notes", late, 0), FileRefusal::PathConflict(PathHolder::Document));
    let careful = MoveFile { overwrite: false, ..move_file("other", "a/b") };
    for operation in
        [create_document("a/b"), push("a/b", &[(1, 0, 1)]), rename_document("notes", "a/b"), careful.into()]
    {
        shard.refuses(operation, FileRefusal::PathConflict(PathHolder::File));
    }
    shard.accepts(move_file("a/b", "a"));
    assert_eq!(shard.text_of_file("a").unwrap(), "x");
}

#[test]
fn paths_that_differ_in_case_or_normalization_are_different_files() {
    let mut shard = Shard::with_room();
    let paths = ["caf\u{e9}", "cafe\u{301}", "Caf\u{e9}"];
    for path in paths {
        shard.accepts(put(path, path));
    }
    assert_eq!(paths.map(|path| shard.text_of_file(path).unwrap()), paths);
}

#[test]
fn full_room_refuses_growth_until_a_file_is_deleted() {
    let mut shard = Shard::with_room();
    shard.accepts(UpdateFileLimits { max_files: Some(2), max_embedded_bytes: Some(6), ..NO_LIMITS });
    shard.accepts(put("a", "1234"));
    let full = FileRefusal::Full { quota: FileQuota::EmbeddedBytes, limit: 6 };
    shard.refuses(put("b", "123"), full);
    shard.refuses(CreateUpload { total_bytes: Some(u64::MAX), ..create("b") }, full);
    let id = shard.accepts(create("b"));
    shard.refuses(part("b", id, 0, "1234"), full);
    shard.accepts(put("a", "123456"));
    shard.accepts(put("c", ""));
    shard.refuses(put("d", ""), FileRefusal::Full { quota: FileQuota::Files, limit: 2 });
    shard.accepts(delete("a"));
    shard.accepts(part("b", id, 0, "1234"));
}

#[test]
fn limit_of_the_shard_counts_deleted_content_until_it_is_removed() {
    let mut shard = Shard::with_room();
    let limited = PutFile { max_shard_bytes: 6, ..put("a", "1234") };
    shard.accepts(limited.clone());
    shard.accepts(delete("a"));
    shard.refuses(limited.clone(), FileRefusal::Full { quota: FileQuota::ShardBytes, limit: 6 });
    shard.fire_timers_after(GRACE);
    shard.accepts(limited);
}

#[test]
fn commit_changes_all_its_files_or_none() {
    let mut shard = Shard::with_room();
    shard.accepts(put("old", "x"));
    let id = shard.accepts(create("new"));
    let switch = |revision, moved| {
        let condition = CommitCondition::File { path: "old".parse().unwrap(), revision: Revision(revision) };
        let writes: [Operation; 3] = [finish("new", id, 0).into(), delete("old").into(), move_file(moved, "b").into()];
        commit_if([condition], writes)
    };
    let before = shard.tables.dump();
    let differs = Refusal::File(FileRefusal::Differs { revision: Revision(2) });
    assert_eq!(shard.run(switch(0, "new")), commit_refused_at_condition(0, differs));
    assert_eq!(shard.run(switch(2, "old")), commit_refused_at_write(2, Refusal::File(FileRefusal::NotFound)));
    assert_eq!(shard.tables.dump(), before);
    let written = |revision| Outcome::FileWritten { revision: Revision(revision), file: None };
    let done = committed(3, 5, [written(3), Outcome::FileDeleted { revision: Revision(4), deleted: true }, written(5)]);
    for _ in 0..2 {
        assert_eq!(shard.run(request("once", switch(2, "new"))), done);
    }
}

#[test]
fn room_keeps_only_its_newest_changes() {
    let mut shard = Shard::with_room();
    for _ in 0..MAX_FILE_CHANGES + 2 {
        shard.accepts(put("a", ""));
    }
    assert_eq!(shard.files().header().unwrap().trimmed_to, Revision(3));
    assert_eq!(shard.files().changes(Revision(0), 1).unwrap()[0].0, Revision(4));
}
