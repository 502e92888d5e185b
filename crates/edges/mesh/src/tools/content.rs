//! Gives a team the files and documents of its room. Other clients of the room see the same ones.

mod blocks;
mod documents;
mod files;

use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use serde_json::{Value, json};

use super::{Answer, Arguments, fields, truncate_to_answer_size_limit};
use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::names::{digest, random_id};
use crate::receipts::Receipts;
use crate::transaction::Transaction;

/// Maximum number of files or documents in one answer.
const MAX_LISTED: usize = 100;

/// One page of files or documents.
struct Listing {
    rows: Vec<Value>,
    /// Empty on the last page.
    next_page: String,
}

/// Implements `files` and `documents`.
pub(super) async fn read(actor: &Actor, tool: &str, arguments: &Arguments) -> Result<Answer> {
    match (tool, arguments.text("path")) {
        ("files", Some(path)) => files::read(actor, path, arguments.number("offset").unwrap_or(0)).await,
        (_, Some(path)) => documents::read(actor, path, arguments).await,
        (_, None) => list(actor, tool, arguments).await,
    }
}

/// Implements `write_file`, `edit_document` and `delete_file`.
///
/// The receipt follows in a commit of its own. If the gateway dies in between, the request id keeps a retry from
/// having a second effect.
pub(super) async fn write(actor: &Actor, tool: &str, arguments: &Arguments, call_id: Option<&str>) -> Result<Answer> {
    let receipts = Receipts::new(&actor.agent, tool, arguments, call_id);
    let mut transaction = Transaction::default();
    if let Some(answer) = receipts.find(actor, &mut transaction).await? {
        return Ok(answer);
    }
    let path = arguments.required("path")?;
    let request_id = call_id.map_or_else(random_id, |id| digest(&[actor.agent.as_str(), tool, id]));
    let answer = match tool {
        "write_file" => files::write(actor, path, arguments, request_id).await?,
        "edit_document" => documents::edit(actor, path, arguments, request_id).await?,
        _ => {
            let found = documents::delete(actor, path, format!("{request_id}-document")).await?
                || files::delete(actor, path, request_id).await?;
            fields(json!({"found": found}))
        }
    };
    receipts.store(actor, &answer, false, &mut transaction);
    // The write has succeeded, with or without its receipt.
    let _ = transaction.commit(&actor.meshwork.room).await;
    Ok(answer)
}

async fn list(actor: &Actor, tool: &str, arguments: &Arguments) -> Result<Answer> {
    let [prefix, page] = ["prefix", "page"].map(|name| arguments.text(name).unwrap_or_default());
    let mut count = MAX_LISTED;
    // Only the host can make a page token, so a page that is too large is requested again with fewer rows.
    loop {
        let Listing { mut rows, next_page } = match tool {
            "files" => files::list(actor, prefix, page, count as u32).await?,
            _ => documents::list(actor, page, count as u32).await?,
        };
        let listed = rows.len().min(count);
        truncate_to_answer_size_limit(&mut rows, actor.size.bytes);
        if rows.len() >= listed {
            return Ok(fields(json!({tool: rows, "next_page": (!next_page.is_empty()).then_some(next_page)})));
        }
        count = rows.len();
    }
}

/// Converts a host's error. The host checks paths, sizes and patches, so its refusals are the caller's mistakes.
fn refusal(error: ClientError) -> Error {
    use ErrorReason::*;
    let code = match (error.reason, error.code) {
        (Some(FileNotFound | DocumentNotFound | BlockNotFound), _) => Code::NotFound,
        (Some(ConditionFailed | PatchTestFailed | VersionNotFound), _) => {
            return Error::new(
                Code::VersionConflict,
                format!("{}; read it again and merge your change", error.message),
            );
        }
        (Some(BlockChanged), _) => Code::VersionConflict,
        (Some(PathConflict), _) => Code::NameTaken,
        (Some(FilesFull | DocumentLimit | DocumentTooLarge), _) => Code::LimitReached,
        (Some(TooLarge), _) => Code::ValueTooLong,
        (_, tonic::Code::InvalidArgument) => Code::InvalidArguments,
        _ => return error.into(),
    };
    Error::new(code, error.message)
}
