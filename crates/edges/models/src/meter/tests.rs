use serde_json::{Value, json};

use super::*;

fn totals(path: &str, events: &[Value]) -> BTreeMap<String, Counts> {
    let request = json!({"input": "abc ".repeat(100), "image": "A".repeat(1 << 20)}).to_string();
    let mut meter = Meter::new("own".into(), Forecast::of(path, &Object::parse(request.as_bytes()).unwrap()));
    events.iter().for_each(|event| meter.observe(&Object::parse(event.to_string().as_bytes()).unwrap()));
    meter.totals()
}

fn row(counts: &Counts) -> [u64; 4] {
    [counts.estimated, counts.input_tokens, counts.cached_input_tokens, counts.output_tokens]
}

fn message_start() -> Value {
    let usage =
        json!({"input_tokens": 3, "cache_read_input_tokens": 4, "cache_creation_input_tokens": 2, "output_tokens": 1});
    json!({"type": "message_start", "message": {"usage": usage}})
}

#[test]
fn each_api_is_counted_with_its_cached_tokens() {
    let cache = json!({"cached_tokens": 4, "cache_write_tokens": 2});
    let usage = json!({"input_tokens": 9, "output_tokens": 5, "input_tokens_details": cache});
    for events in [
        vec![message_start(), json!({"type": "message_delta", "usage": {"output_tokens": 5}})],
        vec![json!({"usage": {"prompt_tokens": 9, "completion_tokens": 5, "prompt_tokens_details": cache}})],
        vec![json!({"usage": null}), json!({"type": "response.completed", "response": {"usage": usage}})],
    ] {
        let own = &totals("responses", &events)["own"];
        assert_eq!((row(own), own.units["cache_write_tokens"]), ([0, 9, 4, 5], 2));
    }
}

#[test]
fn answer_that_ends_early_is_estimated_and_an_image_counts_as_a_thousand_tokens() {
    let words = "abc ".repeat(50);
    let delta = json!({"type": "content_block_delta", "delta": {"type": "text_delta", "text": words}});
    assert_eq!(row(&totals("messages", &[message_start(), delta])["own"]), [1, 9, 4, 51]);
    let chunk = json!({"choices": [{"delta": {"tool_calls": [{"function": {"arguments": words}}]}}]});
    let delta = json!({"type": "response.output_text.delta", "delta": words});
    for events in [vec![chunk], vec![delta, json!({"type": "response.output_text.done", "text": words})]] {
        let own = &totals("responses", &events)["own"];
        assert_eq!((row(own), own.incomplete), ([1, 1_101, 0, 50], 1));
    }
}

#[test]
fn compaction_counts_for_the_model_and_an_advisor_for_itself() {
    let steps = json!([
        {"type": "compaction", "input_tokens": 150_000, "output_tokens": 3_000},
        {"type": "advisor_message", "model": "large", "input_tokens": 70, "output_tokens": 7},
        {"type": "message", "model": "own-20270101", "input_tokens": 2_000, "output_tokens": 100},
    ]);
    let usage = json!({"input_tokens": 2_000, "iterations": steps, "server_tool_use": {"web_search_requests": 3}});
    let totals = totals("messages", &[json!({"usage": usage})]);
    assert_eq!(totals.values().map(row).collect::<Vec<_>>(), [[0, 70, 0, 7], [0, 152_000, 0, 3_100]]);
    assert_eq!(totals["own"].units["web_searches"], 3);
}

#[test]
fn amounts_with_their_own_price_are_kept() {
    for (path, answer, unit, amount) in [
        ("audio/transcriptions", json!({"usage": {"type": "duration", "seconds": 8.2}}), "audio_seconds", 9),
        ("audio/speech", json!({}), "speech_characters", 400),
        ("images/generations", json!({"data": [{}, {}]}), "images", 2),
        ("responses", json!({"output": [{"type": "web_search_call"}, {"type": "message"}]}), "web_searches", 1),
        ("responses", json!({"service_tier": "flex", "usage": {"input_tokens": 6}}), "flex_input_tokens", 6),
    ] {
        assert_eq!(totals(path, &[answer])["own"].units[unit], amount, "{unit}");
    }
}

#[test]
fn every_tier_but_the_default_ones_has_its_units() {
    let units = |answer| Vec::from_iter(totals("responses", &[answer])["own"].units.clone().into_keys());
    let of_tier = |tier: &str| units(json!({"service_tier": tier, "usage": {"input_tokens": 6}}));
    for tier in ["ultrafast", "scale", "batch"] {
        assert_eq!(of_tier(tier), [format!("{tier}_input_tokens")]);
    }
    assert!(["", "auto", "default", "standard"].iter().all(|tier| of_tier(tier).is_empty()));
    assert_eq!(of_tier(&"A-".repeat(999)), [format!("{}_input_tokens", "a_".repeat(16))]);
    let usage = json!({"input_tokens": 6, "speed": "standard", "service_tier": "priority"});
    assert_eq!(units(json!({"usage": usage})), ["priority_input_tokens"]);
}
