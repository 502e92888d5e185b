//! Implements `conclave pools …`.

use anyhow::{Result, bail, ensure};
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1;
use conclave_types::QueueName;
use serde_json::{Value, json};

use super::access_output::{self, object};
use super::print;
use super::rooms::check_whole;
use crate::flags::{ClientFlags, ConfigurePoolArgs, Output, PoolsCommand};

const COLUMNS: [&str; 5] = ["room", "ready", "leased", "blocked", "oldest_seconds"];
const SETTING_COLUMNS: [&str; 7] =
    ["queue", "concurrency", "per_group", "per_second", "max_attempts", "backoff_ms", "max_backoff_ms"];

pub async fn run(flags: &ClientFlags, command: PoolsCommand) -> Result<()> {
    let settings = match command {
        PoolsCommand::Get { queue, rooms } => return print_backlog(flags, &queue, rooms.unwrap_or_default()).await,
        PoolsCommand::Configure(arguments) => {
            let request = change(arguments)?;
            flags.connect().await?.call(request).await?.settings
        }
        PoolsCommand::Settings { queue } => {
            flags.connect().await?.call(v1::GetPoolSettingsRequest { name: name(&queue) }).await?.settings
        }
        PoolsCommand::List => {
            let pools = flags.connect().await?.call(v1::ListPoolSettingsRequest {}).await?.settings;
            return access_output::list(flags.output, &SETTING_COLUMNS, pools.iter().map(settings_record));
        }
        PoolsCommand::Reset { queue } => {
            flags
                .connect()
                .await?
                .call(v1::DeletePoolSettingsRequest { name: name(&queue), etag: String::new() })
                .await?;
            Some(v1::PoolSettings { name: name(&queue), ..Default::default() })
        }
    };
    access_output::one(flags.output, &SETTING_COLUMNS, settings_record(&settings.unwrap_or_default()))
}

fn name(queue: &QueueName) -> String {
    format!("pools/{queue}")
}

fn change(given: ConfigurePoolArgs) -> Result<v1::ConfigurePoolRequest> {
    let ConfigurePoolArgs { queue, concurrency, per_group, per_second, max_attempts, backoff, max_backoff, remove } =
        given;
    let (backoff, max_backoff) =
        (backoff.map(TryInto::try_into).transpose()?, max_backoff.map(TryInto::try_into).transpose()?);
    let settings = v1::PoolSettings {
        name: String::new(),
        max_attempts,
        backoff,
        max_backoff,
        concurrency,
        per_group,
        per_second,
        etag: String::new(),
    };
    let set = settings.set_fields();
    if let Some(both) = remove.iter().find(|field| set.contains(field)) {
        bail!("{both} is both set and removed: leave one out");
    }
    let paths = [set, remove].concat();
    ensure!(!paths.is_empty(), "nothing to change: add a setting, such as --concurrency 10");
    let update_mask = Some(prost_types::FieldMask { paths });
    Ok(v1::ConfigurePoolRequest { name: name(&queue), settings: Some(settings), update_mask, etag: String::new() })
}

fn settings_record(settings: &v1::PoolSettings) -> Vec<Value> {
    let v1::PoolSettings { name, max_attempts, backoff, max_backoff, concurrency, per_group, per_second, .. } =
        settings;
    let counts = [concurrency, per_group, per_second, max_attempts].map(|count| json!(count));
    let times = [backoff, max_backoff].map(|time| json!(time.as_ref().and_then(ms_of_duration)));
    [json!(name.strip_prefix("pools/"))].into_iter().chain(counts).chain(times).collect()
}

async fn print_backlog(flags: &ClientFlags, queue: &QueueName, rooms: String) -> Result<()> {
    let request = v1::GetPoolRequest { name: name(queue), rooms, return_partial_success: true };
    let pool = flags.connect().await?.call(request).await?;
    let total =
        record(&v1::PoolBacklog { room: format!("(all {})", pool.room_count), ..pool.total.unwrap_or_default() });
    let rooms = pool.rooms.iter().map(record);
    if flags.output == Output::Table {
        access_output::list(flags.output, &COLUMNS, [total].into_iter().chain(rooms))?;
        return check_whole(&pool.unreachable);
    }
    let mut document = object(&COLUMNS[1..], total[1..].to_vec());
    document["demand"] = json!(pool.demand);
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
