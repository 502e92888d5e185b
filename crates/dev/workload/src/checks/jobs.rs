//! Checks each job of the pool, and its stream, against what was read at the end of the run.

use std::collections::BTreeSet;

use crate::history::{Conclusion, History, JobRecord, StreamPart};

/// Runs a check in the call for room 0, because the pool has rooms of its own.
pub fn run(history: &History, room: usize, holds: fn(&JobRecord) -> bool) -> Vec<String> {
    let broken = history.jobs.iter().filter(|(_, job)| room == 0 && !holds(job));
    broken.map(|(name, job)| format!("{name}: {job:?}")).collect()
}

pub fn ends_once(job: &JobRecord) -> bool {
    let Some(ending) = &job.ending else { return false };
    let is_complete = ending.state == Some(Conclusion::Complete);
    let mut attempts = BTreeSet::new();
    ending.state.is_some()
        && (ending.commits, ending.result.is_some()) == (is_complete.into(), is_complete)
        && job.commits.iter().all(|attempt| ending.result == Some(*attempt))
        && (!job.was_cancelled || ending.state == Some(Conclusion::Cancelled))
        && job.deliveries.iter().all(|(attempt, _)| attempts.insert(attempt))
}

pub fn keeps_appends(job: &JobRecord) -> bool {
    let Some(stream) = final_stream(job) else { return job.appends.is_empty() };
    let last_attempt = job.deliveries.iter().map(|(attempt, _)| *attempt).max();
    // Only a later attempt starts the stream anew.
    let is_replaced = |append: &StreamPart| {
        append.end < stream.start && pieces(append).all(|piece| piece.map(|(attempt, _)| attempt) < last_attempt)
    };
    job.late_appends.is_empty()
        && job.ending.as_ref().is_some_and(|ending| ending.state == stream.state)
        && pieces(stream).all(|piece| piece.is_some())
        && pieces(stream).is_sorted_by(|one, next| one < next)
        && job.appends.iter().all(|append| is_replaced(append) || lies_in(append, stream))
}

pub fn readers_agree(job: &JobRecord) -> bool {
    let missing = StreamPart { state: job.ending.as_ref().and_then(|ending| ending.state), ..Default::default() };
    let stream = final_stream(job).unwrap_or(&missing);
    job.readings.iter().all(|read| match read.state {
        Some(_) => read == stream,
        None => read.end < stream.start || lies_in(read, stream),
    })
}

fn final_stream(job: &JobRecord) -> Option<&StreamPart> {
    job.ending.as_ref()?.stream.as_ref()
}

fn lies_in(part: &StreamPart, stream: &StreamPart) -> bool {
    part.start == stream.start
        && stream.text.get(..(part.end - part.start) as usize).is_some_and(|text| text.ends_with(&part.text))
}

fn pieces(part: &StreamPart) -> impl Iterator<Item = Option<(u32, u32)>> {
    let parse = |(attempt, piece): (&str, &str)| attempt.parse().ok().zip(piece.parse().ok());
    part.text.split_terminator(';').map(move |piece| piece.split_once('.').and_then(parse))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::JobEnding;

    fn part(start: u64, end: u64, text: &str) -> StreamPart {
        StreamPart { start, end, text: text.into(), state: None }
    }

    fn verdicts(change: impl FnOnce(&mut JobRecord, &mut JobEnding)) -> [bool; 3] {
        let state = Some(Conclusion::Complete);
        let stream = StreamPart { state, ..part(5, 13, "2.0;2.1;") };
        let mut job = JobRecord {
            deliveries: vec![(1, 7), (2, 8)],
            appends: vec![part(0, 4, "1.0;"), part(5, 9, "2.0;"), part(5, 13, "2.1;")],
            commits: vec![2],
            readings: vec![part(0, 4, "1.0;"), part(5, 9, "2.0;"), stream.clone()],
            ..Default::default()
        };
        let mut ending = JobEnding { state, result: Some(2), commits: 1, stream: Some(stream) };
        change(&mut job, &mut ending);
        job.ending = Some(ending);
        [ends_once, keeps_appends, readers_agree].map(|holds| holds(&job))
    }

    #[test]
    fn each_fault_is_found() {
        assert_eq!(verdicts(|_, _| ()), [true; 3]);
        assert!(!ends_once(&JobRecord::default()));
        assert_eq!(verdicts(|_, ending| ending.commits = 2), [false, true, true]);
        assert_eq!(verdicts(|job, _| job.commits.push(1)), [false, true, true]);
        assert_eq!(verdicts(|job, _| job.was_cancelled = true), [false, true, true]);
        assert_eq!(verdicts(|job, _| job.deliveries.push((2, 7))), [false, true, true]);
        assert_eq!(verdicts(|_, ending| ending.state = None), [false, false, true]);
        assert_eq!(verdicts(|job, _| job.appends.push(part(5, 17, "2.2;"))), [true, false, true]);
        assert_eq!(verdicts(|job, _| job.appends[0].text = "2.0;".into()), [true, false, true]);
        assert_eq!(verdicts(|job, _| job.late_appends.push(1)), [true, false, true]);
        assert_eq!(verdicts(|_, ending| ending.stream.as_mut().unwrap().text += "1.1;"), [true, false, false]);
        assert_eq!(verdicts(|job, _| job.readings.push(part(1, 9, "1.0;2.0;"))), [true, true, false]);
        assert_eq!(verdicts(|job, _| job.readings[1].state = Some(Conclusion::Complete)), [true, true, false]);
    }
}
