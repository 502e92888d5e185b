//! Implements `conclave room queue …`.

mod configure;
mod delete;
mod describe;
mod items;
mod look;
mod receive;
mod search;
mod send;
mod settle;
mod sweep;
mod tail;
mod watch;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1::queue_settings::State;
use conclave_types::{QueueName, RoomName};

use crate::flags::{ItemFilter, Output, QueueArgs, QueueCommand};
pub use items::{delivery_id, delivery_to_json};

pub async fn run(client: &Client, output: Output, command: QueueCommand) -> Result<()> {
    match command {
        QueueCommand::Send(send) => send::run(client, output, *send).await,
        QueueCommand::Receive(receive) => receive::run(client, output, receive).await,
        QueueCommand::Tail(tail) if tail.ack => tail::run(client, output, &tail).await,
        QueueCommand::Tail(tail) => watch::run(client, output, &tail).await,
        QueueCommand::Ack(acked) => settle::ack(client, output, &acked).await,
        QueueCommand::Nack(nack) => settle::nack(client, output, nack).await,
        QueueCommand::Extend { deliveries, lease } => settle::extend(client, output, &deliveries, lease).await,
        QueueCommand::Cancel { target, items } => settle::cancel(client, output, &target, items).await,
        QueueCommand::Peek(peek) => look::peek(client, output, &peek).await,
        QueueCommand::GetItem { target, item } => look::get_item(client, output, &target, item).await,
        QueueCommand::Size(target) => look::size(client, output, &target).await,
        QueueCommand::List { room } => look::list(client, output, &room).await,
        QueueCommand::Stats(stats) => look::stats(client, output, &stats).await,
        QueueCommand::Get(target) => look::get(client, output, &target).await,
        QueueCommand::Create(create) => configure::create(client, output, *create).await,
        QueueCommand::Update(update) => configure::update(client, output, *update).await,
        QueueCommand::Open(target) => configure::open(client, output, &target).await,
        QueueCommand::Resume(target) => configure::set_state(client, output, &target, State::Active).await,
        QueueCommand::Close(target) => configure::set_state(client, output, &target, State::Closed).await,
        QueueCommand::Pause(target) => configure::set_state(client, output, &target, State::Paused).await,
        QueueCommand::Redrive { room, queue, max, items, filter }
            if items.is_empty() && filter == ItemFilter::default() =>
        {
            sweep::move_items(client, output, &QueueArgs { room, queue }, None, max).await
        }
        QueueCommand::Redrive { room, queue, items, filter, .. } => {
            search::redrive(client, output, &QueueArgs { room, queue }, items, filter).await
        }
        QueueCommand::Search(args) => search::search(client, output, *args).await,
        QueueCommand::Causes(target) => search::causes(client, output, &target).await,
        QueueCommand::Move(moved) => sweep::move_items(client, output, &moved.target, Some(&moved.to), moved.max).await,
        QueueCommand::Purge { target, max } => sweep::purge(client, output, &target, max).await,
        QueueCommand::Delete(target) => delete::run(client, &target).await,
    }
}

fn name(target: &QueueArgs) -> String {
    queue_resource_name(&target.room, &target.queue)
}

fn queue_resource_name(room: &RoomName, queue: &QueueName) -> String {
    format!("rooms/{room}/queues/{queue}")
}
