//! Extracts the prose of the repository: comments in Rust and proto files, and paragraphs in Markdown files.
//!
//! [`hints`] measures how plain the prose is; [`sample`] draws sentences and names for readers to check.

pub mod hints;
pub mod sample;

use std::path::Path;

use anyhow::Result;

use crate::sizes::files_under;

/// One comment, or one line of a Markdown file.
#[derive(Debug, PartialEq, Eq)]
pub struct Passage {
    /// Counted from 1.
    pub line: usize,
    pub text: String,
    pub is_doc_comment: bool,
    /// The line of code that follows a comment, or the heading above a line of Markdown.
    pub context: String,
}

/// A file with its path relative to the root.
pub struct Source {
    pub path: String,
    pub text: String,
}

/// Reads all Rust, proto and Markdown files under `root`.
pub fn sources(root: &Path) -> Result<Vec<Source>> {
    let files = files_under(root, &["rs", "proto", "md"])?;
    let ours = files.iter().filter(|file| !file.iter().any(|part| part == "node_modules" || part == "google"));
    ours.map(|file| {
        let path = file.strip_prefix(root).unwrap_or(file).display().to_string();
        Ok(Source { path, text: std::fs::read_to_string(file)? })
    })
    .collect()
}

impl Source {
    pub fn passages(&self) -> Vec<Passage> {
        if self.path.ends_with(".md") { self.paragraphs() } else { self.comments() }
    }

    fn comments(&self) -> Vec<Passage> {
        let lines: Vec<&str> = self.text.lines().map(str::trim).collect();
        let (mut comments, mut index) = (Vec::new(), 0);
        for block in lines.chunk_by(|a, b| marker(a).is_some() && marker(a) == marker(b)) {
            let line = index + 1;
            index += block.len();
            let Some(marker) = marker(block[0]) else { continue };
            let prose: Vec<&str> =
                mask_non_prose_lines(block.iter().map(|line| line[marker.len()..].trim())).flatten().collect();
            let code = lines[index..].iter().find(|line| !line.starts_with("#[")).filter(|_| marker != "//!");
            comments.push(Passage {
                line,
                text: prose.join(" "),
                is_doc_comment: marker != "//" || self.path.ends_with(".proto"),
                context: code.copied().unwrap_or_default().to_owned(),
            });
        }
        comments
    }

    fn paragraphs(&self) -> Vec<Passage> {
        let (mut paragraphs, mut heading) = (Vec::new(), "");
        for (index, text) in mask_non_prose_lines(self.text.lines().map(str::trim)).enumerate() {
            match text {
                Some(text) if text.starts_with('#') => heading = text,
                Some(text) => {
                    let (text, context) = (text.to_owned(), heading.to_owned());
                    paragraphs.push(Passage { line: index + 1, text, is_doc_comment: false, context });
                }
                None => {}
            }
        }
        paragraphs
    }
}

fn marker(line: &str) -> Option<&'static str> {
    ["///", "//!", "//"].into_iter().find(|marker| line.starts_with(marker))
}

/// Yields one element per line: `None` for empty lines, tables, pictures and fenced code.
fn mask_non_prose_lines<'a>(lines: impl Iterator<Item = &'a str>) -> impl Iterator<Item = Option<&'a str>> {
    let mut in_code = false;
    lines.map(move |line| {
        let is_fence = line.starts_with("```");
        in_code ^= is_fence;
        Some(line).filter(|line| !is_fence && !in_code && !line.is_empty() && !line.starts_with(['|', '!']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passages(path: &str, text: &str) -> Vec<(usize, String, bool, String)> {
        let passages = Source { path: path.to_owned(), text: text.to_owned() }.passages();
        passages.into_iter().map(|found| (found.line, found.text, found.is_doc_comment, found.context)).collect()
    }

    #[test]
    fn extracted_comment_omits_code_examples_and_has_the_next_code_line_as_context() {
        let text = "/// Adds\n/// one.\n/// ```\n/// add();\n/// ```\n#[inline]\nfn add() {\n    // Wraps.\n    x\n}";
        let expected = [(1, "Adds one.".into(), true, "fn add() {".into()), (8, "Wraps.".into(), false, "x".into())];
        assert_eq!(passages("a.rs", text), expected);
    }

    #[test]
    fn markdown_passages_carry_their_heading_and_exclude_tables_and_code_blocks() {
        let text = "# Title\n\n```sh\n# no heading\n```\n| a |\nA line.";
        assert_eq!(passages("a.md", text), [(7, "A line.".into(), false, "# Title".into())]);
    }
}
