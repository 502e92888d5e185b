//! Classifies calls by what they mean for quotas and for the audit.

use conclave_proto::methods::{Effect, Kind, Method, Scope};
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{CommitRequest, ExecuteSqlRequest, QueryTablesRequest};
use conclave_proto::wire::Fields;
use prost::Message;

/// Size up to which an edge's commit of state entries passes a full quota.
const BOOKKEEPING_BYTES: usize = 2 << 10;

/// True for the calls that are neither limited nor billed, so that an owner can always revoke a key or find a cause.
pub fn is_free(method: &Method) -> bool {
    matches!(method.kind, Kind::Project | Kind::Limits)
        || method.scope == Scope::Operator
        || method.path.starts_with("/conclave.v1.UsageService/")
        || method.path.starts_with("/conclave.v1.ModelService/")
}

/// True for the calls that remove something, or finish work that was admitted earlier. No quota refuses them.
pub fn releases(method: &Method) -> bool {
    method.effect == Effect::Release
}

pub fn creates_room(method: &Method) -> bool {
    matches!(method.name, "CreateRoom" | "CreateRoomImport" | "UndeleteRoom")
}

/// True if the call may add to the stored bytes. A malformed request adds nothing, because its handler refuses it.
pub fn adds_data(method: &Method, request: &[u8]) -> bool {
    match method.name {
        "UpdateSchedule" => request.len() > BOOKKEEPING_BYTES,
        _ if method.effect != Effect::Add => false,
        "PushUpdate" => inserts(field(request, 2)),
        "Commit" => writes(request).any(|write| match write {
            Write::PushUpdate(push) => inserts(&push.update),
            Write::PutEntry(_)
            | Write::AddToEntry(_)
            | Write::SendItems(_)
            | Write::PostMessage(_)
            | Write::AppendToStream(_)
            | Write::UpdateJob(_)
            | Write::EditBlocks(_)
            | Write::PutFile(_) => true,
            Write::DeleteEntry(_)
            | Write::AckDeliveries(_)
            | Write::NackDeliveries(_)
            | Write::FinishUpload(_)
            | Write::MoveFile(_)
            | Write::CloseStream(_)
            | Write::AddToTrash(_)
            | Write::TakeFromTrash(_)
            | Write::DeleteFile(_) => false,
        }),
        "ExecuteSql" => ExecuteSqlRequest::decode(request)
            .is_ok_and(|sql| !sql.read_only && sql.statements.iter().any(|statement| may_grow(&statement.sql))),
        "QueryTables" => {
            QueryTablesRequest::decode(request).is_ok_and(|query| !query.read_only && may_grow(&query.sql))
        }
        _ => true,
    }
}

/// True for a commit like those in which edges keep read marks and waiting calls. Their clients could not read without.
pub fn is_bookkeeping(method: &Method, request: &[u8]) -> bool {
    method.name == "Commit"
        && request.len() <= BOOKKEEPING_BYTES
        && writes(request).all(|write| matches!(write, Write::PutEntry(_) | Write::DeleteEntry(_)))
}

/// Returns the number of tool calls that an encoded `CallBatch` opens.
pub fn opened_calls(batch: &[u8]) -> u64 {
    const OPEN: u32 = 7;
    fields(batch, 1).filter(|frame| fields(frame, OPEN).next().is_some()).count() as u64
}

/// Returns the value of a field of bytes, text or a message; empty if it is absent.
pub fn field(message: &[u8], number: u32) -> &[u8] {
    fields(message, number).last().unwrap_or_default()
}

pub fn text(message: &[u8], number: u32) -> &str {
    str::from_utf8(field(message, number)).unwrap_or_default()
}

fn fields(message: &[u8], number: u32) -> impl Iterator<Item = &[u8]> {
    let all = Fields::of(message).map_while(Result::ok);
    all.filter(move |(found, _)| *found == number).filter_map(|(_, value)| value.bytes().ok())
}

pub fn writes(commit: &[u8]) -> impl Iterator<Item = Write> {
    CommitRequest::decode(commit).unwrap_or_default().writes.into_iter().filter_map(|write| write.kind)
}

/// True unless a Yjs update only deletes. An update starts with the number of clients that insert.
pub fn inserts(update: &[u8]) -> bool {
    update.first().is_some_and(|clients| *clients != 0)
}

fn may_grow(sql: &str) -> bool {
    let mut words = sql.split(|letter: char| !letter.is_alphabetic() && letter != '_');
    words.any(|word| ["insert", "into", "update", "create", "alter"].iter().any(|verb| word.eq_ignore_ascii_case(verb)))
}

#[cfg(test)]
mod tests {
    use conclave_proto::methods::METHODS;

    use super::*;

    #[test]
    fn reading_and_deleting_add_no_data() {
        let harmless = METHODS.iter().filter(|method| method.kind == Kind::Read || releases(method));
        assert_eq!(harmless.filter(|method| adds_data(method, &[])).count(), 0);
        let sql =
            ["SELECT update_time, replace(a, 1, 2) FROM t", "delete from t", "select 1;Replace/**/INTO t VALUES(1)"];
        assert_eq!(sql.map(may_grow), [false, false, true]);
        assert_eq!([&[0, 1, 7, 1, 0, 1][..], &[1, 1, 7]].map(inserts), [false, true]);
    }
}
