//! Validated types for user-chosen names. Names are parsed on input, so internal code can assume they are valid.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

/// Error for an invalid name: the field and the rule that it breaks.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {rule}")]
pub struct NameError {
    pub field: &'static str,
    pub rule: &'static str,
}

macro_rules! name {
    ($(#[$doc:meta])* $name:ident, $field:literal, $check:path, $rule:literal) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            pub fn as_str(&self) -> &str {
                &self.0
            }

            pub fn as_bytes(&self) -> &[u8] {
                self.0.as_bytes()
            }
        }

        impl FromStr for $name {
            type Err = NameError;

            fn from_str(text: &str) -> Result<Self, NameError> {
                if $check(text) { Ok($name(text.into())) } else { Err(NameError { field: $field, rule: $rule }) }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", &*self.0)
            }
        }
    };
}

name!(
    /// A project: the tenant that rooms belong to.
    ProjectId,
    "project",
    is_dns_label,
    "must be 1 to 63 characters of a-z, 0-9 and hyphen, and begin and end with a letter or digit"
);
name!(
    /// A room's name inside its project, or the name of a [system room](crate::system).
    RoomName,
    "room",
    is_room_name,
    "must be 1 to 63 characters of a-z, 0-9 and hyphen, and begin and end with a letter or digit"
);
name!(
    /// A queue's name inside its room.
    QueueName,
    "queue",
    is_valid_name_segment,
    "must be 1 to 128 bytes of UTF-8 without control characters and without '/'"
);
name!(
    /// A participant's identity: the `name` claim of its token.
    ParticipantName,
    "participant",
    is_valid_name_segment,
    "must be 1 to 128 bytes of UTF-8 without control characters and without '/'"
);
name!(
    /// A document's path inside its room, in canonical form.
    DocumentPath,
    "document",
    is_canonical_document_path,
    "must be 1 to 512 bytes of UTF-8 without control characters: segments between single slashes, none of them . or .."
);
name!(
    /// A stream's path inside its room.
    StreamPath,
    "stream",
    is_canonical_document_path,
    "must be 1 to 512 bytes of UTF-8 without control characters: segments between single slashes, none of them . or .."
);
name!(
    /// A file's path inside its room. Files and documents share one tree of paths.
    FilePath,
    "path",
    is_canonical_document_path,
    "must be 1 to 512 bytes of UTF-8 without control characters: segments between single slashes, none of them . or .."
);
name!(
    /// The key of an entry in a room's key-value state.
    EntryKey,
    "key",
    is_valid_entry_key,
    "must be 1 to 512 bytes of UTF-8 without control characters"
);
name!(
    /// A prefix that selects keys in a room's key-value state. The empty prefix matches all keys.
    KeyPrefix,
    "prefix",
    is_valid_key_prefix,
    "must be at most 512 bytes of UTF-8 without control characters"
);

fn is_valid_entry_key(text: &str) -> bool {
    !text.is_empty() && is_valid_key_prefix(text)
}

fn is_valid_key_prefix(text: &str) -> bool {
    text.len() <= 512 && !text.contains(char::is_control)
}

fn is_room_name(text: &str) -> bool {
    text.len() <= 63 && is_dns_label(text.strip_prefix(crate::system::ROOM_PREFIX).unwrap_or(text))
}

fn is_dns_label(text: &str) -> bool {
    let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=63).contains(&text.len()) && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

fn is_valid_name_segment(text: &str) -> bool {
    (1..=128).contains(&text.len()) && !text.contains(|c: char| c.is_control() || c == '/')
}

fn is_canonical_document_path(text: &str) -> bool {
    let segment = |segment: &str| !matches!(segment, "" | "." | "..");
    (1..=512).contains(&text.len()) && !text.contains(char::is_control) && text.split('/').all(segment)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_names_must_be_lowercase_dns_labels() {
        for good in ["a", "my-room", "0", &"x".repeat(63)] {
            assert!(good.parse::<RoomName>().is_ok(), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a_b", "ä", "a/b", &"x".repeat(64)] {
            assert!(bad.parse::<RoomName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn queue_names_allow_unicode_but_no_control_characters() {
        for good in ["jobs", "Aufträge 2", &"x".repeat(128)] {
            assert!(good.parse::<QueueName>().is_ok(), "{good}");
        }
        for bad in ["", "a\nb", "a/b", "\u{7f}", &"x".repeat(129)] {
            assert!(bad.parse::<QueueName>().is_err(), "{bad}");
        }
    }

    #[test]
    fn document_paths_must_be_canonical() {
        for good in ["a", "notes/Ideen 2.md", ".hidden", "a/..b/c", &"x".repeat(512)] {
            assert!(good.parse::<DocumentPath>().is_ok(), "{good}");
        }
        for bad in ["", "/a", "a/", "a//b", ".", "a/./b", "../a", "a\nb", &"x".repeat(513)] {
            assert!(bad.parse::<DocumentPath>().is_err(), "{bad}");
        }
    }

    #[test]
    fn keys_and_prefixes_allow_any_text_up_to_512_bytes() {
        for good in ["a", "game/phase", "/", "a//b/", "../a", " ", "a*", &"x".repeat(512), &"ä".repeat(256)] {
            assert_eq!(good.parse::<EntryKey>().expect("a key").as_str(), good);
            assert_eq!(good.parse::<KeyPrefix>().expect("a prefix").as_str(), good);
        }
    }

    #[test]
    fn error_for_a_key_or_prefix_with_control_characters_or_over_512_bytes_names_the_field() {
        for bad in ["\0", "a\nb", "a\t", "\u{7f}", "\u{85}", &"x".repeat(513), &"ä".repeat(257)] {
            assert_eq!(bad.parse::<EntryKey>().map_err(|error| error.field), Err("key"));
            assert_eq!(bad.parse::<KeyPrefix>().map_err(|error| error.field), Err("prefix"));
        }
    }

    #[test]
    fn empty_text_is_a_prefix_but_not_a_key() {
        assert!("".parse::<KeyPrefix>().is_ok() && "".parse::<EntryKey>().is_err());
    }

    #[test]
    fn prefix_matches_the_keys_that_start_with_its_text() {
        let key = "game/phase".parse().expect("a key");
        let matches = |prefix: &str| prefix.parse::<KeyPrefix>().expect("a prefix").matches(&key);
        for prefix in ["", "g", "game/", "game/phase"] {
            assert!(matches(prefix), "{prefix}");
        }
        for prefix in ["Game", "phase", "game/*", "game/phase/"] {
            assert!(!matches(prefix), "{prefix}");
        }
    }
}
