//! Implements `conclave pools …`.

use anyhow::Result;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, object};
use super::print;
use super::rooms::check_whole;
use crate::flags::{ClientFlags, Output, PoolsCommand};

const COLUMNS: [&str; 5] = ["room", "ready", "leased", "blocked", "oldest_seconds"];

pub async fn run(flags: &ClientFlags, PoolsCommand::Get { queue, rooms }: PoolsCommand) -> Result<()> {
    let (name, rooms) = (format!("pools/{queue}"), rooms.unwrap_or_default());
    let request = v1::GetPoolRequest { name, rooms, return_partial_success: true };
    let pool = flags.connect().await?.call(request).await?;
    let total =
        record(&v1::PoolBacklog { room: format!("(all {})", pool.room_count), ..pool.total.unwrap_or_default() });
    let rooms = pool.rooms.iter().map(record);
    if flags.output == Output::Table {
        access_output::list(flags.output, &COLUMNS, [total].into_iter().chain(rooms))?;
        return check_whole(&pool.unreachable);
    }
    let mut document = object(&COLUMNS[1..], total[1..].to_vec());
    document["room_count"] = json!(pool.room_count);
    document["rooms"] = rooms.map(|room| object(&COLUMNS, room)).collect();
    document["unreachable"] = json!(pool.unreachable);
    print::text(&print::document(&document)?)?;
    check_whole(&pool.unreachable)
}

fn record(backlog: &v1::PoolBacklog) -> Vec<Value> {
    let v1::PoolBacklog { room, ready_count, leased_count, blocked_count, oldest_age } = backlog;
    vec![
        json!(room),
        json!(ready_count),
        json!(leased_count),
        json!(blocked_count),
        json!(oldest_age.map(|age| age.seconds)),
    ]
}
