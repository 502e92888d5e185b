//! Formats the result of a commit as a table or as JSON.

use anyhow::Result;
use conclave_proto::v1;
use conclave_proto::v1::commit_write::Kind;
use serde_json::{Value, json};

use crate::flags::Output;
use crate::verbs::print;

const COLUMNS: [&str; 5] = ["index", "write", "name", "revision", "result"];

/// Formats the result of each write, and the range of room revisions that the commit created.
pub fn result(output: Output, writes: &[v1::CommitWrite], response: &v1::CommitResponse) -> Result<String> {
    let v1::CommitResponse { first_revision, revision, results } = response;
    let results = writes.iter().zip(results);
    if output == Output::Json {
        let results: Vec<Value> = results.map(|(write, result)| write_result_to_json(write, result)).collect();
        return print::document(&json!({"first_revision": first_revision, "revision": revision, "results": results}));
    }
    let rows = results.enumerate().map(|(index, (write, result))| {
        let (kind, name) = kind_and_name(write);
        vec![json!(index), json!(kind), json!(name), json!(result.revision), json!(summary(result))]
    });
    let last_line = match *first_revision {
        0 => format!("nothing changed; the room is at revision {revision}\n"),
        first if first == *revision => format!("committed as revision {revision}\n"),
        first => format!("committed as revisions {first} to {revision}\n"),
    };
    Ok(print::table(&COLUMNS, &rows.collect::<Vec<_>>()) + last_line.as_str())
}

fn write_result_to_json(write: &v1::CommitWrite, result: &v1::WriteResult) -> Value {
    let (kind, name) = kind_and_name(write);
    let mut fields = json!({"write": kind, "name": name, "revision": result.revision});
    if let Some(sum) = result.sum {
        fields["sum"] = json!(sum);
    }
    if let Some(end) = result.end_offset {
        fields["end_offset"] = json!(end);
    }
    if let Some(deleted) = result.deleted {
        fields["deleted"] = json!(deleted);
    }
    if let Some(first_item) = result.first_item {
        fields["first_item"] = json!(first_item);
        fields["duplicates"] = json!(result.duplicates);
    }
    fields
}

/// Describes the result of one write: the new value after an add, the existence of the entry before a delete, or the
/// number of the first item that a send added. Returns `None` for other kinds of write.
fn summary(result: &v1::WriteResult) -> Option<String> {
    match result {
        v1::WriteResult { sum: Some(sum), .. } => Some(format!("sum {sum}")),
        v1::WriteResult { end_offset: Some(end), .. } => Some(format!("ends at {end}")),
        v1::WriteResult { deleted: Some(true), .. } => Some("deleted".to_owned()),
        v1::WriteResult { deleted: Some(false), .. } => Some("was absent".to_owned()),
        v1::WriteResult { first_item: Some(item), duplicates, .. } => Some(match duplicates.len() {
            0 => format!("first item {item}"),
            count => format!("first item {item}, {count} skipped as duplicate"),
        }),
        _ => None,
    }
}

/// Returns the kind of a write as the server's errors spell it, and the resource name if the write has one.
fn kind_and_name(write: &v1::CommitWrite) -> (&'static str, Option<&str>) {
    let (kind, name) = match &write.kind {
        Some(Kind::PutEntry(put)) => ("put_entry", &put.name),
        Some(Kind::AddToEntry(add)) => ("add_to_entry", &add.name),
        Some(Kind::DeleteEntry(delete)) => ("delete_entry", &delete.name),
        Some(Kind::SendItems(send)) => ("send_items", &send.parent),
        Some(Kind::AckDeliveries(ack)) => ("ack_deliveries", &ack.parent),
        Some(Kind::NackDeliveries(nack)) => ("nack_deliveries", &nack.parent),
        Some(Kind::PostMessage(post)) => ("post_message", &post.parent),
        Some(Kind::PushUpdate(push)) => ("push_update", &push.name),
        Some(Kind::EditBlocks(edit)) => ("edit_blocks", &edit.name),
        Some(Kind::PutFile(put)) => ("put_file", &put.name),
        Some(Kind::FinishUpload(finish)) => ("finish_upload", &finish.name),
        Some(Kind::MoveFile(moved)) => ("move_file", &moved.name),
        Some(Kind::DeleteFile(delete)) => ("delete_file", &delete.name),
        Some(Kind::AppendToStream(append)) => ("append_to_stream", &append.name),
        Some(Kind::CloseStream(close)) => ("close_stream", &close.name),
        Some(Kind::UpdateJob(update)) => ("update_job", &update.name),
        Some(Kind::AddToTrash(_) | Kind::TakeFromTrash(_)) | None => return ("unknown", None),
    };
    (kind, Some(name.as_str()).filter(|name| !name.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn formatted(output: Output, first_revision: u64) -> String {
        let writes = [
            Kind::AddToEntry(v1::AddToEntryRequest { name: "state/a".into(), ..Default::default() }),
            Kind::DeleteEntry(v1::DeleteEntryRequest { name: "state/b".into(), ..Default::default() }),
            Kind::SendItems(v1::SendItemsRequest { parent: "queues/c".into(), ..Default::default() }),
            Kind::PostMessage(v1::PostMessageRequest::default()),
        ];
        let results = vec![
            v1::WriteResult { revision: 5, sum: Some(-2), ..Default::default() },
            v1::WriteResult { revision: 5, deleted: Some(false), ..Default::default() },
            v1::WriteResult { revision: 6, first_item: Some(3), duplicates: vec![1], ..Default::default() },
            v1::WriteResult { revision: 7, ..Default::default() },
        ];
        let writes = writes.map(|kind| v1::CommitWrite { kind: Some(kind) });
        result(output, &writes, &v1::CommitResponse { first_revision, revision: 7, results }).unwrap()
    }

    #[test]
    fn table_has_one_row_per_write_and_ends_with_the_revisions() {
        let expected = [
            "INDEX  WRITE         NAME      REVISION  RESULT",
            "0      add_to_entry  state/a   5         sum -2",
            "1      delete_entry  state/b   5         was absent",
            "2      send_items    queues/c  6         first item 3, 1 skipped as duplicate",
            "3      post_message  -         7         -",
            "committed as revisions 5 to 7",
        ];
        assert_eq!(formatted(Output::Table, 5).lines().collect::<Vec<_>>(), expected);
        assert!(formatted(Output::Table, 7).ends_with("\ncommitted as revision 7\n"));
        assert!(formatted(Output::Table, 0).ends_with("\nnothing changed; the room is at revision 7\n"));
    }

    #[test]
    fn json_result_of_a_write_has_only_the_fields_of_its_kind() {
        let expected = json!({"first_revision": 5, "revision": 7, "results": [
            {"write": "add_to_entry", "name": "state/a", "revision": 5, "sum": -2},
            {"write": "delete_entry", "name": "state/b", "revision": 5, "deleted": false},
            {"write": "send_items", "name": "queues/c", "revision": 6, "first_item": 3, "duplicates": [1]},
            {"write": "post_message", "name": null, "revision": 7},
        ]});
        assert_eq!(serde_json::from_str::<Value>(&formatted(Output::Json, 5)).unwrap(), expected);
    }
}
