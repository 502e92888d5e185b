//! Checks incoming queue items against their limits and produces the bytes to store.
//!
//! A host stores an item as an encoded `NewItem`. If the items of a request have no options ([`SendWithoutOptions`]),
//! the host stores the bytes that the sender encoded. The host decodes the items of all other requests and encodes them
//! again.

use bytes::Bytes;
use conclave_types::limits::{
    MAX_BATCH_ITEMS, MAX_ITEM_BYTES, MAX_LABEL_KEY_BYTES, MAX_LABEL_VALUE_BYTES, MAX_LABELS, MAX_REQUEST_ID_BYTES,
};
use prost::Message;

use crate::status::ApiError;
use crate::v1;
use crate::wire::Fields;

/// Maximum length of an item's content type.
pub const MAX_CONTENT_TYPE_BYTES: usize = 128;
/// Maximum total size of the keys and values of an item's headers. Headers are limited because every delivery of the
/// item reads them.
pub const MAX_HEADERS_BYTES: usize = 16 << 10;

/// True for `application/json`, and for a media type that ends in `+json`.
pub fn is_json(content_type: &str) -> bool {
    let kind = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind == "application/json" || kind.ends_with("+json")
}

/// A `SendItemsRequest` in which each item has only a body and possibly a content type. All items are within the size
/// limits. Most sends have this form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SendWithoutOptions {
    /// The queue's resource name: valid UTF-8, but not parsed yet.
    pub parent: Bytes,
    /// 1 to 128 encoded `NewItem`s, as slices of the frame.
    pub items: Vec<Bytes>,
    /// True if the host should create the queue when it does not exist. Defaults to true if the request omits the
    /// field.
    pub create: bool,
}

impl SendWithoutOptions {
    /// Parses the `SendItemsRequest` in a frame without copying its items. Returns `None` if the request has options or
    /// is invalid; the caller must then use the generated decoder.
    pub fn read(frame: &Bytes, request: &[u8]) -> Option<SendWithoutOptions> {
        let mut send = SendWithoutOptions { parent: Bytes::new(), items: Vec::with_capacity(1), create: true };
        for field in Fields::of(request) {
            match field.ok()? {
                (1, value) => send.parent = frame.slice_ref(value.text().ok()?.as_bytes()),
                (2, value) if send.items.len() < MAX_BATCH_ITEMS => {
                    let item = value.bytes().ok()?;
                    send.items.push(is_item_without_options(item).then(|| frame.slice_ref(item))?);
                }
                (3, value) => send.create = value.flag().ok()?,
                _ => return None,
            }
        }
        (!send.items.is_empty()).then_some(send)
    }
}

/// True if an item is within the size limit and has only a body and possibly a non-JSON content type. The size limit
/// applies to the item's whole encoding, not just the body. If only the body were checked, a sender could repeat the
/// body field, and the host would store every copy.
fn is_item_without_options(item: &[u8]) -> bool {
    let has_room = item.len() <= MAX_ITEM_BYTES;
    has_room
        && Fields::of(item).all(|field| match field {
            Ok((1, value)) => value.bytes().is_ok(),
            Ok((2, value)) => value.text().is_ok_and(|kind| {
                let is_json = kind.as_bytes().windows(4).any(|part| part.eq_ignore_ascii_case(b"json"));
                kind.len() <= MAX_CONTENT_TYPE_BYTES && !is_json
            }),
            _ => false,
        })
}

/// Encodes the items as protobuf and checks each against the item limits. Encoding copies each item's body once.
pub fn encode_items(items: &[v1::NewItem]) -> Result<Vec<Bytes>, ApiError> {
    check_item_count(items.len())?;
    let encode = |(index, item): (usize, &v1::NewItem)| {
        let bytes = Bytes::from(item.encode_to_vec());
        check_item(&bytes, index).map(|()| bytes)
    };
    items.iter().enumerate().map(encode).collect()
}

