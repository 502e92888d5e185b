//! Fixture of the bad-input cases: rooms, a queue, documents, and tokens of every kind.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role, TokenKey};
use conclave_client::Client;
use conclave_proto::v1::{CreateRoomRequest, NewItem, SendItemsRequest};
use conclave_tests::cluster::Cluster;
use conclave_tests::raw::RawClient;
use conclave_types::Timestamp;
use jsonwebtoken::{EncodingKey, Header};
use serde_json::{Value, json};

use super::calls::documents::push;
use super::updates;

/// Default room of all cases.
pub const ROOM: &str = "rooms/here";
/// A queue that exists and holds one item that is never received.
pub const QUEUE: &str = "rooms/here/queues/jobs";
pub const OTHER_ROOM: &str = "rooms/elsewhere";
/// A document that exists and holds one character. The room has a second document, `other`.
pub const DOCUMENT: &str = "rooms/here/documents/drafts/paper.md";
const OTHER_DOCUMENT: &str = "rooms/here/documents/other";

/// The name that identifies this cluster in a token's `aud` (audience) claim.
pub const AUDIENCE: &str = "studio";

const HOUR: Duration = Duration::from_secs(3_600);

pub struct Fixture {
    /// Client connected to the gateway, without a token.
    pub raw: RawClient,
    /// Client connected directly to a host, bypassing the gateway.
    pub host: RawClient,
    /// Client that can send arbitrary bytes, with an admin token.
    pub admin: RawClient,
    /// Regular client with an admin token.
    pub client: Client,
    pub key: TokenKey,
    pub gateway_address: String,
    pub host_address: String,
    pub processes: Processes,
}

/// Process ids of the cluster, for measuring memory use.
pub struct Processes {
    gateway: u32,
    hosts: Vec<u32>,
}

impl Processes {
    /// Returns the resident memory of the gateway, and that of all hosts together.
    pub fn resident_bytes(&self) -> Result<[u64; 2]> {
        let hosts = self.hosts.iter().map(|host| resident_bytes(*host)).sum::<Result<u64>>()?;
        Ok([resident_bytes(self.gateway)?, hosts])
    }
}

fn resident_bytes(process: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).context("no VmRSS")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? << 10)
}

impl Fixture {
    pub async fn prepare(cluster: &Cluster) -> Result<Fixture> {
        let client = cluster.client_with_room("admin", "here").await?;
        let api_key = cluster.run_as_operator(&["keys", "create", "--address", &cluster.address()]).await?;
        let (kid, secret) = api_key.trim().trim_start_matches("ck_").split_once('_').context("an API key")?;
        let key = TokenKey { kid: kid.into(), project: "default".parse()?, secret: secret.as_bytes().into() };
        cluster.client_with_room("admin", "elsewhere").await?;
        let items = vec![NewItem { body: "kept".into(), ..Default::default() }];
        client.send_items(SendItemsRequest { parent: QUEUE.into(), items, ..Default::default() }).await?;
        for document in [DOCUMENT, OTHER_DOCUMENT] {
            client.push_update(push(document, updates::letter(8))).await?;
        }

        let raw = RawClient::connect(&cluster.address()).await?;
        let admin = raw.with_token(&token(&key, "admin", AccessibleRooms::All, Rights::admin())?)?;
        let host_address = cluster.host_address(0).to_owned();
        let host = RawClient::connect(&host_address).await?;
        let gateway_address = cluster.address().trim_start_matches("http://").to_owned();
        let processes = Processes {
            gateway: cluster.gateway_pid().context("no gateway")?,
            hosts: (0..cluster.hosts()).filter_map(|host| cluster.host_pid(host)).collect(),
        };
        Ok(Fixture { raw, host, admin, client, key, gateway_address, host_address, processes })
    }

    /// Returns a client whose token is valid and grants `rights`. The client uses the fixture's shared connection to
    /// the gateway.
    pub fn with(&self, participant: &str, rights: Rights) -> Result<RawClient> {
        self.raw.with_token(&self.token(participant, AccessibleRooms::All, rights)?)
    }

