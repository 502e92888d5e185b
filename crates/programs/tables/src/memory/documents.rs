//! Extracts the readable text of documents. Their parsers run here, because the engine is confined.

mod html;
mod mail;
mod packed;
mod pdf;

use std::fmt::Display;
use std::io::Read;
use std::panic::catch_unwind;

use conclave_proto::v1;
use conclave_types::markup::Markup;

use super::at_most;
use crate::formats::packed::check_parts;
use crate::{Error, Result, Store};

const MAX_FILE_BYTES: usize = 64 << 20;
const MAX_TEXT_BYTES: usize = 2 << 20;

pub fn extract(store: &mut Store, request: v1::ExtractMemoryTextRequest) -> Result<v1::ExtractMemoryTextResponse> {
    let mut file = store.take_spool(&request.spool)?.into_file()?;
    at_most("file", MAX_FILE_BYTES, file.metadata()?.len() as usize)?;
    let mut content = Vec::new();
    file.read_to_end(&mut content)?;
    // A parser that panics on one file must not end the reading of a folder.
    let text = catch_unwind(|| text_of(&request.file_name, content))
        .unwrap_or_else(|_| Err("is damaged, or uses an unsupported feature".into()));
    let text = text.map_err(|problem| {
        Error::invalid("file", format!("{:?} {problem}; save it as UTF-8 text", request.file_name))
    })?;
    at_most("text", MAX_TEXT_BYTES, text.len())?;
    Ok(v1::ExtractMemoryTextResponse { text: text.replace('\0', "") })
}

fn text_of(file_name: &str, content: Vec<u8>) -> Result<String, String> {
    match Markup::of(file_name, &content).ok_or("is no PDF, office document, book, mail or HTML")? {
        Markup::Pdf => {
            let text = pdf::text(content, MAX_TEXT_BYTES).map_err(|error| unreadable("PDF", error))?;
            if text.trim().is_empty() { Err("has no text, and may be a scan".into()) } else { Ok(text) }
        }
        Markup::Zip => {
            check_parts(&content)?;
            packed::text(content).map_err(|error| unreadable("DOCX, PPTX, XLSX, OpenDocument or EPUB", error))
        }
        Markup::Html => html::text(&html::decode(&content)).map_err(|error| unreadable("HTML", error)),
        Markup::Mail => match mail::text(&content).ok_or("cannot be read as a mail")? {
            text if text.contains(char::REPLACEMENT_CHARACTER) => Err("does not name its encoding rightly".into()),
            text => Ok(text),
        },
        Markup::Rtf => Err("is RTF, which is not read".into()),
    }
}

fn unreadable(kind: &str, cause: impl Display) -> String {
    format!("cannot be read as {kind}: {:.200}", cause.to_string())
}
