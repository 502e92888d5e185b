//! Reads addresses, keys and invites in the forms in which people paste them.
//!
//! No error repeats the input, because the input may be a secret that was pasted in the wrong place.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use http::Uri;

use crate::command;

pub(crate) const MAX_KEY_BYTES: usize = 16 << 10;
const INVITE_PREFIX: &str = "mc_inv_";
/// Prefixes that mark a secret: `mc_` starts room keys and invites, and `eyJ` starts signed tokens.
const SECRET_PREFIXES: [&str; 2] = ["mc_", "eyJ"];
const ADDRESS_RULE: &str = "the address must look like https://HOST[:PORT] or http://HOST[:PORT], without a user name";

/// An invite, with the gateway's address if the invite came as a URL.
pub(crate) struct Invite {
    pub secret: String,
    pub address: Option<String>,
}

/// Turns an address that the user entered into the gateway's base URL. If the address has no scheme, uses `http` for a
/// loopback address and `https` for any other. So by default, a key is never sent over the network unencrypted.
pub(crate) fn address(text: &str) -> Result<String> {
    let text = unquoted(text).split(['?', '#']).next().unwrap_or_default();
    let is_secret = SECRET_PREFIXES.iter().any(|prefix| text.starts_with(prefix));
    ensure!(!is_secret, "this is a key or an invite, not an address; {ADDRESS_RULE}");
    let (scheme, rest) = text.split_once("://").map_or((None, text), |(scheme, rest)| (Some(scheme), rest));
    let url: Uri = format!("http://{rest}").parse().ok().context(ADDRESS_RULE)?;
    let authority = url.authority().context(ADDRESS_RULE)?;
    let host = authority.host().to_ascii_lowercase();
    let has_valid_port = authority.as_str().len() == host.len() || url.port().is_some();
    ensure!(!host.is_empty() && has_valid_port && !authority.as_str().contains('@'), ADDRESS_RULE);
    let scheme = scheme.unwrap_or(if is_loopback(&host) { "http" } else { "https" }).to_ascii_lowercase();
    let port = match (scheme.as_str(), url.port_u16()) {
        ("http", None | Some(80)) | ("https", None | Some(443)) => String::new(),
        ("http" | "https", Some(port)) => format!(":{port}"),
        _ => anyhow::bail!(ADDRESS_RULE),
    };
    Ok(format!("{scheme}://{host}{port}{}", path_prefix(url.path())))
}

/// Extracts the key from pasted text. Removes quotes, white space, and a leading `Authorization: Bearer`.
pub(crate) fn key(text: &str) -> Result<String> {
    let is_label = |word: &&str| ["authorization:", "bearer"].iter().any(|label| word.eq_ignore_ascii_case(label));
    let words: String = unquoted(text).split_whitespace().skip_while(is_label).collect();
    let key = unquoted(&words);
    ensure!(!key.contains(INVITE_PREFIX), "this is an invite, not a key; run `{} join INVITE`", command());
    ensure!(!key.contains("://"), "this is an address, not a key; pass the address with --address");
    ensure!(
        (1..=MAX_KEY_BYTES).contains(&key.len()) && key.bytes().all(|byte| byte.is_ascii_graphic()),
        "a key has 1 to {MAX_KEY_BYTES} visible ASCII characters; copy the key again"
    );
    Ok(key.to_owned())
}

/// Finds an invite or its URL in a text, which may be a whole sentence or command.
pub(crate) fn invite(text: &str) -> Result<Invite> {
    let found = text.split_whitespace().find_map(|word| word.find(INVITE_PREFIX).map(|start| word.split_at(start)));
    let (before, rest) = found.with_context(|| {
        format!(
            "an invite starts with {INVITE_PREFIX}, or is a URL that ends with /join/{INVITE_PREFIX}…; copy it again"
        )
    })?;
    let secret: String = rest.chars().take_while(|&c| c.is_ascii_alphanumeric() || "_-.~".contains(c)).collect();
    let address = before.contains('/').then(|| address(before.strip_suffix("join/").unwrap_or(before))).transpose()?;
    Ok(Invite { secret: secret.trim_end_matches('.').to_owned(), address })
}

fn unquoted(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || "\"'`<>()“”‘’\u{feff}\u{200b}".contains(c))
}

/// Strips the gateway's own endpoints, such as `/mcp`, from the end of a URL path. Returns the rest, which is the
/// prefix under which a proxy serves the gateway and is usually empty.
fn path_prefix(path: &str) -> &str {
    let path = path.split_once("/join/").map_or(path, |(prefix, _invite)| prefix).trim_end_matches('/');
    ["/mcp", "/mesh/v1"].iter().find_map(|own| path.strip_suffix(own)).unwrap_or(path)
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_address_becomes_a_base_url() {
        for (pasted, expected) in [
            ("localhost:7080", "http://localhost:7080"),
            (" 127.0.0.1:7080/\n", "http://127.0.0.1:7080"),
            ("[::1]:7080/mcp", "http://[::1]:7080"),
            ("mesh.example", "https://mesh.example"),
            ("HTTPS://Mesh.Example:443/mcp/", "https://mesh.example"),
            ("<http://mesh.example:7080/mcp?mesh=a&agent=b>", "http://mesh.example:7080"),
            ("https://mesh.example/team/mesh/v1", "https://mesh.example/team"),
            ("https://mesh.example/join/mc_inv_00", "https://mesh.example"),
            ("http://mcp", "http://mcp"),
        ] {
            assert_eq!(address(pasted).unwrap(), expected);
            assert_eq!(address(expected).unwrap(), expected);
        }
    }

    #[test]
    fn error_for_an_invalid_address_does_not_echo_the_address() {
        for pasted in
            ["", "http://", ":7080", "ftp://secret", "a:secret", "a:99999", "u:secret@a:1", "a b", "mc_secret"]
        {
            assert!(!format!("{:#}", address(pasted).unwrap_err()).contains("secret"), "{pasted}");
        }
    }

    #[test]
    fn pasted_key_loses_labels_quotes_and_white_space() {
        for pasted in ["a.b", " a.b\r\n", "Bearer a.b", "'Authorization: bearer a.b'", "Bearer \"a.b\"", "a.\n  b"] {
            assert_eq!(key(pasted).unwrap(), "a.b", "{pasted}");
        }
    }

    #[test]
    fn pasted_text_that_is_not_a_key_is_refused_with_advice() {
        for (pasted, remedy) in
            [("Bearer ", "copy"), ("ab…", "copy"), ("mc_inv_00", "join"), ("https://mesh.example", "--address")]
        {
            assert!(key(pasted).unwrap_err().to_string().contains(remedy), "{pasted}");
        }
    }

    #[test]
    fn invite_is_recognized_as_bare_text_or_inside_a_url_or_command() {
        for (pasted, expected) in [
            (" mc_inv_a.0-f\n", None),
            ("\"mc_inv_a.0-f\"", None),
            ("https://mesh.example/join/mc_inv_a.0-f/?from=chat", Some("https://mesh.example")),
            ("localhost:7080/join/mc_inv_a.0-f.", Some("http://localhost:7080")),
            ("conclave mesh join <http://mesh.example/join/mc_inv_a.0-f>", Some("http://mesh.example")),
        ] {
            let invite = invite(pasted).unwrap();
            assert_eq!((invite.secret.as_str(), invite.address.as_deref()), ("mc_inv_a.0-f", expected), "{pasted}");
        }
        assert!(invite("mc_key").is_err());
    }
}
