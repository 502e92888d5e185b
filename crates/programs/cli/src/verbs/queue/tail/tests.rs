use std::collections::VecDeque;

use clap::Parser;
use conclave_proto::events::EventBatch;

use super::*;
use crate::flags::{Cli, Command, QueueCommand, RoomCommand};

fn given(flags: &str) -> TailArgs {
    let line = format!("conclave room queue tail lab jobs --ack {flags}");
    let cli = Cli::try_parse_from(line.split_whitespace()).unwrap_or_else(|error| panic!("{error}"));
    match cli.command {
        Command::Room { command: RoomCommand::Queue { command: QueueCommand::Tail(tail) }, .. } => tail,
        _ => panic!("another command"),
    }
}

fn batch(items: std::ops::Range<u64>) -> Vec<v1::Delivery> {
    let delivery = |item| v1::Delivery { id: Some(v1::DeliveryId { item, attempt: 1 }), ..Default::default() };
    items.map(delivery).collect()
}

#[tokio::test]
async fn tail_acknowledges_printed_items_and_stops_after_max_items() {
    let mut batches = VecDeque::from([batch(1..3), batch(3..3), batch(3..4), batch(4..5)]);
    let (mut asked, mut acked) = (Vec::new(), Vec::new());
    let next = async |left| {
        asked.push(left);
        Ok(batches.pop_front())
    };
    let ack = async |deliveries: &[v1::Delivery]| {
        acked.extend(deliveries.iter().filter_map(|delivery| delivery.id).map(|id| id.item));
        Ok(())
    };
    follow(Output::Json, 3, next, ack).await.expect("followed");
    assert_eq!((asked, acked, batches.len()), (vec![3, 1, 1], vec![1, 2, 3], 1));
}

#[test]
fn deliveries_are_extracted_from_event_batches_and_other_stream_messages_give_none() {
    let [delivery] = &batch(7..8)[..] else { panic!("one") };
    let events =
        [v1::Event { kind: Some(Kind::Delivery(delivery.clone())), ..Default::default() }, v1::Event::default()];
    let taken = deliveries(UpdateKind::Events(EventBatch::of(&events))).expect("readable");
    assert_eq!(taken, std::slice::from_ref(delivery));
    assert_eq!(deliveries(UpdateKind::Live(v1::Live::default())).expect("nothing"), []);
}

#[test]
fn tail_requests_no_more_items_than_its_flags_max_and_window_allow() {
    let asked = |flags: &str, left| receive_request(&given(flags), left).expect("a request").max_items;
    assert_eq!(
        [asked("", 3), asked("", 65), asked("--window 9", 10), asked("--window 1000", u64::MAX)],
        [3, 64, 9, 128]
    );
}
