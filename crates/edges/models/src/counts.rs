//! Reads a provider's report of what an answer has used. Does no I/O.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::object::Object;

/// The value of a usage record; `ModelUsage` describes the fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    pub requests: u64,
    pub incomplete: u64,
    pub estimated: u64,
    pub input_tokens: u64,
    pub cached_input_tokens: u64,
    pub output_tokens: u64,
    pub units: BTreeMap<String, u64>,
}

impl Counts {
    /// Reads the field `usage` of any API.
    pub fn of(usage: &Object<'_>) -> Counts {
        let part = |names: &[&str]| names.iter().find_map(|name| usage.object(name)).unwrap_or_default();
        let input = part(&["input_tokens_details", "input_token_details", "prompt_tokens_details"]);
        let output = part(&["output_tokens_details", "output_token_details", "completion_tokens_details"]);
        // Anthropic's `input_tokens` leaves out what was read from the cache or written to it, and OpenAI's includes it.
        let [read, written] = ["cache_read_input_tokens", "cache_creation_input_tokens"].map(|name| usage.number(name));
        let long_lived = input.object("cache_write_tokens_details").unwrap_or_default().number("ttl_12h_tokens");
        let mut counts = Counts {
            input_tokens: usage
                .number("input_tokens")
                .saturating_add(read)
                .saturating_add(written)
                .max(usage.number("prompt_tokens")),
            cached_input_tokens: input.number("cached_tokens").max(read).max(usage.number("prompt_cache_hit_tokens")),
            output_tokens: usage.number("output_tokens").max(usage.number("completion_tokens")),
            ..Counts::default()
        };
        // Some compatible servers count reasoning only in the total.
        if usage.is_set("completion_tokens") {
            counts.output_tokens =
                counts.output_tokens.max(usage.number("total_tokens").saturating_sub(counts.input_tokens));
        }
        counts.raise("cache_write_tokens", written.max(input.number("cache_write_tokens")));
        counts.raise(
            "long_cache_write_tokens",
            part(&["cache_creation"]).number("ephemeral_1h_input_tokens").max(long_lived),
        );
        counts.raise("audio_input_tokens", input.number("audio_tokens"));
        counts.raise("audio_output_tokens", output.number("audio_tokens"));
        counts.raise("image_input_tokens", input.number("image_tokens"));
        counts.raise("audio_seconds", seconds(usage, "seconds"));
        counts.raise("web_searches", part(&["server_tool_use"]).number("web_search_requests"));
        counts
    }

    pub fn tokens(&self) -> u64 {
        self.input_tokens.saturating_add(self.output_tokens)
    }

    /// Raises a unit to at least `amount`.
    pub fn raise(&mut self, unit: &str, amount: u64) {
        if amount > self.units.get(unit).copied().unwrap_or(0) {
            self.units.insert(unit.into(), amount);
        }
    }

    /// Replaces each count with `combine` of it and the other's.
    pub fn merge(&mut self, other: &Counts, combine: fn(u64, u64) -> u64) {
        self.requests = combine(self.requests, other.requests);
        self.incomplete = combine(self.incomplete, other.incomplete);
        self.estimated = combine(self.estimated, other.estimated);
        self.input_tokens = combine(self.input_tokens, other.input_tokens);
        self.cached_input_tokens = combine(self.cached_input_tokens, other.cached_input_tokens);
        self.output_tokens = combine(self.output_tokens, other.output_tokens);
        for (unit, amount) in &other.units {
            let own = self.units.entry(unit.clone()).or_default();
            *own = combine(*own, *amount);
        }
    }
}

/// Reads a duration, rounded up.
pub fn seconds(object: &Object<'_>, name: &str) -> u64 {
    object.get::<f64>(name).map_or(0, |seconds| seconds.ceil() as u64)
}
