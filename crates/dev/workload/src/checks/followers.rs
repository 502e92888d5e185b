//! Checks the clients that subscribe to a room's message log. Each client must receive exactly the log's messages up to
//! the client's last revision, in order and once each, even if it reconnects.

use crate::history::{History, LoggedMessage};

pub fn check(history: &History, room: usize) -> Vec<String> {
    let log = &history.endings[room].log;
    let mut found = Vec::new();
    if let Some(pair) = log.windows(2).find(|pair| pair[0].revision >= pair[1].revision) {
        found.push(format!("the log has revision {} behind {}", pair[1].revision, pair[0].revision));
    }
    for transcript in history.transcripts.iter().filter(|transcript| transcript.room == room) {
        let who = format!("follower {}", transcript.follower);
        found.extend(transcript.breaks.iter().map(|what| format!("{who}: {what}")));
        let whole = &log[..log.partition_point(|heard| heard.revision <= transcript.complete_to)];
        if let Some(difference) = difference(&transcript.heard, whole) {
            found.push(format!("{who}, complete to {}: {difference}", transcript.complete_to));
        }
    }
    found
}

/// Describes the first position at which two logs differ.
fn difference(heard: &[LoggedMessage], log: &[LoggedMessage]) -> Option<String> {
    let name = |heard: &LoggedMessage| format!("{} at revision {}", super::named(heard.value), heard.revision);
    let place = (0..heard.len().max(log.len())).find(|place| heard.get(*place) != log.get(*place))?;
    let shown = |log: &[LoggedMessage]| log.get(place).map_or_else(|| "nothing".to_owned(), name);
    Some(format!("message {place} is {}, in the log it is {}", shown(heard), shown(log)))
}

#[cfg(test)]
mod tests {
    use super::super::builder::{HistoryBuilder, value};
    use super::*;

    fn log() -> [(u64, crate::history::Value); 3] {
        [(1, value(1, 1)), (4, value(1, 2)), (9, value(2, 1))]
    }

    #[test]
    fn subscriber_that_received_every_message_up_to_its_last_revision_is_valid() {
        let builder = HistoryBuilder::begin().log(&log()).follower(&log(), 9).follower(&log()[..2], 8).follower(&[], 0);
        assert_eq!(check(&builder.end(), 0), Vec::<String>::new());
    }

    #[test]
    fn missing_duplicate_reordered_or_extra_message_is_a_violation() {
        let [first, second, third] = log();
        for told in [
            vec![first, third],
            vec![first, second, second, third],
            vec![second, first, third],
            vec![first, second, third, (10, value(3, 3))],
            vec![first, (4, value(8, 8)), third],
        ] {
            let builder = HistoryBuilder::begin().log(&log()).follower(&told, 9);
            assert_eq!(check(&builder.end(), 0).len(), 1, "{told:?}");
        }
        let mut history = HistoryBuilder::begin().log(&log()).follower(&log(), 9).end();
        history.transcripts[0].breaks.push("a gap".to_owned());
        assert_eq!(check(&history, 0).len(), 1);
    }
}
