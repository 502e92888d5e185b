//! Rewrites a client's requests so that a gateway can replay them on a new stream to a host. The functions change only
//! the sequence number, the revision or the flow-control credit. They copy all other bytes unchanged, which preserves
//! fields that this version does not know.

use bytes::Bytes;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

use super::{ClientEnvelope, REVISION, body};
use crate::wire::{Fields, Malformed};

/// Field number of `ClientFrame.sequence`.
const SEQUENCE: u32 = 1;

/// Returns a copy of a client's frame with the sequence number set to 0, for a gateway to replay. The host replies to a
/// frame with sequence number 0 only if the request fails.
pub fn without_sequence(frame: &[u8]) -> Result<Vec<u8>, Malformed> {
    let mut again = Vec::with_capacity(frame.len());
    let mut fields = Fields::of(frame);
    let mut from = 0;
    while let Some(field) = fields.next() {
        let to = frame.len() - fields.remaining();
        if field?.0 != SEQUENCE {
            again.extend_from_slice(&frame[from..to]);
        }
        from = to;
    }
    Ok(again)
}

/// Rewrites a client's `Subscribe` frame so that the gateway can send it again. Sets the frame's sequence number to 0,
/// and makes the subscription resume after `after_revision`. If `after_revision` is 0, the revision in the frame is
/// kept.
pub fn resubscribe(frame: &[u8], after_revision: u64) -> Result<Vec<u8>, Malformed> {
    let subscribe = ClientEnvelope::peek(frame)?.subscribe().ok_or(Malformed("the frame does not subscribe"))?;
    let again = without_sequence(frame)?;
    if after_revision == 0 {
        return Ok(again);
    }
    replace_subscribe_body_in_frame(&again, &override_after_revision(subscribe, after_revision))
}

/// Field numbers of `Credit.events` and `Subscribe.credit`.
const CREDIT_EVENTS: u32 = 1;
const CREDIT: u32 = 9;

/// Returns a copy of a client's `Subscribe` frame with more flow-control credit. `credit` is an encoded `Credit`
/// message, whose `events` value is added to `Subscribe.credit`.
pub fn with_added_credit(frame: &[u8], credit: &[u8]) -> Result<Vec<u8>, Malformed> {
    let subscribe = ClientEnvelope::peek(frame)?.subscribe().ok_or(Malformed("the frame does not subscribe"))?;
    let number = |message: &[u8], wanted: u32| -> Result<u64, Malformed> {
        let mut number = 0;
        for field in Fields::of(message) {
            if let (field, value) = field?
                && field == wanted
            {
                number = value.uint()?;
            }
        }
        Ok(number)
    };
    // Cap the sum at `u32::MAX`, because `Subscribe.credit` is a 32-bit field. The cap is harmless, because a consumer
    // can never hold nearly that many unacknowledged deliveries.
    let events = number(subscribe, CREDIT)?.saturating_add(number(credit, CREDIT_EVENTS)?).min(u32::MAX.into());
    // Replace the old `credit` field instead of appending a new one, so that the frame does not grow each time credit
    // is added.
    let mut changed = Vec::with_capacity(subscribe.len() + key_len(CREDIT) + encoded_len_varint(events));
    let mut fields = Fields::of(subscribe);
    let mut from = 0;
    while let Some(field) = fields.next() {
        let to = subscribe.len() - fields.remaining();
        if field?.0 != CREDIT {
            changed.extend_from_slice(&subscribe[from..to]);
        }
        from = to;
    }
    encode_key(CREDIT, WireType::Varint, &mut changed);
    encode_varint(events, &mut changed);
    replace_subscribe_body_in_frame(frame, &changed)
}

fn replace_subscribe_body_in_frame(frame: &[u8], subscribe: &[u8]) -> Result<Vec<u8>, Malformed> {
    let mut changed = Vec::with_capacity(frame.len() + subscribe.len());
    let mut fields = Fields::of(frame);
    let mut from = 0;
    while let Some(field) = fields.next() {
        let to = frame.len() - fields.remaining();
        if field?.0 == body::SUBSCRIBE {
            encode_key(body::SUBSCRIBE, WireType::LengthDelimited, &mut changed);
            encode_varint(subscribe.len() as u64, &mut changed);
            changed.extend_from_slice(subscribe);
        } else {
            changed.extend_from_slice(&frame[from..to]);
        }
        from = to;
    }
    Ok(changed)
}

/// Returns the request with its `after_revision` overridden; 0 keeps the request's own value.
pub fn override_after_revision(request: &[u8], after_revision: u64) -> Bytes {
    if after_revision == 0 {
        return Bytes::copy_from_slice(request);
    }
    let mut changed = Vec::with_capacity(request.len() + key_len(REVISION) + encoded_len_varint(after_revision));
    changed.extend_from_slice(request);
    // Append the new revision without removing an old one. If a protobuf field occurs twice, the last occurrence wins.
    encode_key(REVISION, WireType::Varint, &mut changed);
    encode_varint(after_revision, &mut changed);
    changed.into()
}
