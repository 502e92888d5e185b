//! Follows one answer: what it has used, and where it ends. Does no I/O.

use std::collections::BTreeMap;

use crate::counts::{self, Counts};
use crate::estimate::{self, Forecast};
use crate::exchange::is_model_name;
use crate::object::Object;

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
/// The providers' names for the ordinary tier of service. The tokens of any other tier may have another price.
const DEFAULT_TIERS: [&str; 3] = ["auto", "default", "standard"];
const MAX_TIER_BYTES: usize = 32;

pub struct Meter {
    /// The model that the client has asked for; empty if it has named none.
    model: String,
    pub forecast: Forecast,
    /// The reports of one answer are totals, and each may leave fields out.
    reported: Counts,
    /// The sums of the steps that the provider has listed, by model. They replace the reported tokens.
    steps: BTreeMap<String, Counts>,
    /// The estimate of the output since the last report.
    unreported_tokens: u64,
    has_report: bool,
    tier: Option<String>,
    /// Whether each choice of a chat completion has its `finish_reason`.
    choices: BTreeMap<u8, bool>,
    pub has_ended: bool,
}

impl Meter {
    pub fn new(model: String, forecast: Forecast) -> Meter {
        let mut reported = Counts::default();
        reported.raise("speech_characters", forecast.speech_characters);
        Meter {
            model,
            forecast,
            reported,
            steps: BTreeMap::new(),
            unreported_tokens: 0,
            has_report: false,
            tier: None,
            choices: BTreeMap::new(),
            has_ended: false,
        }
    }

    /// Reads an event, or a whole JSON answer.
    pub fn observe(&mut self, event: &Object<'_>) {
        let kind = event.text("type").unwrap_or_default();
        // The other events of the Responses API repeat what the deltas have said.
        if !kind.contains('.') || (kind.ends_with(".delta") && !kind.ends_with("audio.delta")) {
            self.unreported_tokens += estimate::output_tokens(event);
        }
        for choice in event.objects("choices") {
            let has_reason = choice.text("finish_reason").is_some_and(|reason| !reason.is_empty());
            *self.choices.entry(choice.get("index").unwrap_or(0)).or_default() |= has_reason;
        }
        let nested = event.object("response").or_else(|| event.object("message"));
        for answer in [Some(event), nested.as_ref()].into_iter().flatten() {
            self.read_report(answer);
            self.read_products(answer);
        }
        self.has_ended |= LAST_EVENTS.contains(&kind.as_str()) || (kind == "completion" && event.is_set("stop_reason"));
    }

    /// True if a chat completion has all its words. Some servers send no [`DONE`] after them.
    pub fn has_finished_choices(&self) -> bool {
        !self.choices.is_empty() && self.choices.values().all(|is_finished| *is_finished)
    }

    /// Returns the counts by model.
    pub fn totals(&self) -> BTreeMap<String, Counts> {
        let mut totals = self.steps.clone();
        let own = totals.entry(self.model.clone()).or_default();
        if self.steps.is_empty() {
            *own = self.reported.clone();
        }
        own.raise("web_searches", self.reported.units.get("web_searches").copied().unwrap_or(0));
        own.requests = 1;
        own.incomplete = (!self.has_ended).into();
        let is_exact = self.has_report && (self.has_ended || self.unreported_tokens == 0);
        if self.forecast.is_text && !is_exact {
            own.estimated = 1;
            own.output_tokens = own.output_tokens.saturating_add(self.unreported_tokens);
            own.input_tokens = if self.has_report { own.input_tokens } else { self.forecast.input_tokens };
        }
        if let Some(tier) = &self.tier {
            own.raise(&format!("{tier}_input_tokens"), own.input_tokens);
            own.raise(&format!("{tier}_output_tokens"), own.output_tokens);
        }
        totals
    }

    fn read_report(&mut self, answer: &Object<'_>) {
        let Some(usage) = answer.object("usage") else { return };
        let counts = Counts::of(&usage);
        self.reported.merge(&counts, u64::max);
        // Some servers fill each event's report with zeros.
        if counts.tokens() > 0 {
            self.has_report = true;
            self.unreported_tokens = 0;
        }
        let tiers = [usage.text("speed"), usage.text("service_tier"), answer.text("service_tier")];
        self.tier = tiers.into_iter().flatten().find_map(|tier| special_tier(&tier)).or(self.tier.take());
        let mut steps = BTreeMap::<String, Counts>::new();
        for step in usage.objects("iterations") {
            let model = step.text("model").filter(|model| is_model_name(model) && !is_snapshot_of(model, &self.model));
            steps
                .entry(model.unwrap_or_else(|| self.model.clone()))
                .or_default()
                .merge(&Counts::of(&step), u64::saturating_add);
        }
        if !steps.is_empty() {
            self.steps = steps;
        }
    }

    /// Counts what has a price but is missing from the report.
    fn read_products(&mut self, answer: &Object<'_>) {
        let kinds: Vec<String> = answer.objects("output").filter_map(|item| item.text("type")).collect();
        for (unit, kind) in [("web_searches", "web_search_call"), ("images", "image_generation_call")] {
            self.reported.raise(unit, kinds.iter().filter(|found| *found == kind).count() as u64);
        }
        if !self.forecast.is_text {
            self.reported.raise("images", answer.objects("data").count().max(answer.is_set("b64_json").into()) as u64);
            self.reported.raise("audio_seconds", counts::seconds(answer, "duration"));
        }
    }
}

/// Returns the start of the names of a tier's units, or `None` for the ordinary tier.
fn special_tier(reported: &str) -> Option<String> {
    let name = reported.to_ascii_lowercase().replace(|sign: char| !sign.is_ascii_alphanumeric(), "_");
    (!name.is_empty() && !DEFAULT_TIERS.contains(&name.as_str())).then(|| format!("{name:.MAX_TIER_BYTES$}"))
}

/// True if `model` is `alias` with a date.
fn is_snapshot_of(model: &str, alias: &str) -> bool {
    model.strip_prefix(alias).is_some_and(|date| date.len() == "-YYYYMMDD".len() && date.starts_with("-20"))
}

#[cfg(test)]
mod tests;
