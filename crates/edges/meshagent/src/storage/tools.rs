//! The tools of `storage` that are listed, and that an agent with `--require-toolkit storage` gives to its model.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use conclave_client::{UploadOptions, content_type_of};
use conclave_edge::outgoing::Bounds;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::paths::{name, normalize};
use super::store::write_failure;
use super::{Action, Existing, Store, access};
use crate::call::Call;
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::limits::MAX_MESSAGE_BYTES;

/// Maximum size of the text in one answer, which goes into a model's context.
const MAX_CHARACTERS: usize = 50_000;
/// A search costs the product of the sizes of its pattern and its text.
const MAX_SEARCH_STEPS: usize = 1 << 32;
const MAX_PATTERN_BYTES: usize = 64 << 10;
const MAX_REDIRECTS: usize = 5;
const DOWNLOAD: Bounds = Bounds { timeout: Duration::from_secs(60), max_response_bytes: MAX_MESSAGE_BYTES };

/// The name, the description and the arguments of each tool.
const TOOLS: [(&str, &str, &[&str]); 6] = [
    (
        "read_file",
        "Returns a file of the room. A long text comes in parts: pass the offset at which to go on.",
        &["path", "offset"],
    ),
    (
        "grep_file",
        "Returns the lines of a text file that match a regular expression, with so many lines before and after.",
        &["path", "pattern", "offset", "before", "after"],
    ),
    ("write_file", "Stores a text as a file of the room.", &["path", "text", "overwrite"]),
    ("list_files_in_room", "Lists one folder of the room. An empty path is the top folder.", &["path"]),
    ("get_file_download_url", "Returns a temporary link to a file of the room.", &["path"]),
    ("save_file_from_url", "Downloads a file from the web into the room.", &["url", "path", "overwrite"]),
];

#[derive(Deserialize)]
struct Read {
    path: String,
    offset: Option<usize>,
}

#[derive(Deserialize)]
struct Search {
    pattern: String,
    before: Option<usize>,
    after: Option<usize>,
}

#[derive(Deserialize)]
struct Write {
    path: String,
    #[serde(rename = "text", alias = "url")]
    source: String,
    #[serde(default)]
    overwrite: bool,
}

/// Returns the toolkit's entry in the answer to `room.list_toolkits`. Strict schemas must require every argument.
pub fn describe() -> Value {
    let argument = |name: &&str| {
        let kind = match *name {
            "offset" | "before" | "after" => json!(["integer", "null"]),
            "overwrite" => json!("boolean"),
            _ => json!("string"),
        };
        (name.to_string(), json!({"type": kind}))
    };
    let tool = |(name, description, arguments): (&'static str, &str, &[&str])| {
        let properties = Map::from_iter(arguments.iter().map(argument));
        let schema =
            json!({"type": "object", "properties": properties, "required": arguments, "additionalProperties": false});
        let input = json!({"types": ["json"], "stream": false, "schema": schema});
        (name, json!({"title": name.replace('_', " "), "description": description, "input_spec": input}))
    };
    json!({"title": "Storage", "description": "The files of the room.", "tools": Value::from_iter(TOOLS.map(tool))})
}

pub(super) async fn invoke(store: &Store<'_>, call: &Call) -> Result<Content> {
    match call.tool.as_str() {
        "read_file" | "grep_file" => Box::pin(read(call)).await,
        "write_file" | "save_file_from_url" => Box::pin(write(store, call)).await,
        _ => Err(call.unknown_tool()),
    }
}

async fn read(call: &Call) -> Result<Content> {
    let Read { path, offset } = call.parse()?;
    let (mut file, _memory) = access::read(&call.connection, &path).await?;
    if file.file().size_bytes > MAX_MESSAGE_BYTES as u64 {
        return Err(Error::invalid(format!(
            "the file has more than {MAX_MESSAGE_BYTES} bytes: use get_file_download_url"
        )));
    }
    let mut bytes = Vec::with_capacity(file.file().size_bytes as usize);
    while let Some(piece) = file.next().await? {
        bytes.extend_from_slice(&piece);
    }
    // Decoding repairs each invalid byte before it fails, which for a binary file would hold up the gateway's thread.
    let may_be_text =
        [b"\xff\xfe", b"\xfe\xff"].iter().any(|mark| bytes.starts_with(*mark)) || str::from_utf8(&bytes).is_ok();
    let text = may_be_text.then(|| conclave_types::text::decode(&bytes).ok()).flatten();
    let kind = content_type_of(&path);
    let offset = offset.unwrap_or(0);
    match (text.filter(|text| !text.contains('\0') && kind != "application/pdf"), call.tool.as_str()) {
        (None, "read_file") => Ok(Content::file(name(&path), kind, bytes.into())),
        (None, _) => Err(Error::invalid("the file is no text: use read_file")),
        (Some(text), "read_file") => Ok(shortened(
            after(&text, offset),
            &format!("go on with the offset {}", offset.saturating_add(MAX_CHARACTERS)),
        )),
        (Some(text), _) => {
            let search = call.parse()?;
            let found = tokio::task::spawn_blocking(move || grep(&text, offset, search)).await;
            Ok(shortened(&found.map_err(|_| Error::disconnected())??, "use a narrower pattern"))
        }
    }
}

