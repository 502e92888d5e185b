//! Checks and reads the headers of a mail.
//!
//! Mail programs repair broken headers in different ways, so a sender could hide a second `From` from one of them. Such
//! headers are therefore refused before the MIME parser, which is lenient too, decodes them.

use encoding_rs::mem::decode_latin1;
use mail_parser::MessageParser;

use crate::reply::Reply;

const MAX_HEADER_BYTES: usize = 128 << 10;
/// Maximum length of a header's value in an item.
const MAX_VALUE_CHARS: usize = 1_000;
/// Maximum number of addresses or ids in a list of an item, and the length of each.
const MAX_LISTED: usize = 50;
const MAX_LISTED_BYTES: usize = 320;
/// Maximum number of servers that a mail may have passed.
const MAX_HOPS: usize = 50;

const MALFORMED: Reply = Reply::new(550, "5.6.0 a mail must start with headers of the form NAME: VALUE");
const BAD_LINE_END: Reply = Reply::new(550, "5.6.0 headers must end in CR LF, and hold no other CR, LF or NUL");

#[derive(Debug)]
pub struct Headers {
    /// Names and unfolded values, in lower case.
    fields: Vec<(String, String)>,
    /// The first address in `From`.
    pub author: String,
    /// The first address in `Reply-To`.
    pub reply_to: String,
    pub subject: String,
    pub message_id: String,
    pub cc: Vec<String>,
    /// The id of the mail that this one answers.
    pub in_reply_to: String,
    /// The ids of the thread's mails, oldest first.
    pub references: Vec<String>,
}

impl Headers {
    pub fn parse(content: &[u8]) -> Result<Headers, Reply> {
        let start = &content[..content.len().min(MAX_HEADER_BYTES)];
        let block = match start.windows(4).position(|bytes| bytes == b"\r\n\r\n") {
            Some(end) => &start[..end + 4],
            None if start.len() == content.len() => start,
            None => return Err(Reply::new(552, "5.3.4 the headers must end in CR LF CR LF within 128 KiB")),
        };
        let fields = split(&String::from_utf8_lossy(block).to_ascii_lowercase())?;
        let text = as_text(block);
        let message = MessageParser::default().parse_headers(text.as_bytes()).ok_or(MALFORMED)?;
        let cc = message.all_cc().flat_map(|list| list.mailboxes()).filter_map(|person| person.address());
        let references = Vec::from_iter(message.references().into_iter().flat_map(|ids| ids.iter()));
        let newest_references = &references[references.len().saturating_sub(MAX_LISTED)..];
        Ok(Headers {
            cc: listed(cc),
            in_reply_to: one_line(message.in_reply_to().and_then(|ids| ids.first())),
            references: listed(newest_references.iter().copied()),
            fields,
            author: one_line(message.from().and_then(|from| from.first()?.address())),
            reply_to: one_line(message.reply_to().and_then(|to| to.first()?.address())),
            subject: one_line(message.subject()),
            message_id: one_line(message.message_id()),
        })
    }

    /// True if the mail has an author, and names no author or sender but this mailbox's address.
    pub fn is_only_from(&self, address: &str) -> bool {
        let values = ["from", "sender", "resent-from", "resent-sender"].map(|name| self.values(name));
        let mut words = values.iter().flatten().flat_map(|value| value.split(|c: char| " \t<>\"".contains(c)));
        values[0].len() == 1
            && self.author.eq_ignore_ascii_case(address)
            && words.all(|word| !word.contains('@') || word == address)
    }

    /// True if the mail has passed too many servers, or has been delivered to this recipient before.
    pub fn shows_loop(&self, recipient: &str) -> bool {
        let is_recipient = |value: &&str| value.trim_matches(['<', '>']).eq_ignore_ascii_case(recipient);
        self.values("received").len() > MAX_HOPS || self.values("delivered-to").iter().any(is_recipient)
    }

    /// True if a program has declared itself the mail's author (RFC 3834).
    pub fn is_automatic(&self) -> bool {
        let is_no =
            |value: &&str| value.split([' ', '(', ';']).next().is_some_and(|word| word.eq_ignore_ascii_case("no"));
        ["auto-submitted", "x-autoreply", "x-autorespond"].iter().any(|name| !self.values(name).iter().all(is_no))
    }

    pub fn is_answer(&self) -> bool {
        self.has("in-reply-to")
    }