/// Checks that a `request_id` is empty or at most 64 bytes.
pub fn check_request_id(request_id: &str) -> Result<(), ApiError> {
    check_field_size_limit("request_id", MAX_REQUEST_ID_BYTES, request_id.len())
}

fn check_item_count(count: usize) -> Result<(), ApiError> {
    if count == 0 {
        return Err(ApiError::field_invalid("items", "must not be empty"));
    }
    check_field_size_limit("items", MAX_BATCH_ITEMS, count)
}

fn check_item(item: &[u8], index: usize) -> Result<(), ApiError> {
    let name = |field: &str| format!("items[{index}].{field}");
    let mut headers = Headers::default();
    for field in Fields::of(item) {
        match field? {
            (1, value) => check(value.bytes()?.len(), MAX_ITEM_BYTES, || name("body"))?,
            (2, value) => check(value.text()?.len(), MAX_CONTENT_TYPE_BYTES, || name("content_type"))?,
            (3, value) => headers.add(value.bytes()?, name)?,
            _ => {}
        }
    }
    headers.check(name)
}

/// Checks the headers of one item or message against their limits.
#[derive(Debug, Default)]
pub(crate) struct Headers {
    count: usize,
    bytes: usize,
}

impl Headers {
    /// Checks and counts one header entry. `name` builds the full field name for error messages.
    pub(crate) fn add(&mut self, entry: &[u8], name: impl Fn(&str) -> String) -> Result<(), ApiError> {
        self.count += 1;
        check(self.count, MAX_LABELS, || name("headers"))?;
        let (mut key, mut text) = ("", "");
        for field in Fields::of(entry) {
            match field? {
                (1, value) => key = value.text()?,
                (2, value) => text = value.text()?,
                _ => {}
            }
        }
        check(key.len(), MAX_LABEL_KEY_BYTES, || name("headers key"))?;
        check(text.len(), MAX_LABEL_VALUE_BYTES, || name("headers value"))?;
        self.bytes += key.len() + text.len();
        Ok(())
    }

    /// Checks the total size of all headers.
    pub(crate) fn check(self, name: impl Fn(&str) -> String) -> Result<(), ApiError> {
        check(self.bytes, MAX_HEADERS_BYTES, || name("headers"))
    }
}

pub(crate) fn check_field_size_limit(field: &str, limit: usize, actual: usize) -> Result<(), ApiError> {
    check(actual, limit, || field.to_owned())
}

