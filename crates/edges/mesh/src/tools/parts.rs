//! Gives long texts in parts, for editors that would otherwise cut the middle out of an answer.
//!
//! A field `X` that was split gets a neighbour `X_rest`, which the tool `more` takes. Its value is
//! `OFFSET:FINGERPRINT:KIND:NAME`. The fingerprint keeps parts of different versions of a text from being joined.

use serde_json::{Value, json};

use super::{Answer, Arguments};
use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::limits::{AnswerSize, MAX_KEY_BYTES};
use crate::names::digest;
use crate::records::{Message, Task, key};

/// Splits the texts in a tool's answer that are too long for the client.
pub(super) fn split_long_texts(size: AnswerSize, tool: &str, arguments: &Arguments, answer: &mut Answer) {
    if !size.splits_texts {
        return;
    }
    let name = arguments.text("key").unwrap_or_default();
    match tool {
        "recall" => split(answer, "value", &format!("note:{name}"), size.bytes),
        "scratchpad_get" => split(answer, "value", &format!("pad:{name}"), size.bytes),
        "whoami" => split(answer, "launch_prompt", "prompt:", size.bytes / 2),
        _ => {}
    }
    if let Some(Value::Array(messages)) = answer.get_mut("messages") {
        for message in messages.iter_mut().filter_map(Value::as_object_mut) {
            let id = message.get("id").and_then(Value::as_u64).unwrap_or(0);
            split(message, "text", &format!("message:{id}"), size.bytes);
        }
    }
    if let Some(Value::Object(task)) = answer.get_mut("task") {
        let id = task.get("id").and_then(Value::as_str).unwrap_or_default().to_owned();
        for field in ["detail", "report"] {
            split(task, field, &format!("{field}:{id}"), size.bytes / 2);
        }
    }
}

/// Implements `more`.
pub(super) async fn more(actor: &Actor, arguments: &Arguments) -> Result<Answer> {
    let invalid = || Error::invalid("rest", "must be the value of a field that ends in `_rest`");
    let words: Vec<&str> = arguments.required("rest")?.splitn(4, ':').collect();
    let [offset, expected, kind, name] = words[..] else { return Err(invalid()) };
    if name.len() > MAX_KEY_BYTES || name.contains(char::is_control) {
        return Err(invalid());
    }
    let changed = || Error::new(Code::VersionConflict, "the text has changed or is gone; read it from its start");
    let text = load(actor, kind, name).await?.filter(|text| fingerprint(text) == expected).ok_or_else(changed)?;
    let offset = offset.parse::<usize>().ok().filter(|offset| text.is_char_boundary(*offset)).ok_or_else(invalid)?;
    Ok(part(&text, offset, "text", &format!("{kind}:{name}"), actor.size.bytes))
}

/// Returns the longest start of `text` that has at most `max_bytes` as a JSON string.
pub(super) fn start_within(text: &str, max_bytes: usize) -> &str {
    let mut bytes = 0;
    let end = text.find(|character: char| {
        bytes += match character {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            '\0'..' ' => 6,
            _ => character.len_utf8(),
        };
        bytes > max_bytes
    });
    &text[..end.unwrap_or(text.len())]
}

fn split(object: &mut Answer, field: &str, source: &str, max_bytes: usize) {
    let first = object.get(field).and_then(Value::as_str).map(|text| part(text, 0, field, source, max_bytes));
    object.extend(first.unwrap_or_default());
}

fn part(text: &str, offset: usize, field: &str, source: &str, max_bytes: usize) -> Answer {
    let shown = start_within(&text[offset..], max_bytes);
    let mut part = Answer::from_iter([(field.to_owned(), json!(shown))]);
    let end = offset + shown.len();
    if end < text.len() {
        part.insert(format!("{field}_rest"), json!(format!("{end}:{}:{source}", fingerprint(text))));
        part.insert("next".into(), json!("read the rest with meshcode_more"));
    }
    part
}

fn fingerprint(text: &str) -> String {
    digest(&[text])[..8].to_owned()
}

/// Returns a whole text, if it exists and the agent may read it.
async fn load(actor: &Actor, kind: &str, name: &str) -> Result<Option<String>> {
    let Actor { meshwork, agent, .. } = actor;
    let room = &meshwork.room;
    Ok(match kind {
        "note" => room.get::<String>(&key::note(format!("{agent}/{name}"))).await?.map(|note| note.value),
        "prompt" => room.get::<String>(&key::prompt(agent)).await?.map(|prompt| prompt.value),
        "pad" => room.entry(&key::pad(name)).await?.map(|entry| String::from_utf8_lossy(&entry.value).into_owned()),
        "detail" => room.get::<Task>(&key::task(name)).await?.and_then(|task| task.value.detail),
        "report" => room.get::<Task>(&key::task(name)).await?.and_then(|task| task.value.report),
        "message" => {
            let key = meshwork.read(|board| {
                let letter = board.letter(name.parse().ok()?)?;
                board.is_readable_by(letter, agent).then(|| key::message(&letter.name))
            });
            let Some(key) = key else { return Ok(None) };
            room.get::<Message>(&key).await?.map(|message| message.value.text)
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_fit_as_json_and_add_up_to_the_text() {
        let text = "a\"ü\u{1}🙂\n".repeat(50);
        let mut joined = String::new();
        while joined.len() < text.len() {
            let part = part(&text, joined.len(), "text", "pad:k", 25);
            assert!(part["text"].to_string().len() <= 25 + 2, "{part:?}");
            joined += part["text"].as_str().unwrap();
            assert_eq!(part.contains_key("text_rest"), joined.len() < text.len());
        }
        assert_eq!(joined, text);
    }
}