    /// Returns an admin client on a separate connection.
    pub async fn apart(&self, participant: &str) -> Result<RawClient> {
        let token = self.token(participant, AccessibleRooms::All, Rights::admin())?;
        RawClient::connect(&self.gateway_address).await?.with_token(&token)
    }

    /// Returns a validly signed token.
    pub fn token(&self, participant: &str, rooms: AccessibleRooms, rights: Rights) -> Result<String> {
        token(&self.key, participant, rooms, rights)
    }

    /// Returns a validly signed token that expired an hour ago.
    pub fn expired_token(&self) -> Result<String> {
        let spec = spec("admin", AccessibleRooms::All, Rights::admin())?;
        let long_ago = Timestamp(now()?.0 - 2 * HOUR.as_millis() as u64);
        Ok(conclave_auth::mint(&self.key, &spec, long_ago))
    }

    /// Returns a token with the cluster's key id, but signed with a different secret.
    pub fn forged_token(&self) -> Result<String> {
        let key = TokenKey { secret: [7; 32].into(), ..self.key.clone() };
        token(&key, "admin", AccessibleRooms::All, Rights::admin())
    }

    /// Returns a token with a key id that the cluster does not know.
    pub fn token_signed_with_unknown_key(&self) -> Result<String> {
        let key = TokenKey { kid: "nobodys".into(), ..self.key.clone() };
        token(&key, "admin", AccessibleRooms::All, Rights::admin())
    }

    /// Returns a token for another project, signed with this project's key.
    pub fn token_of_other_project(&self) -> Result<String> {
        let key = TokenKey { project: "other".parse()?, ..self.key.clone() };
        token(&key, "admin", AccessibleRooms::All, Rights::admin())
    }

    /// Returns a validly signed token in which `claims` override the normal claims.
    pub fn token_with_claims(&self, claims: Value) -> Result<String> {
        let mut all = json!({
            "name": "admin",
            "sub": self.key.project.as_str(),
            "kid": self.key.kid,
            "grants": [{"name": "api", "scope": {"admin": {}}}],
            "version": "1",
            "exp": now()?.0 / 1_000 + HOUR.as_secs(),
        });
        let object = all.as_object_mut().context("an object")?;
        object.extend(claims.as_object().context("claims must be an object")?.clone());
        object.retain(|_, value| !value.is_null());
        let header = Header { kid: Some(self.key.kid.clone()), ..Header::default() };
        Ok(jsonwebtoken::encode(&header, &all, &EncodingKey::from_secret(&self.key.secret)?)?)
    }

    /// Returns the claims of a valid token with an `alg: none` header and no signature.
    pub fn unsigned_token(&self) -> Result<String> {
        let genuine = self.token("admin", AccessibleRooms::All, Rights::admin())?;
        let claims = genuine.split('.').nth(1).context("a token has three parts")?;
        // {"alg":"none","typ":"JWT"}
        Ok(format!("eyJhbGciOiJub25lIiwidHlwIjoiSldUIn0.{claims}."))
    }
}

pub async fn make_room(client: &Client, room: &str) -> Result<()> {
    client.create_room(CreateRoomRequest { name: room.into(), ..Default::default() }).await?;
    Ok(())
}

fn token(key: &TokenKey, participant: &str, rooms: AccessibleRooms, rights: Rights) -> Result<String> {
    Ok(conclave_auth::mint(key, &spec(participant, rooms, rights)?, now()?))
}

fn spec(participant: &str, rooms: AccessibleRooms, rights: Rights) -> Result<NewTokenContents> {
    Ok(NewTokenContents { participant: participant.parse()?, role: Role::User, rooms, rights, lifetime: HOUR })
}

fn now() -> Result<Timestamp> {
    Ok(Timestamp(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis() as u64))
}
