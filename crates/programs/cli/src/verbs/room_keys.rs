//! Implements `conclave room keys …`.

use anyhow::{Context, Result, ensure};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::RoomName;
use serde_json::{Value, json};

use super::access_output::{self, id, time};
use super::{credential, made, rooms};
use crate::flags::{ClientFlags, CreateRoomKeyArgs, CredentialArgs, Output, RoomKeysCommand};

const COLUMNS: [&str; 9] =
    ["number", "participant", "role", "prefix", "create_time", "expire_time", "invite_expire_time", "scopes", "ended"];

pub async fn run(flags: &ClientFlags, command: RoomKeysCommand) -> Result<()> {
    match command {
        RoomKeysCommand::Create(arguments) => create(&flags.connect().await?, flags.output, arguments).await,
        RoomKeysCommand::List { room } => list(&flags.connect().await?, flags.output, &room).await,
        RoomKeysCommand::Revoke { room, number, keep_made } => {
            let existed = revoke(&flags.connect().await?, &room, number, keep_made).await?;
            access_output::one(flags.output, &["number", "revoked"], vec![json!(number), json!(existed)])
        }
        RoomKeysCommand::Redeem { invite } => redeem(flags, &invite).await,
    }
}

async fn create(client: &Client, output: Output, create: CreateRoomKeyArgs) -> Result<()> {
    super::notices::report_scopes(&create.scopes);
    let invite = v1::Invite {
        prefix: create.invite_prefix.unwrap_or_default(),
        ttl: create.invite_expires.map(TryInto::try_into).transpose()?,
    };
    let request = v1::CreateRoomKeyRequest {
        parent: rooms::name(&create.room),
        participant: create.name.to_string(),
        role: create.role.to_string(),
        scopes: create.scopes,
        ttl: create.expires.map(TryInto::try_into).transpose()?,
        prefix: create.prefix.unwrap_or_default(),
        short: create.short,
        replace: create.replace,
        invite: create.invite.then_some(invite),
        ..Default::default()
    };
    let created = client.create_room_key(request).await?;
    print_new_key(output, if create.invite { "invite" } else { "key" }, &created.name, &created.key)
}

async fn list(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListRoomKeysRequest { parent: rooms::name(room), ..Default::default() };
    let keys = client.list_all(request, |page| page.room_keys).await?;
    access_output::list(output, &COLUMNS, keys.iter().map(record))
}

/// Returns true if the key existed. The keys that it made are deleted with it, so they are listed first.
async fn revoke(client: &Client, room: &RoomName, number: u32, keep_made: bool) -> Result<bool> {
    let request = v1::ListRoomKeysRequest { parent: rooms::name(room), ..Default::default() };
    let keys = client.list_all(request, |page| page.room_keys).await.unwrap_or_default();
    let name = format!("{}/keys/{number}", rooms::name(room));
    let existed =
        client.revoke_room_key(v1::RevokeRoomKeyRequest { name, keep_made, ..Default::default() }).await?.existed;
    let maker = conclave_auth::maker::room_key(number);
    for key in keys.into_iter().filter(|key| key.makers.contains(&maker)) {
        let ended = key.ended || !keep_made;
        made::report_one(&v1::Made { name: key.name, description: key.participant, ended, create_time: None });
    }
    // A caller without the scope for webhooks sees none.
    let request = v1::ListWebhooksRequest { parent: rooms::name(room), ..Default::default() };
    let webhooks = client.list_all(request, |page| page.webhooks).await.unwrap_or_default();
    for webhook in webhooks.into_iter().filter(|webhook| webhook.makers.contains(&maker)) {
        let ended = webhook.settings.is_some_and(|settings| settings.paused);
        made::report_one(&v1::Made { name: webhook.name, ended, ..Default::default() });
    }
    Ok(existed)
}

/// Exchanges an invite for a room key. Authenticates with the invite itself, because its holder usually has no token
/// yet.
async fn redeem(flags: &ClientFlags, source: &CredentialArgs) -> Result<()> {
    let invite = credential::read(source)?.context("no invite is given")?;
    let client = credential::connect(flags, &invite).await?;
    let caller = credential::caller(&client).await?;
    ensure!(
        caller.credential() == v1::CredentialKind::Invite,
        "this credential is not an invite; use it directly as --token"
    );
    let request = v1::RedeemInviteRequest { parent: caller.room, invite, ..Default::default() };
    let redeemed = client.redeem_invite(request).await?;
    print_new_key(flags.output, "key", &redeemed.name, &redeemed.key)
}

/// Prints a new key or invite. `name` is `rooms/{room}/keys/{number}`.
fn print_new_key(output: Output, kind: &str, name: &str, key: &str) -> Result<()> {
    let room = name.split('/').nth(1).unwrap_or_default();
    let explanation =
        format!("This is {kind} number {} of room {room}. Store the {kind} now: no command shows it again.", id(name));
    access_output::new_key(output, key, json!({"room": room, "number": number(name)}), &explanation)
}

fn number(name: &str) -> Value {
    json!(id(name).parse::<u32>().ok())
}

fn record(key: &v1::RoomKey) -> Vec<Value> {
    vec![
        number(&key.name),
        json!(key.participant),
        json!(key.role),
        json!(key.prefix),
        time(key.create_time),
        time(key.expire_time),
        time(key.invite_expire_time),
        json!(key.scopes),
        json!(key.ended),
    ]
}
