//! Recognizes the files whose text must be extracted before it can be read.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Markup {
    Pdf,
    /// An office document or a book.
    Zip,
    Html,
    Mail,
    Rtf,
}

/// Number of bytes in which a file shows its kind.
const START_BYTES: usize = 1_024;

impl Markup {
    pub fn of(file_name: &str, content: &[u8]) -> Option<Markup> {
        let extension = file_name.rsplit_once('.').unwrap_or_default().1.to_ascii_lowercase();
        let start = String::from_utf8_lossy(&content[..content.len().min(START_BYTES)]).to_ascii_lowercase();
        let starts_with = |mark: &str| crate::text::trim_invisible(&start).starts_with(mark);
        if starts_with("%pdf-") || (extension == "pdf" && start.contains("%pdf-")) {
            Some(Markup::Pdf)
        } else if content.starts_with(b"PK\x03\x04") {
            Some(Markup::Zip)
        } else if starts_with("{\\rtf") {
            Some(Markup::Rtf)
        } else if extension == "eml" {
            Some(Markup::Mail)
        } else {
            let is_named_so = matches!(extension.as_str(), "html" | "htm" | "xhtml");
            (is_named_so || starts_with("<!doctype html") || starts_with("<html")).then_some(Markup::Html)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_is_known_by_its_start_or_its_extension() {
        assert_eq!(Markup::of("page", "\u{feff}\n<!DOCTYPE html>".as_bytes()), Some(Markup::Html));
        assert_eq!(Markup::of("part.HTM", b"<p>"), Some(Markup::Html));
        assert_eq!(Markup::of("notes.md", b"Write <html> or %PDF- first."), None);
    }
}
