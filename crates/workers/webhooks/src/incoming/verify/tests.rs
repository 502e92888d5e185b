//! The hexadecimal signatures were computed with Python's module `hmac`.

use super::*;

const SECRET: &str = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
const BODY: &str = r#"{"id":"e1","event_id":"e1"}"#;
const GITHUB: &str = "sha256=6ae97bbf9d4e7cfa4670c8d68543fdd03ac4105ae982a2c8cc196860319b910c";
const STRIPE: &str = "t=1000,v1=00,v1=8124558547f799b1d4c108ce2a09ba137d02a10de85b32221bdab8572f67b835";
const SLACK: &str = "v0=a7f9950ef787cf3364faf745f99dad58716933eaed604ebc125ec9d043b1be39";

fn verify(sender: Sender, headers: &[(&str, &str)], body: &str, now_seconds: u64) -> Result<Verified> {
    let request = headers.iter().fold(http::Request::post("/"), |request, (name, value)| request.header(*name, *value));
    let (head, ()) = request.body(()).unwrap().into_parts();
    Request { head: &head, body: body.as_bytes(), now_seconds }.verify(sender, SECRET)
}

#[test]
fn each_sender_passes_only_with_its_signature_body_and_time() {
    let reference = standardwebhooks::Webhook::new(SECRET).unwrap().sign("e1", 1_000, BODY.as_bytes()).unwrap();
    let standard = vec![("webhook-id", "e1"), ("webhook-timestamp", "1000"), ("webhook-signature", reference.as_str())];
    for (sender, headers) in [
        (Sender::Standard, standard),
        (Sender::Github, vec![("x-hub-signature-256", GITHUB), ("x-github-delivery", "e1")]),
        (Sender::Stripe, vec![("stripe-signature", STRIPE)]),
        (Sender::Slack, vec![("x-slack-signature", SLACK), ("x-slack-request-timestamp", "1000")]),
    ] {
        assert_eq!(verify(sender, &headers, BODY, 1_300), Ok(Verified::Event(Some("e1".into()))), "{sender:?}");
        assert_eq!(verify(sender, &headers, "{}", 1_000), Err(MISMATCH), "{sender:?}");
        assert_eq!(verify(sender, &[], BODY, 1_000), Err(MISMATCH), "{sender:?}");
        // GitHub signs no time.
        let outdated = (sender != Sender::Github).then_some(OUTDATED);
        assert_eq!([699, 1_301].map(|now| verify(sender, &headers, BODY, now).err()), [outdated; 2], "{sender:?}");
    }
}

#[test]
fn slack_gets_its_challenge_back() {
    let signature = "v0=c1fb80785e30573051e968b8b62a299ed5c25b174207bd8b89c4a2d518898d10";
    let headers = [("x-slack-signature", signature), ("x-slack-request-timestamp", "1000")];
    let body = r#"{"type":"url_verification","challenge":"c"}"#;
    assert_eq!(verify(Sender::Slack, &headers, body, 1_000), Ok(Verified::Challenge("c".into())));
}

#[test]
fn bearer_must_be_the_whole_secret() {
    let with = |token: &str| verify(Sender::Bearer, &[("authorization", &format!("Bearer {token}"))], "", 0);
    assert_eq!([SECRET, &SECRET[..10], ""].map(with), [Ok(Verified::Event(None)), Err(MISMATCH), Err(MISMATCH)]);
}

#[test]
fn microsoft_graph_needs_the_secret_in_each_notification() {
    let with = |states: &[&str]| {
        let value: Vec<_> = states.iter().map(|state| serde_json::json!({"clientState": state})).collect();
        verify(Sender::MicrosoftGraph, &[], &serde_json::json!({"value": value}).to_string(), 0)
    };
    assert_eq!(with(&[SECRET, SECRET]), Ok(Verified::Event(None)));
    assert_eq!([with(&[SECRET, "other"]), with(&[])], [Err(MISMATCH), Err(MISMATCH)]);
}
