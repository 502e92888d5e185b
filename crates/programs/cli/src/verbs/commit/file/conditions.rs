//! Reads the conditions in a commit file: those of the whole commit, and those of single writes to the state.

use anyhow::Result;
use conclave_proto::v1;

use super::field::Field;
use crate::verbs::notices::key_prefix_problem;

pub fn commit_condition(condition: &Field<'_>) -> Result<v1::CommitCondition> {
    use v1::commit_condition::Kind;
    let kind = condition.one_of([
        ("entry", |field| entry_revision(field).map(Kind::Entry)),
        ("unchanged", |field| parse_unchanged_prefix_condition(field).map(Kind::Unchanged)),
        ("delivery", |field| parse_current_delivery_condition(field).map(Kind::Delivery)),
        ("document", |field| parse_document_revision_condition(field).map(Kind::Document)),
        ("etag", |field| field.required().map(Kind::Etag)),
        ("created", |field| entry_revision(field).map(Kind::Created)),
        ("file", |field| super::files::revision(field).map(Kind::File)),
    ])?;
    Ok(v1::CommitCondition { kind: Some(kind) })
}

pub fn entry_condition(condition: &Field<'_>) -> Result<v1::EntryCondition> {
    use v1::entry_condition::Kind;
    let kind = condition.one_of([
        ("revision", |field| field.revision().map(Kind::Revision)),
        ("absent", |field| field.required().map(Kind::Absent)),
        ("unchanged", |field| parse_unchanged_prefix_condition(field).map(Kind::Unchanged)),
    ])?;
    Ok(v1::EntryCondition { kind: Some(kind) })
}

fn entry_revision(entry: &Field<'_>) -> Result<v1::EntryRevision> {
    let [name, revision] = entry.fields(["name", "revision"])?;
    Ok(v1::EntryRevision { name: name.required()?, revision: revision.revision()? })
}

fn parse_unchanged_prefix_condition(unchanged: &Field<'_>) -> Result<v1::UnchangedPrefix> {
    let [prefix, since_revision] = unchanged.fields(["prefix", "sinceRevision"])?;
    let text: String = prefix.or_default()?;
    if let Some(problem) = key_prefix_problem(&text) {
        eprintln!("notice: {}", prefix.error(problem));
    }
    Ok(v1::UnchangedPrefix { prefix: text, since_revision: since_revision.revision()? })
}

fn parse_current_delivery_condition(delivery: &Field<'_>) -> Result<v1::CurrentDelivery> {
    let [parent, id] = delivery.fields(["parent", "id"])?;
    Ok(v1::CurrentDelivery { parent: parent.required()?, id: Some(id.delivery_id()?) })
}

fn parse_document_revision_condition(document: &Field<'_>) -> Result<v1::DocumentRevision> {
    let [name, revision] = document.fields(["name", "revision"])?;
    Ok(v1::DocumentRevision { name: name.required()?, revision: revision.revision()? })
}
