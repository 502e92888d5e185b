//! Estimates tokens from sizes, for budgets and for answers without a report. Does no I/O.

use crate::object::{Object, elements};

const BYTES_PER_TOKEN: u64 = 4;
/// Length from which on an unbroken run of base64 counts as an image, a recording or a file.
const MEDIA_BYTES: usize = 4_000;
/// The output that is expected of a request without a limit, and the most of any answer.
const DEFAULT_OUTPUT_TOKENS: u64 = 4_096;
const MAX_OUTPUT_TOKENS: u64 = 128_000;
const MAX_CHOICES: u64 = 128;
/// The fields that hold what a model has written, or lead to it.
const WRITTEN: [&str; 15] = [
    "choices",
    "delta",
    "message",
    "output",
    "content",
    "text",
    "completion",
    "thinking",
    "reasoning",
    "reasoning_content",
    "refusal",
    "partial_json",
    "tool_calls",
    "function",
    "arguments",
];
const MAX_DEPTH: usize = 8;

/// The size of a request, as far as it is known before the answer.
#[derive(Debug, Clone, Copy)]
pub struct Forecast {
    pub input_tokens: u64,
    pub max_output_tokens: u64,
    pub speech_characters: u64,
    /// False for audio and images, whose tokens no size shows.
    pub is_text: bool,
}

impl Forecast {
    pub const MEDIA: Forecast =
        Forecast { input_tokens: 0, max_output_tokens: DEFAULT_OUTPUT_TOKENS, speech_characters: 0, is_text: false };

    pub fn of(path: &str, request: &Object<'_>) -> Forecast {
        if path.starts_with("audio/") || path.starts_with("images/") {
            return Forecast {
                speech_characters: request.text("input").unwrap_or_default().chars().count() as u64,
                ..Forecast::MEDIA
            };
        }
        let limits = ["max_tokens", "max_completion_tokens", "max_output_tokens", "max_tokens_to_sample"];
        let limit = limits.iter().filter_map(|name| request.get::<u64>(name)).max().unwrap_or(DEFAULT_OUTPUT_TOKENS);
        let choices = if path == "embeddings" { 0 } else { request.number("n").clamp(1, MAX_CHOICES) };
        Forecast {
            input_tokens: request.0.values().map(|value| weight(value)).sum::<u64>().div_ceil(BYTES_PER_TOKEN),
            max_output_tokens: limit.min(MAX_OUTPUT_TOKENS) * choices,
            speech_characters: 0,
            is_text: true,
        }
    }
}

/// Returns the tokens that a model has written in one event, or in a whole answer.
pub fn output_tokens(event: &Object<'_>) -> u64 {
    match written_bytes(event, MAX_DEPTH) {
        0 => 0,
        bytes => (bytes / BYTES_PER_TOKEN).max(1),
    }
}

fn written_bytes(object: &Object<'_>, depth: usize) -> u64 {
    let values = WRITTEN.iter().filter(|_| depth > 0).filter_map(|name| object.0.get(*name).copied());
    let size = |value: &[u8]| match value {
        [b'"', text @ .., b'"'] => weight(text),
        _ => Object::parse(value).map_or(0, |inner| written_bytes(&inner, depth - 1)),
    };
    values.flat_map(|value| elements(value).chain([value])).map(size).sum()
}

/// Returns the size of JSON text, with [`MEDIA_BYTES`] for each embedded file.
fn weight(text: &[u8]) -> u64 {
    let runs = text.split_inclusive(|byte| !byte.is_ascii_alphanumeric() && !b"+/=-_".contains(byte));
    runs.map(|run| run.len().min(MEDIA_BYTES) as u64).sum()
}
