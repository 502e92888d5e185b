//! Reads the documents that are ZIP files: those of Microsoft Office and of LibreOffice, and EPUB.

use std::error::Error;
use std::io::{Cursor, read_to_string};

use office_oxide::{Document, DocumentFormat};
use quick_xml::events::{BytesStart, Event};
use rbook::Epub;
use zip::ZipArchive;

use super::html;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const OFFICE_FOLDERS: [(&str, DocumentFormat); 3] =
    [("word/", DocumentFormat::Docx), ("ppt/", DocumentFormat::Pptx), ("xl/", DocumentFormat::Xlsx)];
/// The elements of OpenDocument that have a meaning for its text, with those of HTML.
const AS_HTML: [(&str, &str); 10] = [
    ("text:p", "p"),
    ("text:h", "p"),
    ("text:line-break", "br"),
    ("text:note", "aside"),
    ("text:note-citation", "sup"),
    ("table:table", "table"),
    ("table:table-row", "tr"),
    ("table:table-cell", "td"),
    ("table:covered-table-cell", "td"),
    ("draw:frame", "div"),
];
/// Deleted text, comments and embedded pictures.
const HIDDEN: [&str; 3] = ["text:tracked-changes", "office:annotation", "office:binary-data"];
/// A sheet fills each row up with more repeated empty cells than this.
const MAX_REPEATS: usize = 50;
const MAX_REPEATED_BYTES: usize = 1_000;

pub fn text(content: Vec<u8>) -> Result<String> {
    let mut archive = ZipArchive::new(Cursor::new(content.as_slice()))?;
    if archive.index_for_name("META-INF/container.xml").is_some() {
        return book(content);
    }
    if let Some(index) = archive.index_for_name("content.xml") {
        return Ok(html::text(&open_document(&read_to_string(archive.by_index(index)?)?)?)?);
    }
    let has = |folder: &str| archive.file_names().flatten().any(|name| name.starts_with(folder));
    let (_, format) = OFFICE_FOLDERS.into_iter().find(|(folder, _)| has(folder)).ok_or("it is a plain archive")?;
    // Unlike the library's plain text, HTML keeps superscripts and struck-out text apart.
    Ok(html::text(&Document::from_reader(Cursor::new(content), format)?.to_html())?)
}

fn book(content: Vec<u8>) -> Result<String> {
    let (book, mut text) = (Epub::read(Cursor::new(content))?, String::new());
    if book.spine().is_empty() {
        return Err("it lists no chapters".into());
    }
    for chapter in book.reader() {
        // HTML would read the whole chapter as the content of an empty script or title.
        let page = chapter?.content().to_owned();
        text.extend([html::text(&page[page.find("<body").unwrap_or_default()..])?.as_str(), "\n\n"]);
    }
    Ok(text)
}

/// Translates OpenDocument to HTML. Text passes with its escapes, which both write alike.
fn open_document(xml: &str) -> Result<String> {
    let (mut reader, mut page) = (quick_xml::Reader::from_str(xml), String::new());
    reader.config_mut().expand_empty_elements = true;
    let tag = |name: &str| AS_HTML.iter().find(|(own, _)| *own == name).map(|(_, tag)| *tag);
    // The start and the number of copies of each open element.
    let mut open = Vec::new();
    loop {
        match reader.read_event()? {
            Event::Start(element) if HIDDEN.contains(&element.name().as_ref()) => {
                reader.read_to_end(element.name())?;
            }
            Event::Start(element) => {
                let name = element.name();
                open.push((page.len(), if tag(name.as_ref()) == Some("td") { repeats(&element) } else { 1 }));
                page.extend(tag(name.as_ref()).map(|tag| format!("<{tag}>")));
                page.extend(["text:s", "text:tab"].contains(&name.as_ref()).then_some(' '));
            }
            Event::End(element) => {
                page.extend(tag(element.name().as_ref()).filter(|tag| *tag != "br").map(|tag| format!("</{tag}>")));
                if let Some((start, copies @ 2..)) =
                    open.pop().filter(|(start, _)| page.len() - start < MAX_REPEATED_BYTES)
                {
                    page += &page[start..].repeat(copies - 1);
                }
            }
            Event::Text(text) => page += &text,
            Event::GeneralRef(name) => page.extend(["&", &name, ";"]),
            Event::Eof => return Ok(page),
            _ => {}
        }
    }
}

fn repeats(cell: &BytesStart<'_>) -> usize {
    let stated = cell.try_get_attribute("table:number-columns-repeated").ok().flatten();
    stated.and_then(|count| count.value.parse().ok()).filter(|count| *count <= MAX_REPEATS).unwrap_or(1)
}
