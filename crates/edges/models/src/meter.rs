//! Reads the token counts that a provider reports, and notices where an answer ends. Does no I/O.

use crate::object::Object;
use crate::usage::Counts;

/// The types of the events that end an answer.
const LAST_EVENTS: [&str; 10] = [
    "response.completed",
    "response.failed",
    "response.incomplete",
    "response.done",
    "message_stop",
    "image_generation.completed",
    "image_edit.completed",
    "speech.audio.done",
    "transcript.text.done",
    "conversation.item.input_audio_transcription.completed",
];
/// The data of the last event of a chat completion.
pub const DONE: &str = "[DONE]";

/// Takes a model's name and the counts of an answer.
type Recorder = Box<dyn Fn(&str, Counts) + Send + Sync>;

/// Records each answer once: at its end, or as incomplete when the meter is dropped.
pub struct Meter {
    /// The model that the client has last asked for; empty if it has named none.
    pub model: String,
    record: Recorder,
    /// The counts so far, while an answer is in progress.
    answer: Option<Counts>,
}

impl Meter {
    pub fn new(model: String, record: impl Fn(&str, Counts) + Send + Sync + 'static) -> Meter {
        Meter { model, record: Box::new(record), answer: None }
    }

    /// Notes that the provider has accepted a request.
    pub fn begin(&mut self) {
        self.answer.get_or_insert_default();
    }

    pub fn is_answering(&self) -> bool {
        self.answer.is_some()
    }

    /// Reads the data of an event, or a whole JSON answer.
    pub fn observe(&mut self, data: &str) {
        let event = Object::parse(data.as_bytes()).unwrap_or_default();
        let kind = event.text("type").unwrap_or_default();
        if kind == "response.created" {
            self.begin();
        }
        let nested = || event.object("response").or_else(|| event.object("message"))?.object("usage");
        if let Some(usage) = event.object("usage").or_else(nested) {
            raise(self.answer.get_or_insert_default(), &usage);
        }
        if data == DONE || LAST_EVENTS.contains(&kind.as_str()) || (kind == "completion" && event.is_set("stop_reason"))
        {
            self.finish();
        }
    }

    /// Records the answer in progress as complete.
    pub fn finish(&mut self) {
        if let Some(counts) = self.answer.take() {
            (self.record)(&self.model, Counts { requests: 1, ..counts });
        }
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Some(counts) = &mut self.answer {
            counts.incomplete = 1;
        }
        self.finish();
    }
}

/// Raises the counts to those of a report. The reports of one answer are totals, and each may leave fields out.
fn raise(counts: &mut Counts, usage: &Object<'_>) {
    let number = |name: &str| usage.get::<u64>(name).unwrap_or(0);
    // Anthropic's `input_tokens` leaves out what was read from the cache or written to it, and OpenAI's includes it.
    let cache_read = number("cache_read_input_tokens");
    let input = number("input_tokens").saturating_add(cache_read).saturating_add(number("cache_creation_input_tokens"));
    let details = ["input_tokens_details", "input_token_details", "prompt_tokens_details"];
    let cached = details.into_iter().find_map(|name| usage.object(name)?.get::<u64>("cached_tokens"));
    counts.input_tokens = counts.input_tokens.max(input).max(number("prompt_tokens"));
    counts.cached_input_tokens = counts.cached_input_tokens.max(cached.unwrap_or(cache_read));
    counts.output_tokens = counts.output_tokens.max(number("output_tokens")).max(number("completion_tokens"));
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGE_START: &str = r#"{"type": "message_start", "message": {"usage":
        {"input_tokens": 3, "cache_read_input_tokens": 4, "cache_creation_input_tokens": 2, "output_tokens": 1}}}"#;

    /// Returns incomplete answers, input, cached and output tokens of each record.
    fn recorded(events: &[&str]) -> Vec<[u64; 4]> {
        let (tx, rx) = std::sync::mpsc::channel();
        let mut meter = Meter::new(String::new(), move |_, counts| tx.send(counts).unwrap());
        meter.begin();
        events.iter().for_each(|event| meter.observe(event));
        drop(meter);
        rx.iter().map(|sum| [sum.incomplete, sum.input_tokens, sum.cached_input_tokens, sum.output_tokens]).collect()
    }

    #[test]
    fn each_api_is_counted_once_with_its_cached_tokens() {
        let delta = r#"{"type": "message_delta", "usage": {"output_tokens": 5}}"#;
        assert_eq!(recorded(&[MESSAGE_START, delta, r#"{"type": "message_stop"}"#]), [[0, 9, 4, 5]]);
        let chat = r#"{"usage": {"prompt_tokens": 9, "completion_tokens": 5,
            "prompt_tokens_details": {"cached_tokens": 4}}}"#;
        assert_eq!(recorded(&[r#"{"usage": null}"#, chat, DONE]), [[0, 9, 4, 5]]);
        let response = r#"{"type": "response.completed", "response": {"usage":
            {"input_tokens": 9, "output_tokens": 5, "input_tokens_details": {"cached_tokens": 4}}}}"#;
        assert_eq!(recorded(&[response, response, DONE]), [[0, 9, 4, 5]; 2]);
    }

    #[test]
    fn answer_that_ends_early_counts_as_incomplete_with_the_tokens_so_far() {
        assert_eq!(recorded(&[MESSAGE_START, "not JSON", r#"{"usage": {"output_tokens": -1}}"#]), [[1, 9, 4, 1]]);
    }
}
