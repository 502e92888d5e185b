//! Checks that each listing of key-value entries, and each snapshot sent to a watcher, shows either all writes of a
//! commit or none.

use super::timeline::Timeline;
use crate::history::Listing;

pub fn check(timeline: &Timeline<'_>) -> Vec<String> {
    timeline.history.listings.iter().filter_map(|listing| check_listing(timeline, listing)).collect()
}

fn check_listing<'a>(timeline: &Timeline<'a>, listing: &'a Listing) -> Option<String> {
    let Listing { prefix, acknowledged_before, revision, entries } = listing;
    if revision < acknowledged_before {
        return Some(format!("a read at revision {revision} started after the reply with {acknowledged_before}"));
    }
    if let Some(applied) = timeline.first_commit_ending_after(*revision).filter(|next| next.first <= *revision) {
        return Some(format!("a read at revision {revision} is in the middle of commit {}", applied.number));
    }
    let listed: Vec<_> = entries.iter().map(|entry| (entry.key.as_str(), entry.revision, entry.value)).collect();
    let stored = |key| timeline.entry_at(key, *revision).map(|(written, value)| (key, written, Some(value)));
    let expected: Vec<_> = timeline.keys_under(prefix).filter_map(stored).collect();
    let index = (0..listed.len().max(expected.len())).find(|index| listed.get(*index) != expected.get(*index))?;
    Some(format!("a read at revision {revision} has {:?} in place of {:?}", listed.get(index), expected.get(index)))
}

#[cfg(test)]
mod tests {
    use super::super::builder::*;
    use super::*;

    #[test]
    fn read_between_two_commits_is_valid() {
        for revision in 5..=7 {
            assert_eq!(violations_after(check, |history| history.listings[0].revision = revision), "");
        }
    }

    #[test]
    fn prefix_read_that_omits_a_commits_entries_outside_the_prefix_is_no_violation() {
        let listing =
            Listing { prefix: "a".into(), revision: 14, entries: vec![entry("a", -7, 8)], ..Listing::default() };
        assert_eq!(violations_after(check, |history| history.listings.push(listing)), "");
    }

    #[test]
    fn read_that_has_half_of_a_commit_is_a_violation() {
        let found = violations_after(check, |history| history.listings[0].entries[0] = entry("a", -7, 8));
        assert!(found.starts_with("a read at revision 5 has"), "{found}");
        let found = violations_after(check, |history| history.listings[0].entries.truncate(1));
        assert!(found.starts_with("a read at revision 5 has None"), "{found}");
    }

    #[test]
    fn read_at_a_revision_inside_a_commit_is_a_violation() {
        let found = violations_after(check, |history| {
            history.listings[0].revision = 8;
            history.listings[0].entries[0] = entry("a", -7, 8);
        });
        assert_eq!(found, "a read at revision 8 is in the middle of commit 2");
    }

    #[test]
    fn read_that_misses_an_earlier_acknowledged_commit_is_a_violation() {
        let found = violations_after(check, |history| history.listings[0].acknowledged_before = 10);
        assert_eq!(found, "a read at revision 5 started after the reply with 10");
    }
}
