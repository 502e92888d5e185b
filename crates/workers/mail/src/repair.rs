//! Completes what scripts leave to their mail server. Does no I/O.

use bytes::Bytes;

/// Converts the bare line ends of a mail that has one among its headers, after its end has been found.
///
/// Such a client also doubles a dot after a bare line end, and adds a CR LF before the final dot.
pub fn line_ends(content: Bytes) -> Bytes {
    let lines = || content.split_inclusive(|byte| *byte == b'\n');
    if lines().take_while(|line| *line != b"\r\n").all(|line| line.ends_with(b"\r\n")) {
        return content;
    }
    let mut repaired = Vec::with_capacity(content.len());
    let mut follows_bare_end = false;
    let mut lines = lines().peekable();
    while let Some(line) = lines.next() {
        if follows_bare_end && line == b"\r\n" && lines.peek().is_none() {
            break;
        }
        let line = &line[usize::from(follows_bare_end && line.starts_with(b".."))..];
        follows_bare_end = !line.ends_with(b"\r\n");
        repaired.extend_from_slice(line.strip_suffix(b"\r\n").or(line.strip_suffix(b"\n")).unwrap_or(line));
        repaired.extend_from_slice(b"\r\n");
    }
    repaired.into()
}

/// Returns a mail with checked headers behind the headers `added`, and without those that name hidden recipients.
pub fn submission(added: String, content: &[u8]) -> Bytes {
    let mut repaired = added.into_bytes();
    let mut read_bytes = 0;
    let mut is_hidden = false;
    for line in content.split_inclusive(|byte| *byte == b'\n').take_while(|line| *line != b"\r\n") {
        if !matches!(line, [b' ' | b'\t', ..]) {
            let name = line.split(|byte| *byte == b':').next().unwrap_or_default().trim_ascii();
            is_hidden = name.eq_ignore_ascii_case(b"bcc") || name.eq_ignore_ascii_case(b"resent-bcc");
        }
        repaired.extend_from_slice(if is_hidden { &[] } else { line });
        read_bytes += line.len();
    }
    repaired.extend_from_slice(&content[read_bytes..]);
    repaired.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bare_line_ends_are_converted_only_if_the_headers_have_one() {
        assert_eq!(line_ends("A: b\n\n..c\n.\nd\r\n..e\n\r\n".into()), "A: b\r\n\r\n.c\r\n.\r\nd\r\n..e\r\n");
        assert_eq!(line_ends("A: b\r\n\r\nc\n..\r\n".into()), "A: b\r\n\r\nc\n..\r\n");
    }

    #[test]
    fn hidden_recipients_go_with_their_folded_lines_and_the_body_stays() {
        let mail = b"BCC : a,\r\n\tb\r\nTo: c,\r\n d\r\nResent-Bcc: e\r\n\r\nBcc: f\r\n";
        assert_eq!(submission("Date: x\r\n".into(), mail), "Date: x\r\nTo: c,\r\n d\r\n\r\nBcc: f\r\n");
    }
}
