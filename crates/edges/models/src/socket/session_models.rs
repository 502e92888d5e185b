//! Follows the models of the calls that a Realtime session begins by itself. Does no I/O.

use crate::estimate::Forecast;
use crate::exchange::{Prompt, is_model_name};
use crate::object::Object;

pub struct SessionModels {
    pub voice: String,
    pub transcription: Option<String>,
}

impl SessionModels {
    /// Reads an event of the provider, which confirms each change of the session.
    pub fn observe(&mut self, event: &Object<'_>) {
        let Some(session) = event.object("session") else { return };
        let settings = session
            .object("input_audio_transcription")
            .or_else(|| session.object("audio")?.object("input")?.object("transcription"));
        self.transcription = model_in(settings).or(self.transcription.take());
    }

    pub fn prompt_of(&self, event: &Object<'_>) -> Prompt {
        let is_text = !event.text("type").is_some_and(|kind| kind.contains("input_audio_transcription"));
        let named = if is_text { model_in(event.object("response")) } else { self.transcription.clone() };
        let model = named.unwrap_or_else(|| self.voice.clone());
        Prompt { model, forecast: Forecast { is_text, ..Forecast::MEDIA }, ids: Default::default() }
    }
}

fn model_in(object: Option<Object<'_>>) -> Option<String> {
    object?.text("model").filter(|model| is_model_name(model))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transcription_counts_as_audio_of_its_own_model() {
        let event = |text: &'static str| Object::parse(text.as_bytes()).unwrap();
        let mut models = SessionModels { voice: "voice".into(), transcription: None };
        models.observe(&event(r#"{"session": {"audio": {"input": {"transcription": {"model": "scribe"}}}}}"#));
        let events =
            [r#"{"type": "conversation.item.input_audio_transcription.completed"}"#, r#"{"type": "response.created"}"#];
        let prompts =
            events.map(|text| models.prompt_of(&event(text))).map(|prompt| (prompt.model, prompt.forecast.is_text));
        assert_eq!(prompts, [("scribe".into(), false), ("voice".into(), true)]);
    }
}
