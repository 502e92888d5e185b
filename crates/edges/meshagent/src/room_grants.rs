//! A *room grant* gives a person permissions in one life of a room. The person is the participant name that one of the
//! project's identity providers vouches for. A token that comes from a grant ends when the grant changes.

use conclave_auth::tether::{TETHER_CLAIM, Tether};
use conclave_client::ClientError;
use conclave_edge::jobs::{AGENT_EVENT, Event, Job};
use conclave_edge::{Caller, Transaction, revision_of, to_json};
use conclave_proto::v1::{CredentialKind, Room};
use conclave_types::ParticipantName;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tonic::Status;
use uuid::Uuid;

use crate::aliases::{Directory, admit_to_existing, id_of, name_of, split_id};
use crate::login::uuid_of;
use crate::records::Records;

pub const BY_ROOM: &str = "grants/";
pub const BY_USER: &str = "user-grants/";
const MAX_PERMISSIONS_BYTES: usize = 4 << 10;
const TOKEN_SECONDS: u64 = 86_400;

#[derive(Clone, Serialize, Deserialize)]
pub struct Grant {
    id: String,
    pub room_id: String,
    pub user: String,
    /// The `api` grant of the person's tokens.
    pub permissions: Map<String, Value>,
    /// The roles from which the permissions follow, if any.
    pub roles: Vec<String>,
}

/// Returns a person with the permissions of their grant for a room, if they have one.
pub fn admit_by_grant<'a>(
    person: &'a Caller,
    room: &'a str,
    uid: &'a str,
) -> BoxFuture<'a, Result<Option<Caller>, ClientError>> {
    Box::pin(async move {
        if person.kind != CredentialKind::ProviderToken {
            return Ok(None);
        }
        let edge = person.actor().edge;
        let Some(room) = Directory(edge.own_actor(&person.project)).find_by_id(&id_of(room, uid)).await? else {
            return Ok(None);
        };
        let Some(token) = token_for(person, &room).await? else { return Ok(None) };
        let admitted = admit_to_existing(edge.authenticate(&token).await?, &name_of(&room)).await?;
        Ok(Some(admitted.caller))
    })
}

/// Signs a token with the permissions of a person's grant. It expires no later than the person's own.
pub async fn token_for(person: &Caller, room: &Room) -> Result<Option<String>, ClientError> {
    let edge = person.actor().edge;
    let Some(grant) = Grant::read(&Records::of(&edge, &person.project), room, &person.name).await? else {
        return Ok(None);
    };
    // Members can write the annotation with the room's name, so it must lead back to this room.
    let name = name_of(room);
    if Directory(edge.own_actor(&person.project)).find(&name).await?.is_none_or(|found| found.name != room.name) {
        return Ok(None);
    }
    let latest = (edge.now_seconds() + TOKEN_SECONDS) as i64;
    let grants = [("room", json!(name)), ("role", json!("user")), ("api", json!(grant.permissions))];
    let claims = json!({
        "name": person.name,
        "grants": grants.map(|(name, scope)| json!({"name": name, "scope": scope})),
        "sub": uuid_of(&person.project),
        "version": crate::rest::TOKEN_VERSION,
        "jti": Uuid::new_v4().to_string(),
        "exp": person.expires.map_or(latest, |time| time.seconds.min(latest)),
        TETHER_CLAIM: grant.tether(),
    });
    Box::pin(edge.sign_token(&person.project, "operator", &claims)).await.map(Some)
}

impl Grant {
    pub fn new(room: &Room, user: &str, permissions: Map<String, Value>) -> Result<Grant, ClientError> {
        let invalid = |text: String| Err(Status::invalid_argument(text).into());
        if let Err(error) = user.parse::<ParticipantName>() {
            return invalid(format!("user_id {}", error.rule));
        }
        let is_section = |(name, fields): (&String, &Value)| {
            fields.is_null() || (fields.is_object() && crate::rest::SECTIONS.split(' ').any(|known| known == name))
        };
        if !permissions.iter().all(is_section) || to_json(&permissions).len() > MAX_PERMISSIONS_BYTES {
            return invalid(format!(
                "permissions must have at most {MAX_PERMISSIONS_BYTES} bytes, in the sections {}",
                crate::rest::SECTIONS
            ));
        }
        Ok(Grant {
            id: Uuid::new_v4().to_string(),
            room_id: id_of(&room.name, &room.uid),
            user: user.into(),
            permissions,
            roles: Vec::new(),
        })
    }

    pub async fn read(records: &Records, room: &Room, user: &str) -> Result<Option<Grant>, ClientError> {
        let key = format!("{BY_ROOM}{}/{user}", id_of(&room.name, &room.uid));
        Ok(records.get(&key).await?.map(|stored| stored.value))
    }

    /// Creates or replaces the grant. One that changes nothing keeps its tokens.
    pub async fn write(&self, records: &Records) -> Result<(), ClientError> {
        let keys = self.keys();
        let old = records.get::<Grant>(&keys[0]).await?;
        if old
            .as_ref()
            .is_some_and(|old| (&old.value.permissions, &old.value.roles) == (&self.permissions, &self.roles))
        {
            return Ok(());
        }
        let mut transaction = self.announce(records, if old.is_some() { "update" } else { "create" });
        transaction.require(&keys[0], revision_of(old.as_ref()));
        keys.iter().for_each(|key| transaction.put(key, self));
        records
            .commit(transaction)
            .await?
            .map(drop)
            .ok_or_else(|| Status::aborted("the grant has just changed: try again").into())
    }

    pub async fn delete(&self, records: &Records) -> Result<(), ClientError> {
        let mut transaction = self.announce(records, "delete");
        self.keys().iter().for_each(|key| transaction.delete(key));
        records.commit(transaction).await.map(drop)
    }

    pub fn tether(&self) -> Tether {
        let (room, uid) = split_id(&self.room_id).unwrap_or_default();
        Tether::Grant { room: room.into(), uid: uid.into(), user: self.user.clone(), id: self.id.clone() }
    }

    fn keys(&self) -> [String; 2] {
        [format!("{BY_ROOM}{}/{}", self.room_id, self.user), format!("{BY_USER}{}/{}", self.user, self.room_id)]
    }

    fn announce(&self, records: &Records, verb: &str) -> Transaction {
        let (room, uid) = split_id(&self.room_id).unwrap_or_default();
        let data = [("user_id".into(), self.user.clone()), ("room_id".into(), self.room_id.clone())].into();
        let event = Event {
            id: format!("{}-{verb}", self.id),
            kind: format!("room.user.grant.{verb}"),
            room_uid: uid.into(),
            data,
            ..Event::default()
        };
        let mut transaction = Transaction::default();
        transaction.send_job(Job::new(AGENT_EVENT, &records.room.actor.project, room, &event));
        transaction
    }
}
