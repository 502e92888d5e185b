//! Reads the headers that a reader sees, and the body, of a mail's file.

use mail_parser::{AddressList, MessageParser, PartKind};

use super::html;

pub fn text(content: &[u8]) -> Option<String> {
    let message = MessageParser::default().parse(content)?;
    let people = |list: Option<AddressList<'_>>| {
        let named = list?.mailboxes().map(|one| Vec::from_iter(one.name().into_iter().chain(one.address())).join(" "));
        Some(Vec::from_iter(named).join(", "))
    };
    let headers = [
        ("From", people(message.from())),
        ("To", people(message.to())),
        ("Date", message.date().map(|date| date.to_rfc3339())),
        ("Subject", message.subject().map(str::to_owned)),
    ];
    let mut text: String =
        headers.into_iter().filter_map(|(name, value)| Some(format!("{name}: {}\n", value?))).collect();
    for part in message.text_body() {
        match (part.kind(), part.text()) {
            (PartKind::Html, Some(page)) => text.extend(["\n", &html::text(&page).ok()?]),
            (_, Some(body)) => text.extend(["\n", &body]),
            (_, None) => {}
        }
    }
    Some(text.replace("\r\n", "\n"))
}
