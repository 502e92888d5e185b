//! Encodes item options and the queue operations other than send, lease and acknowledge.

use conclave_room::operation::{ConfigureQueue, ExtendLeases, NackDeliveries};
use conclave_room::{Configure, EarliestDelivery, ItemOptions, Operation, Overflow, QueueState, SettingsPatch};

use super::{acked, bytes, element, encode_optional_uint, flag, nested, room, uint};

pub(super) fn item_options(out: &mut Vec<u8>, index: u32, options: &ItemOptions) {
    nested(out, 7, 0, |out| {
        uint(out, 1, u64::from(index));
        uint(out, 2, u64::from(options.priority));
        match options.not_before {
            EarliestDelivery::Now => {}
            EarliestDelivery::After(ms) => encode_optional_uint(out, 3, Some(ms)),
            EarliestDelivery::At(time) => encode_optional_uint(out, 4, Some(time.0)),
        }
        encode_optional_uint(out, 5, options.ttl_ms);
        options.group.iter().for_each(|group| element(out, 6, group));
        options.message_id.iter().for_each(|message| element(out, 7, message));
        encode_optional_uint(out, 8, options.keep_result_ms);
        options.files.iter().for_each(|path| element(out, 9, path.as_bytes()));
    });
}

pub(super) fn operation(out: &mut Vec<u8>, operation: &Operation, expected: usize) {
    match operation {
        Operation::NackDeliveries(NackDeliveries {
            room: uid,
            queue,
            deliveries,
            delay_ms,
            reject,
            release,
            spare,
            reason,
        }) => {
            nested(out, 23, expected, |out| {
                room(out, *uid);
                bytes(out, 3, queue.as_bytes());
                deliveries.iter().for_each(|delivery| acked(out, *delivery));
                encode_optional_uint(out, 5, *delay_ms);
                flag(out, 6, *reject);
                bytes(out, 7, reason.as_bytes());
                flag(out, 8, *release);
                flag(out, 9, *spare);
            });
        }
        Operation::ExtendLeases(ExtendLeases { room: uid, queue, deliveries, lease_ms }) => {
            nested(out, 24, expected, |out| {
                room(out, *uid);
                bytes(out, 3, queue.as_bytes());
                deliveries.iter().for_each(|delivery| acked(out, *delivery));
                uint(out, 5, *lease_ms);
            })
        }
        Operation::ConfigureQueue(ConfigureQueue { room: uid, queue, how, settings }) => {
            nested(out, 25, expected, |out| {
                room(out, *uid);
                bytes(out, 3, queue.as_bytes());
                flag(out, 4, *how == Configure::Create);
                patch(out, settings);
            })
        }
        _ => unreachable!("only operations of this module come here"),
    }
}

fn patch(out: &mut Vec<u8>, patch: &SettingsPatch) {
    let state = patch.state.map(|state| match state {
        QueueState::Active => 1,
        QueueState::Paused => 2,
        QueueState::Closed => 3,
    });
    let overflow = patch.overflow.map(|overflow| match overflow {
        Overflow::Reject => 1,
        Overflow::DropOldest => 2,
    });
    let numbers = [
        (5, state),
        (6, patch.lease_ms),
        (7, patch.max_attempts.map(u64::from)),
        (8, patch.backoff_ms),
        (9, patch.max_backoff_ms),
        (10, patch.deduplication_window_ms),
        (11, patch.max_items),
        (12, patch.max_bytes),
        (13, overflow),
        (14, patch.retention_ms.map(Option::unwrap_or_default)),
        (15, patch.max_in_flight.map(u64::from)),
        (16, patch.max_in_flight_per_consumer.map(u64::from)),
    ];
    numbers.into_iter().for_each(|(field, number)| encode_optional_uint(out, field, number));
    if let Some(name) = &patch.dead_letter_queue {
        element(out, 17, name.as_ref().map_or(&[], |name| name.as_bytes()));
    }
}