fn grep(text: &str, offset: usize, search: Search) -> Result<String> {
    let rest = after(text, offset);
    let limit = (MAX_SEARCH_STEPS / rest.len().max(1)).clamp(2 << 10, MAX_PATTERN_BYTES);
    let pattern = regex_lite::RegexBuilder::new(&search.pattern).size_limit(limit).build();
    let pattern =
        pattern.map_err(|error| Error::invalid(format!("pattern must be a short regular expression: {error}")))?;
    let mut shown = BTreeSet::new();
    for (index, _) in rest.lines().enumerate().filter(|(_, line)| pattern.is_match(line)) {
        let first = index.saturating_sub(search.before.unwrap_or(0)).max(shown.last().copied().unwrap_or(0));
        shown.extend((first..=index.saturating_add(search.after.unwrap_or(0))).take(MAX_CHARACTERS - shown.len()));
    }
    let skipped = text[..text.len() - rest.len()].matches('\n').count();
    let lines = rest.lines().enumerate().filter(|(index, _)| shown.contains(index));
    let lines: Vec<_> = lines.map(|(index, line)| format!("{}: {line}", skipped + index + 1)).collect();
    Ok(if lines.is_empty() { "no line matches".into() } else { lines.join("\n") })
}

fn after(text: &str, characters: usize) -> &str {
    text.char_indices().nth(characters).map_or("", |(start, _)| &text[start..])
}

fn shortened(text: &str, remedy: &str) -> Content {
    match after(text, MAX_CHARACTERS).len() {
        0 => Content::text(text),
        rest => Content::text(&format!("{}\n[cut off: {remedy}]", &text[..text.len() - rest])),
    }
}

async fn write(store: &Store<'_>, call: &Call) -> Result<Content> {
    let Write { path, source, overwrite } = call.parse()?;
    let path = normalize(&path)?;
    store.permissions.require(Action::Write, path)?;
    let content = if call.tool == "write_file" { source.into() } else { Box::pin(download(call, source)).await? };
    let options = UploadOptions { content_type: content_type_of(path).into(), ..Default::default() };
    let mut writer = store.upload(path, Existing::from_overwrite(overwrite), options)?;
    Box::pin(writer.write(content)).await.map_err(|error| write_failure(path, error))?;
    let size = Box::pin(writer.finish()).await.map_err(|error| write_failure(path, error))?.size_bytes;
    Ok(Content::text(&format!("stored {size} bytes")))
}

/// Needs the grant with which a participant can already make the gateway call an address.
async fn download(Call { connection, .. }: &Call, mut url: String) -> Result<Bytes> {
    connection.grants.require("agents", "call")?;
    let edge = &connection.shared.edge;
    edge.require_effects().await?;
    let _turn = edge.outgoing_turn(&connection.caller.project).await;
    connection.footprint.wait_for_room(2 * MAX_MESSAGE_BYTES).await;
    let _memory = connection.footprint.kept().of(MAX_MESSAGE_BYTES);
    let failed =
        |cause: &dyn std::fmt::Display| Error::new(Code::OperationFailed, format!("the download has failed: {cause}"));
    for _ in 0..=MAX_REDIRECTS {
        let request = http::Request::get(&url)
            .body(Bytes::new())
            .map_err(|_| Error::invalid("url must be an http or https URL"))?;
        let response = edge.outgoing().send_within(request, DOWNLOAD).await.map_err(|error| failed(&error))?;
        url = match response.headers().get(http::header::LOCATION).and_then(|place| place.to_str().ok()) {
            _ if response.status().is_success() => return Ok(response.into_body()),
            Some(path) if path.starts_with('/') => Vec::from_iter(url.split('/').take(3)).join("/") + path,
            Some(place) => place.to_owned(),
            None => return Err(failed(&response.status())),
        };
    }
    Err(failed(&"too many redirects"))
}
