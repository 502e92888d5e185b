//! Handler of `SendMail`.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_auth::Queues;
use conclave_client::ClientError;
use conclave_edge::{ServiceContext, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{SendMailRequest, SendMailResponse};
use conclave_records::fields::invalid;
use mail_builder::MessageBuilder;
use prost::Message;
use uuid::Uuid;

use crate::envelope::{Envelope, MAX_RECIPIENTS, Sender};
use crate::reply::Reply;
use crate::service::find;
use crate::{Options, address, delivery};

/// Time in which an equal request without an id counts as the repeat of a partial delivery, and not as a new mail.
const UNNAMED_REPEAT_TTL: Duration = Duration::from_mins(30);
const MAX_SUBJECT_BYTES: usize = 1_000;
/// Leaves room for the header's name in a line of 998 bytes.
const MAX_MESSAGE_ID_BYTES: usize = 900;

/// Requires `queues.send` for some queue. The handler checks that it is the mailbox's.
pub fn guard(ctx: &ServiceContext, _: &SendMailRequest) -> Result<(), ClientError> {
    let may_send = ctx.claims.rights.admin || ctx.claims.rights.queues.send != Queues::None;
    if may_send { Ok(()) } else { Err(refusal(ApiError::scope_missing("queues.send"))) }
}

pub async fn send(
    ctx: ServiceContext,
    request: SendMailRequest,
    options: Arc<Options>,
) -> Result<SendMailResponse, ClientError> {
    let mailbox = find(&ctx, "name", &request.name).await?.value;
    let sender = Sender::Api(ctx.claims.clone());
    if !sender.may_use(&mailbox) {
        return Err(refusal(ApiError::scope_missing("queues.send")));
    }
    let content = compose(&mailbox.address, &request)?;
    let mut envelope = Envelope::open(ctx.edge, options, sender, &mailbox.address).await.map_err(Reply::into_error)?;
    for recipient in &request.recipients {
        envelope.add_recipient(recipient).await.map_err(|reply| reply.with(recipient).into_error())?;
    }
    // Each attempt composes another message, but must skip the recipients that the last one has served.
    let identity = request.encode_to_vec();
    let patience = if request.request_id.is_empty() { UNNAMED_REPEAT_TTL } else { delivery::PARTIAL_TTL };
    let mail_id =
        Box::pin(delivery::deliver_as(&envelope, "", content, &identity, patience)).await.map_err(Reply::into_error)?;
    Ok(SendMailResponse { mail_id })
}

fn compose(from: &str, request: &SendMailRequest) -> Result<Bytes, ClientError> {
    let SendMailRequest { recipients, subject, text, in_reply_to, raw, .. } = request;
    if !(1..=MAX_RECIPIENTS).contains(&recipients.len()) || !recipients.iter().all(|to| address::is_valid(to)) {
        return Err(invalid("recipients", "must be 1 to 100 addresses of the form NAME@DOMAIN"));
    }
    if !raw.is_empty() {
        if [subject, text, in_reply_to].iter().any(|field| !field.is_empty()) {
            return Err(invalid("raw", "cannot be combined with subject, text or in_reply_to"));
        }
        return Ok(with_network_line_ends(raw));
    }
    if subject.len() > MAX_SUBJECT_BYTES || subject.contains(char::is_control) {
        return Err(invalid("subject", "must be at most 1,000 bytes without line ends and other control characters"));
    }
    let is_allowed = |c: char| c.is_ascii_graphic() && !"<>".contains(c);
    if in_reply_to.len() > MAX_MESSAGE_ID_BYTES || !in_reply_to.chars().all(is_allowed) {
        return Err(invalid("in_reply_to", "must be at most 900 visible ASCII characters without angle brackets"));
    }
    let domain = from.rsplit('@').next().unwrap_or_default();
    let mut message = MessageBuilder::new()
        .from(from)
        .to(recipients.iter().map(String::as_str).collect::<Vec<&str>>())
        .message_id(format!("{}@{domain}", Uuid::new_v4()))
        .subject(subject.as_str())
        .text_body(text.as_str());
    if !in_reply_to.is_empty() {
        message = message.in_reply_to(in_reply_to.as_str()).references(in_reply_to.as_str());
    }
    message.write_to_vec().map(Bytes::from).map_err(|_| invalid("text", "cannot be encoded as a mail"))
}

/// Converts a message with Unix line ends. Mixed line ends stay, so that the check of the headers sees them.
fn with_network_line_ends(raw: &Bytes) -> Bytes {
    if raw.contains(&b'\r') {
        return raw.clone();
    }
    let mut converted = Vec::with_capacity(raw.len());
    for &byte in raw {
        if byte == b'\n' {
            converted.push(b'\r');
        }
        converted.push(byte);
    }
    converted.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::headers::Headers;

    fn request() -> SendMailRequest {
        SendMailRequest { recipients: vec!["b@b.test".into()], ..Default::default() }
    }

    #[test]
    fn composed_and_raw_mail_pass_the_check_of_headers() {
        let composed = SendMailRequest { subject: "Grüße".into(), in_reply_to: "1@b".into(), ..request() };
        let raw =
            SendMailRequest { raw: "From: a@a.test\nSubject: Grüße\nIn-Reply-To: <1@b>\n\n".into(), ..request() };
        for request in [composed, raw] {
            let headers = Headers::parse(&compose("a@a.test", &request).unwrap()).unwrap();
            assert!(headers.is_only_from("a@a.test") && headers.is_answer() && headers.subject == "Grüße");
        }
    }

    #[test]
    fn no_field_can_add_a_header() {
        let text = || "b@b.test\r\nBcc: c@c.test".to_owned();
        for (field, request) in [
            ("subject", SendMailRequest { subject: text(), ..request() }),
            ("in_reply_to", SendMailRequest { in_reply_to: text(), ..request() }),
            ("recipients", SendMailRequest { recipients: vec![text()], ..request() }),
        ] {
            assert_eq!(compose("a@a.test", &request).unwrap_err().metadata["field"], field);
        }
    }
}
