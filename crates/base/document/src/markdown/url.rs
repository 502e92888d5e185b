//! Decides which addresses become links and images.

/// The schemes that Tiptap's links accept. A browser runs no script for any of them.
const SCHEMES: [&str; 10] = ["http", "https", "ftp", "ftps", "mailto", "tel", "callto", "sms", "cid", "xmpp"];
/// Maximum size of an address with its title. Both are repeated for each differently formatted part of a link.
const MAX_BYTES: usize = 8 << 10;

/// The target of a link or the source of an image. The address is relative, or has a harmless scheme.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Url {
    pub address: String,
    pub title: String,
}

impl Url {
    pub fn new(address: &str, title: &str) -> Option<Url> {
        if address.len() + title.len() > MAX_BYTES || address.chars().chain(title.chars()).any(char::is_control) {
            return None;
        }
        let before_path = address.split(['/', '?', '#']).next().unwrap_or_default();
        let is_known = |scheme: &str| SCHEMES.iter().any(|known| scheme.eq_ignore_ascii_case(known));
        let is_harmless = before_path.split_once(':').is_none_or(|(scheme, _)| is_known(scheme));
        is_harmless.then(|| Url { address: address.to_owned(), title: title.to_owned() })
    }
}
