//! Parses the start of room names, which may be given as a group of ids such as `Org:42/`.
//!
//! The names of a group's rooms are a data format, which docs/applications.md defines.

use conclave_auth::AccessibleRooms;
use conclave_types::{NameError, RoomName};
use sha2::{Digest, Sha256};

/// Number of characters of a group's start that a name keeps.
const KEPT_CHARACTERS: usize = 12;

/// Parses a filter. A text that starts no name selects no room.
pub fn filter(text: &str) -> Result<String, NameError> {
    Ok(of_group(text).unwrap_or_else(|| text.to_owned()))
}

/// Refuses an empty text, because an unset shell variable must not mean all rooms.
pub fn required(text: &str) -> Result<String, &'static str> {
    let prefix = of_group(text).unwrap_or_else(|| text.strip_suffix('*').unwrap_or(text).to_owned());
    match !prefix.is_empty()
        && [prefix.clone(), format!("{prefix}0")].iter().any(|name| name.parse::<RoomName>().is_ok())
    {
        true => Ok(prefix),
        false => Err("must be the start of names, such as chat-, or of ids up to their first slash, such as Org:42/"),
    }
}

/// Parses a room, or a pattern such as `chat-*` or `Org:42/*`.
pub fn pattern(text: &str) -> Result<AccessibleRooms, NameError> {
    match of_group(text).filter(|_| text.ends_with('*')) {
        Some(prefix) => format!("{prefix}*").parse(),
        None => text.parse(),
    }
}

fn of_group(text: &str) -> Option<String> {
    let (group, _) = text.split_once('/').filter(|(_, rest)| matches!(*rest, "" | "*"))?;
    let is_kept =
        |&(index, letter): &(usize, char)| matches!(letter, 'a'..='z' | '0'..='9') || letter == '-' && index > 0;
    let start: String =
        group.char_indices().take_while(is_kept).take(KEPT_CHARACTERS).map(|(_, letter)| letter).collect();
    let hash = u128::from_be_bytes(*Sha256::digest(group).first_chunk()?) >> 32;
    Some(format!("{start}0z0{hash:024x}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn group_gives_the_prefix_that_the_libraries_derive() {
        assert_eq!(required("Org:42/").unwrap(), "0z091192496079b4eaac4035752");
        assert_eq!(filter("organisation-7/*").unwrap(), "organisation0z0f73cab29e308e8fe7ba2b234");
        assert_eq!(pattern("ada.b/*").unwrap().to_string(), "ada0z095111750089aca87c3d50973*");
    }

    #[test]
    fn text_that_could_mean_all_rooms_or_only_part_of_a_group_is_refused() {
        for text in ["", "*", "Org:42", "Org:42/Chat", "Org:42/a/"] {
            assert!(required(text).is_err(), "{text:?}");
        }
        assert!(pattern("Org:42/").is_err());
        assert_eq!(required("chat-*").unwrap(), "chat-");
    }
}
