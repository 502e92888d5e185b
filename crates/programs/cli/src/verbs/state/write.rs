//! Commands that change a state entry: `put`, `add` and `delete`.

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::entry_condition::Kind;
use serde_json::json;

use super::{entry_resource_name, format};
use crate::flags::{
    AddToEntryArgs, AddToEntryOutputField, DeleteEntryArgs, EntryWriteArgs, Output, PutEntryArgs, ValueSourceArgs,
    WriteOutputField,
};
use crate::verbs::{payload, print};

pub async fn put(client: &Client, output: Output, put: &PutEntryArgs) -> Result<()> {
    let v1::PutEntryResponse { revision, previous } = client.put_entry(put_request(put)?).await?;
    match put.field {
        Some(WriteOutputField::Revision) => print::line(&revision.to_string()),
        None => {
            let fields = vec![("key", json!(put.target.key.as_str())), ("revision", json!(revision))];
            print::text(&format::write_result(output, fields, &put.write, previous.as_ref())?)
        }
    }
}

pub async fn add(client: &Client, output: Output, add: &AddToEntryArgs) -> Result<()> {
    let request = v1::AddToEntryRequest {
        name: entry_resource_name(&add.target),
        delta: add.delta,
        ttl: add.ttl.map(TryInto::try_into).transpose()?,
        condition: condition(&add.write),
        return_previous: add.write.previous,
        ..Default::default()
    };
    let v1::AddToEntryResponse { revision, previous, sum } = client.add_to_entry(request).await?;
    match add.field {
        Some(AddToEntryOutputField::Sum) => print::line(&sum.to_string()),
        Some(AddToEntryOutputField::Revision) => print::line(&revision.to_string()),
        None => {
            let key = add.target.key.as_str();
            let fields = vec![("key", json!(key)), ("revision", json!(revision)), ("sum", json!(sum))];
            print::text(&format::write_result(output, fields, &add.write, previous.as_ref())?)
        }
    }
}

pub async fn delete(client: &Client, output: Output, delete: &DeleteEntryArgs) -> Result<()> {
    let request = v1::DeleteEntryRequest {
        name: entry_resource_name(&delete.target),
        condition: condition(&delete.write),
        return_previous: delete.write.previous,
        ..Default::default()
    };
    let v1::DeleteEntryResponse { revision, previous, deleted } = client.delete_entry(request).await?;
    match delete.field {
        Some(WriteOutputField::Revision) => print::line(&revision.to_string()),
        None => {
            let key = delete.target.key.as_str();
            let fields = vec![("key", json!(key)), ("revision", json!(revision)), ("deleted", json!(deleted))];
            print::text(&format::write_result(output, fields, &delete.write, previous.as_ref())?)
        }
    }
}

fn put_request(put: &PutEntryArgs) -> Result<v1::PutEntryRequest> {
    Ok(v1::PutEntryRequest {
        name: entry_resource_name(&put.target),
        value: read_value(&put.source)?,
        headers: put.headers.iter().cloned().collect(),
        ttl: put.ttl.map(TryInto::try_into).transpose()?,
        condition: condition(&put.write),
        return_previous: put.write.previous,
        ..Default::default()
    })
}

fn read_value(source: &ValueSourceArgs) -> Result<Bytes> {
    if let Some(path) = &source.file {
        return payload::read_file(path).with_context(|| path.display().to_string());
    }
    let text = source.value.as_ref().or(source.text.as_ref()).or(source.json.as_ref());
    Ok(text.context("no value is given")?.clone().into())
}

fn condition(write: &EntryWriteArgs) -> Option<v1::EntryCondition> {
    let kind = match write {
        EntryWriteArgs { if_revision: Some(revision), .. } => Kind::Revision(*revision),
        EntryWriteArgs { if_absent: true, .. } => Kind::Absent(true),
        EntryWriteArgs { if_present: true, .. } => Kind::Absent(false),
        EntryWriteArgs { if_unchanged: Some(prefix), since: Some(since), .. } => {
            if let Some(problem) = crate::verbs::notices::key_prefix_problem(prefix.as_str()) {
                eprintln!("notice: --if-unchanged {problem}");
            }
            Kind::Unchanged(v1::UnchangedPrefix { prefix: prefix.to_string(), since_revision: *since })
        }
        _ => return None,
    };
    Some(v1::EntryCondition { kind: Some(kind) })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::flags::{Cli, Command, RoomCommand, StateCommand};

    fn request(arguments: &[&str]) -> v1::PutEntryRequest {
        let words = ["conclave", "room", "state", "put", "lab", "game/phase"].iter().chain(arguments);
        match Cli::try_parse_from(words).unwrap_or_else(|error| panic!("{error}")).command {
            Command::Room { command: RoomCommand::State { command: StateCommand::Put(put) }, .. } => {
                put_request(&put).expect("a request")
            }
            _ => panic!("another command"),
        }
    }

    #[test]
    fn put_flags_are_copied_into_the_put_entry_request() {
        let expected = v1::PutEntryRequest {
            name: "rooms/lab/state/game/phase".into(),
            value: "lobby".into(),
            headers: [("a".to_owned(), "b=c".to_owned())].into(),
            ttl: Some(prost_types::Duration { seconds: 1, nanos: 500_000_000 }),
            return_previous: true,
            ..Default::default()
        };
        assert_eq!(request(&["lobby", "--header", "a=b=c", "--ttl", "1500ms", "--previous"]), expected);
    }

    #[test]
    fn put_sends_the_value_unchanged_whether_given_as_an_argument_as_text_as_json_or_in_a_file() {
        assert_eq!(request(&[""]).value, "");
        assert_eq!(request(&["-5"]).value, "-5");
        assert_eq!(request(&["--text=--a"]).value, "--a");
        assert_eq!(request(&["--json", "[1,  2]"]).value, "[1,  2]");
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, b"\xff\0\n").expect("written");
        assert_eq!(request(&["--file", file.path().to_str().expect("UTF-8")]).value, &b"\xff\0\n"[..]);
    }

    #[test]
    fn each_conditional_flag_sets_the_matching_write_condition() {
        let kind = |arguments: &[&str]| request(arguments).condition.and_then(|condition| condition.kind);
        assert_eq!(kind(&["a"]), None);
        assert_eq!(kind(&["a", "--if-revision", "0"]), Some(Kind::Revision(0)));
        assert_eq!(kind(&["a", "--if-absent"]), Some(Kind::Absent(true)));
        assert_eq!(kind(&["a", "--if-present"]), Some(Kind::Absent(false)));
        let unchanged = v1::UnchangedPrefix { prefix: "game/".into(), since_revision: 9 };
        assert_eq!(kind(&["a", "--if-unchanged", "game/", "--since", "9"]), Some(Kind::Unchanged(unchanged)));
    }
}
