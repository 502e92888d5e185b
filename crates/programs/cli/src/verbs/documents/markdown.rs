//! Implements `conclave room documents markdown` and `edit`.

use std::io::IsTerminal;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_proto::v1::block_edit::Place;
use serde_json::json;

use super::{name, print_document_revision};
use crate::flags::{EditBlocksArgs, Output, ReadBlocksArgs, RichTextArgs};
use crate::verbs::{payload, print};

pub async fn read(client: &Client, output: Output, arguments: ReadBlocksArgs) -> Result<()> {
    let ReadBlocksArgs { text: RichTextArgs { target, root, schema }, ids, version } = arguments;
    let (name, schema, version) = (name(&target), schema.into_iter().collect(), version.unwrap_or_default());
    let request = v1::ReadBlocksRequest { name, root, schema, version, ..Default::default() };
    let blocks = client.list_all(request, |page| page.blocks).await?;
    if output == Output::Json {
        let records: Vec<_> = blocks.iter().map(|block| vec![json!(block.id), json!(block.markdown)]).collect();
        return print::records(output, &["id", "markdown"], &records);
    }
    let shown = blocks.into_iter().filter_map(|v1::Block { id, markdown }| match ids {
        true => Some(format!("<!-- {id} -->\n{markdown}")),
        false => Some(markdown).filter(|markdown| !markdown.is_empty()),
    });
    let mut markdown = shown.collect::<Vec<_>>().join("\n\n");
    // Code may contain control characters, which could move a terminal's cursor.
    if std::io::stdout().is_terminal() {
        markdown = markdown.replace(|character: char| character.is_control() && !"\n\t".contains(character), " ");
    }
    print::line(&markdown)
}

pub async fn edit(client: &Client, output: Output, arguments: EditBlocksArgs) -> Result<()> {
    let EditBlocksArgs { text: RichTextArgs { target, root, schema }, markdown, file, place, expected } = arguments;
    let markdown = match file {
        Some(path) => {
            let bytes = payload::read_file(&path).with_context(|| path.display().to_string())?;
            String::from_utf8(bytes.into()).with_context(|| path.display().to_string())?
        }
        None => markdown.unwrap_or_default(),
    };
    let places = [
        place.before.map(Place::Before),
        place.after.map(Place::After),
        place.replace.map(Place::Replace),
        place.delete.map(Place::Delete),
        place.replace_all.then_some(Place::ReplaceAll(true)),
    ];
    let edits = vec![v1::BlockEdit { place: places.into_iter().flatten().next(), markdown, expected }];
    let (name, schema) = (name(&target), schema.into_iter().collect());
    let request = v1::EditBlocksRequest { name, root, schema, edits, ..Default::default() };
    print_document_revision(output, target.document.as_str(), client.edit_blocks(request).await?.revision)
}