    pub fn has(&self, name: &str) -> bool {
        !self.values(name).is_empty()
    }

    fn values(&self, wanted: &str) -> Vec<&str> {
        self.fields.iter().filter(|(name, _)| name == wanted).map(|(_, value)| value.trim()).collect()
    }
}

fn listed<'a>(values: impl Iterator<Item = &'a str>) -> Vec<String> {
    values.filter(|value| value.len() <= MAX_LISTED_BYTES).take(MAX_LISTED).map(|value| one_line(Some(value))).collect()
}

/// Reads bytes that are not UTF-8 as Latin-1, which old programs send without saying so.
fn as_text(block: &[u8]) -> String {
    block.utf8_chunks().flat_map(|chunk| [chunk.valid().into(), decode_latin1(chunk.invalid())]).collect()
}

fn split(block: &str) -> Result<Vec<(String, String)>, Reply> {
    let mut fields: Vec<(String, String)> = Vec::new();
    for line in block.trim_end_matches("\r\n").split("\r\n") {
        if line.contains(['\r', '\n', '\0']) {
            return Err(BAD_LINE_END);
        }
        if line.starts_with([' ', '\t']) {
            fields.last_mut().ok_or(MALFORMED)?.1.push_str(line);
            continue;
        }
        let (name, value) = line.split_once(':').ok_or(MALFORMED)?;
        let name = name.trim_end_matches([' ', '\t']);
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_graphic()) {
            return Err(MALFORMED);
        }
        fields.push((name.to_owned(), value.to_owned()));
    }
    Ok(fields)
}

/// Removes the line ends that an encoded word can hold, because a consumer may copy the value into its answer.
pub fn one_line(value: Option<&str>) -> String {
    value.unwrap_or_default().chars().take(MAX_VALUE_CHARS).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(headers: &str) -> Result<Headers, Reply> {
        Headers::parse(format!("{headers}\r\n\r\nFrom: body@b.test\n").as_bytes())
    }

    #[test]
    fn stray_line_ends_and_broken_headers_are_refused() {
        for headers in ["Subject: a\nBcc: b", "Subject: a\rBcc: b", "Subject: \0"] {
            assert_eq!(parse(headers).unwrap_err(), BAD_LINE_END);
        }
        for headers in ["", " folded: a", "text", "Fr om: a", ": a"] {
            assert_eq!(parse(headers).unwrap_err(), MALFORMED);
        }
        assert_eq!(parse(&"A: b\r\n".repeat(MAX_HEADER_BYTES / 5)).unwrap_err().code, 552);
        assert_eq!(parse("Subject: =?utf-8?q?a=0D=0Ab?=").unwrap().subject, "a  b");
    }

    #[test]
    fn answer_names_its_copies_and_its_thread() {
        let ids: String = (0..=MAX_LISTED).map(|number| format!("\r\n <{number}@a.test>")).collect();
        let cc = "Cc: \"Lovelace, Ada\" <a@a.test>, Team: b@a.test;\r\nCc: c@a.test";
        let headers = parse(&format!("{cc}\r\nIn-Reply-To: <50@a.test>\r\nReferences:{ids}")).unwrap();
        assert_eq!(headers.cc, ["a@a.test", "b@a.test", "c@a.test"]);
        assert_eq!([&headers.in_reply_to, &headers.references[0]], ["50@a.test", "1@a.test"]);
        assert_eq!(parse("References: <1@a.test>").unwrap().references, ["1@a.test"]);
    }

    #[test]
    fn no_second_author_passes() {
        let is_own = |headers: &str| parse(headers).unwrap().is_only_from("a@a.test");
        assert!(is_own("From: \"Lovelace, Ada\"\r\n <A@a.test>"));
        assert!(!is_own("To: a@a.test"));
        for rest in [", b@a.test", " <ba@a.test>", "\r\nFROM : b", "\r\nSender: b@a.test"] {
            assert!(!is_own(&format!("From: <a@a.test>{rest}")), "{rest:?}");
        }
    }

    #[test]
    fn loop_shows_in_the_hops_or_in_an_earlier_delivery() {
        let after = |hops: usize| parse(&("Received: by a\r\n".repeat(hops) + "Delivered-To: <A@a.test>")).unwrap();
        assert!(after(0).shows_loop("a@a.test") && after(MAX_HOPS + 1).shows_loop("b@a.test"));
        assert!(!after(MAX_HOPS).shows_loop("b@a.test"));
    }
}