/// Returns TOO_LARGE if `actual` exceeds `limit`. The closure `field` builds the field name for that error, and is not
/// called otherwise.
pub fn check(actual: usize, limit: usize, field: impl FnOnce() -> String) -> Result<(), ApiError> {
    if actual > limit { Err(ApiError::too_large(&field(), limit, actual)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::v1::ErrorReason;

    fn item(body: Vec<u8>) -> v1::NewItem {
        v1::NewItem { body: body.into(), content_type: "text/plain".into(), ..Default::default() }
    }

    fn read(items: Vec<v1::NewItem>) -> Option<SendWithoutOptions> {
        let parent = "rooms/a/queues/b".into();
        let request = v1::SendItemsRequest { parent, items, create: Some(false), ..Default::default() };
        let frame = Bytes::from(request.encode_to_vec());
        let send = SendWithoutOptions::read(&frame, &frame);
        assert!(send.iter().flat_map(|send| &send.items).all(|item| frame.as_ptr_range().contains(&item.as_ptr())));
        send
    }

    proptest! {
        #[test]
        fn items_without_options_keep_the_encoded_bytes_of_the_request(bodies in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..300), 1..20)) {
            let items: Vec<_> = bodies.into_iter().map(item).collect();
            let send = read(items.clone()).expect("a plain send");
            prop_assert_eq!((&send.parent[..], send.create), (&b"rooms/a/queues/b"[..], false));
            prop_assert_eq!(&send.items, &encode_items(&items).expect("small items"));
        }

        /// `SendWithoutOptions::read` never panics, and accepts only input that the generated decoder also accepts.
        #[test]
        fn fast_parser_agrees_with_the_generated_decoder_on_arbitrary_bytes(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
            let bytes = Bytes::from(bytes);
            if let Some(send) = SendWithoutOptions::read(&bytes, &bytes) {
                let request = v1::SendItemsRequest::decode(bytes).expect("a request");
                prop_assert_eq!(send.items.len(), request.items.len());
                prop_assert_eq!(&send.parent[..], request.parent.as_bytes());
            }
        }
    }

    #[test]
    fn zero_copy_parser_rejects_items_that_have_options_or_exceed_a_limit() {
        let plain = item(b"x".to_vec());
        let others = [
            v1::NewItem { content_type: "application/JSON".into(), ..plain.clone() },
            v1::NewItem { headers: [("a".to_owned(), "b".to_owned())].into(), ..plain.clone() },
            v1::NewItem { priority: 1, ..plain.clone() },
            v1::NewItem { message_id: "m".into(), ..plain.clone() },
            v1::NewItem { content_type: "x".repeat(MAX_CONTENT_TYPE_BYTES + 1), ..plain.clone() },
            item(vec![0; MAX_ITEM_BYTES + 1]),
        ];
        for other in others {
            assert_eq!(read(vec![plain.clone(), other]), None);
        }
        assert_eq!((read(vec![]), read(vec![plain.clone(); MAX_BATCH_ITEMS + 1])), (None, None));
        assert!(read(vec![plain; MAX_BATCH_ITEMS]).is_some());

        // Build an item whose encoding has two body fields that together exceed the size limit.
        // `is_item_without_options` must reject this item, because the host would store its raw bytes with both bodies.
        // The item must go to the generated decoder instead, which keeps only the last body.
        let half = item(vec![0; MAX_ITEM_BYTES / 2 + 1]).encode_to_vec();
        assert!(is_item_without_options(&half) && !is_item_without_options(&[&half[..], &half].concat()));
    }

    fn refusal(items: Vec<v1::NewItem>) -> (ErrorReason, BTreeMap<&'static str, String>) {
        let error = encode_items(&items).expect_err("over a limit");
        (error.reason, error.metadata)
    }

    #[test]
    fn limit_errors_name_the_field_limit_and_actual_size() {
        let labelled = |count: usize, key: usize, value: usize| {
            let headers = (0..count).map(|index| (format!("{index:0key$}"), "v".repeat(value))).collect();
            vec![item(vec![]), v1::NewItem { headers, ..Default::default() }]
        };
        let typed = v1::NewItem { content_type: "x".repeat(129), ..Default::default() };
        let cases = [
            (vec![item(vec![0; MAX_ITEM_BYTES + 1])], "items[0].body", MAX_ITEM_BYTES, MAX_ITEM_BYTES + 1),
            (vec![typed], "items[0].content_type", 128, 129),
            (labelled(65, 3, 1), "items[1].headers", 64, 65),
            (labelled(1, 129, 1), "items[1].headers key", 128, 129),
            (labelled(1, 1, 4_097), "items[1].headers value", 4_096, 4_097),
            (labelled(4, 1, 4_096), "items[1].headers", 16_384, 16_388),
            (vec![v1::NewItem::default(); 129], "items", 128, 129),
        ];
        for (items, field, limit, actual) in cases {
            let (reason, metadata) = refusal(items);
            assert_eq!(reason, ErrorReason::TooLarge, "{field}");
            let told = ["field", "limit", "actual"].map(|key| metadata[key].clone());
            assert_eq!(told, [field.to_owned(), limit.to_string(), actual.to_string()]);
        }
        assert_eq!(refusal(vec![]).0, ErrorReason::FieldInvalid);
    }

    #[test]
    fn item_of_exactly_the_maximum_size_is_accepted() {
        let items = vec![item(vec![7; MAX_ITEM_BYTES]); 2];
        assert!(encode_items(&items).is_ok());
    }
}
