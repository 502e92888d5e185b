//! Derives the name of a room or a project from a *free name*, such as `Team Zürich`, which other products allow.
//!
//! The derivation is a data format: a change would separate tokens from their rooms.

use conclave_types::{NameError, ProjectId, QueueName};
use sha2::{Digest, Sha256};

/// Odd on purpose: existing rooms can have names like `chat--{UUID in hex}`, and their tokens must go on opening them.
const SEPARATOR: &str = "--0z";
const HASH_BYTES: usize = 16;
/// Length of the readable start of a derived name, which has at most 63 characters in all.
const MAX_STEM_BYTES: usize = 63 - SEPARATOR.len() - 2 * HASH_BYTES;

/// Returns the DNS label that stands for `name`. An ordinary label stands for itself, and no two names share a label.
pub fn label_of(name: &str) -> Result<String, NameError> {
    // A label that looks derived is hashed too. Otherwise its tokens would open the room of another name.
    if name.parse::<ProjectId>().is_ok() && !is_derived(name) {
        return Ok(name.to_owned());
    }
    if name.parse::<QueueName>().is_err() || matches!(name, "." | "..") {
        let rule = "must be 1 to 128 bytes without control characters and without '/', and not '.' or '..'";
        return Err(NameError { field: "name", rule });
    }
    let words = name.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut stem = words.collect::<Vec<_>>().join("-").to_ascii_lowercase();
    stem.truncate(MAX_STEM_BYTES);
    let stem = if stem.is_empty() { "name" } else { stem.trim_end_matches('-') };
    Ok(format!("{stem}{SEPARATOR}{}", hex::encode(&Sha256::digest(name)[..HASH_BYTES])))
}

/// True if `label` has the form that [`label_of`] gives to names that are not labels.
pub fn is_derived(label: &str) -> bool {
    label.rsplit_once(SEPARATOR).is_some_and(|(_, hash)| hex::decode_to_slice(hash, &mut [0; HASH_BYTES]).is_ok())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use conclave_types::RoomName;

    use super::*;

    #[test]
    fn each_name_has_a_label_of_its_own() {
        let derived = label_of("Team Zürich").unwrap();
        assert_eq!(derived, "team-z-rich--0zba169979426231155fb2252d25bbb2f4");
        assert_eq!(label_of("lab").unwrap(), "lab");
        let names = ["lab", "Lab", "lab ", "_lab", "部屋", "é", "e\u{301}", &"a ".repeat(64), "Team Zürich", &derived];
        let labels: BTreeSet<RoomName> = names.iter().map(|name| label_of(name).unwrap().parse().unwrap()).collect();
        assert_eq!(labels.len(), names.len());
    }

    #[test]
    fn label_that_ends_in_a_uuid_stands_for_itself() {
        let name = "chat--3f2b8c1e9d4a4b7c8e6f5a0d1c2b3a49";
        assert_eq!(label_of(name).unwrap(), name);
    }

    #[test]
    fn names_that_do_not_fit_into_a_url_path_are_refused() {
        for name in ["", ".", "..", "a/b", "a\nb", &"a".repeat(129)] {
            assert!(label_of(name).is_err(), "{name:?}");
        }
    }
}
