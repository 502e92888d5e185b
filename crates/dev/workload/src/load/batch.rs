//! Builds the items of one send. Most are small; some sends include one or more large items.

use std::time::Duration;

use conclave_proto::v1::{NewItem, SendItemsRequest};
use conclave_types::limits::MAX_ITEM_BYTES;

use super::queue_name;
use crate::dice::Dice;
use crate::history::{Call, ItemOptions, Value};

/// Lengths of large bodies, up to the cluster's maximum item size.
const LARGE_BYTES: [usize; 4] = [1 << 10, 16 << 10, 64 << 10, MAX_ITEM_BYTES];
/// Number of maximum-size items that fit in one send while keeping the request below 1 MiB.
pub const LARGEST: usize = 3;
const MAX_LARGE_BYTES: usize = LARGEST * MAX_ITEM_BYTES;

/// Items of one send.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch(pub Vec<(Value, ItemOptions)>);

impl Batch {
    /// Returns a batch of items with default options.
    pub fn plain(values: impl Iterator<Item = Value>) -> Batch {
        Batch(values.map(|value| (value, ItemOptions::default())).collect())
    }

    /// Returns a batch of maximum-size items. At most [`LARGEST`] such items fit in one send request.
    pub fn largest(values: impl Iterator<Item = Value>) -> Batch {
        let options = ItemOptions { large_bytes: Some(MAX_ITEM_BYTES as u32), ..ItemOptions::default() };
        Batch(values.map(|value| (value, options)).collect())
    }

    pub fn request(&self, room: &str, queue: u16, request_id: String) -> SendItemsRequest {
        let items = self.0.iter().map(|(value, options)| new_item(*value, options)).collect();
        SendItemsRequest { parent: queue_name(room, queue), items, request_id, ..Default::default() }
    }

    /// Returns the `Call` that represents a send of this batch in the workload's recorded history.
    pub fn call(&self, queue: u16) -> Call {
        let (values, mut options): (_, Vec<ItemOptions>) = self.0.iter().copied().unzip();
        if options.iter().all(|options| *options == ItemOptions::default()) {
            options.clear();
        }
        Call::Send { queue, values, options }
    }

    fn total_bytes_of_large_items(&self) -> usize {
        self.0.iter().filter_map(|(_, options)| options.large_bytes).map(|bytes| bytes as usize).sum()
    }
}

fn new_item(value: Value, options: &ItemOptions) -> NewItem {
    NewItem {
        body: options.large_bytes.map_or_else(|| value.body(), |bytes| value.body_with_length(bytes as usize)),
        priority: options.priority.into(),
        delay: (options.delay_ms > 0).then(|| Duration::from_millis(options.delay_ms).try_into().ok()).flatten(),
        group: options.group.map(|group| format!("group-{group}")).unwrap_or_default(),
        message_id: if options.named { value.to_string() } else { String::new() },
        ..Default::default()
    }
}

/// Chooses which of the items that a workload task (actor) sends are large. Has its own random generator, so that these
/// choices do not affect the task's other random choices.
#[derive(Debug, Clone)]
pub struct Sizes {
    dice: Dice,
    /// Number of sends per thousand that include large items.
    large_sends: usize,
}

impl Sizes {
    pub fn new(seed: u64, large_sends: usize) -> Sizes {
        Sizes { dice: Dice::new(seed ^ 0x517e_0001), large_sends }
    }

    /// Occasionally makes some of a batch's new items large. Resent items keep their size.
    pub fn choose(&mut self, batch: &mut Batch) {
        if self.dice.roll(1_000) >= self.large_sends {
            return;
        }
        let mut room = MAX_LARGE_BYTES.saturating_sub(batch.total_bytes_of_large_items());
        for (_, options) in batch.0.iter_mut().filter(|(_, options)| !options.again) {
            let bytes = *self.dice.pick(&LARGE_BYTES);
            if bytes <= room {
                room -= bytes;
                options.large_bytes = Some(bytes as u32);
            }
            if self.dice.roll(2) == 0 {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(items: u32) -> Batch {
        Batch::plain((1..=items).map(|serial| Value { writer: 1, serial }))
    }

    /// Returns 20,000 batches, about as many as a long run sends. Each batch has up to six items.
    fn chosen(large_sends: usize) -> Vec<Batch> {
        let mut sizes = Sizes::new(7, large_sends);
        let mut batches: Vec<Batch> = (0..20_000).map(|send| batch(1 + send % 6)).collect();
        batches.iter_mut().for_each(|batch| sizes.choose(batch));
        batches
    }

    #[test]
    fn some_sends_have_large_items_of_each_test_size_and_no_send_reaches_one_mib() {
        let batches = chosen(50);
        assert_eq!(batches, chosen(50));
        let large: Vec<&Batch> = batches.iter().filter(|batch| batch.total_bytes_of_large_items() > 0).collect();
        assert!((800..1_200).contains(&large.len()), "{} of {}", large.len(), batches.len());
        for bytes in LARGE_BYTES {
            let has = |batch: &&&Batch| batch.0.iter().any(|(_, options)| options.large_bytes == Some(bytes as u32));
            assert!(large.iter().filter(has).count() > 100, "{bytes}");
        }
        let several = |batch: &&&Batch| batch.0.iter().filter(|(_, options)| options.large_bytes.is_some()).count() > 1;
        assert!(large.iter().filter(several).count() > 100);
        let most = large.iter().max_by_key(|batch| batch.total_bytes_of_large_items()).unwrap();
        let request = most.request("rooms/room", 0, String::new());
        let bytes: usize = request.items.iter().map(|item| item.body.len()).sum();
        assert!((600 << 10..1_000 << 10).contains(&bytes), "{bytes} bytes");
    }

    #[test]
    fn large_send_rate_of_zero_produces_no_large_items() {
        assert!(chosen(0).iter().all(|batch| batch.total_bytes_of_large_items() == 0));
    }

    #[test]
    fn resent_items_keep_their_size() {
        let again = ItemOptions { again: true, large_bytes: Some(MAX_ITEM_BYTES as u32), ..ItemOptions::default() };
        let mut sizes = Sizes::new(7, 1_000);
        for _ in 0..100 {
            let mut mixed = batch(3);
            mixed.0.splice(0..0, [(Value { writer: 2, serial: 1 }, again); 3]);
            sizes.choose(&mut mixed);
            assert!(mixed.0[..3].iter().all(|(_, options)| *options == again));
            assert_eq!(mixed.total_bytes_of_large_items(), MAX_LARGE_BYTES);
        }
    }

    #[test]
    fn large_item_body_parses_back_to_its_value() {
        let mut one = batch(1);
        one.0[0].1.large_bytes = Some(16 << 10);
        let request = one.request("rooms/room", 0, String::new());
        assert_eq!(Value::parse_from_body(&request.items[0].body), Some(one.0[0].0));
        let Call::Send { options, .. } = one.call(0) else { panic!("a send") };
        assert_eq!(options[0].large_bytes, Some(16 << 10));
        assert!(matches!(batch(2).call(0), Call::Send { options, .. } if options.is_empty()));
    }
}
