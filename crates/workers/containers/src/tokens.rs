//! Signs the tokens of services, and those with which files move between a room and the engine.

use conclave_auth::Claims;
use conclave_auth::api_key::project_uuid;
use conclave_auth::free_names::label_of;
use conclave_auth::tether::{SERVICE_TOKEN_SECONDS, TETHER_CLAIM, Tether};
use conclave_client::Client;
use conclave_edge::{Edge, refusal};
use conclave_records::rooms;
use conclave_types::ProjectId;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::Result;
use crate::folders::PlannedFolder;

/// The release of MeshAgent whose rules the tokens follow.
const VERSION: &str = "0.56.0";
/// The sections of the `api` grant that an agent has by default: MeshAgent's, and then Conclave's own.
const AGENT_SECTIONS: &str = "agents containers database dataset developer livekit llm memory messaging queues \
                              secrets services sqlite storage sync memories sql state tables";

/// Signs a token in MeshAgent's form. Without `api`, it has an agent's grants. The caller checks all permissions.
pub async fn sign_token(
    edge: &Edge,
    project: &str,
    room: &str,
    (identity, role): (&str, &str),
    api: Option<&Value>,
    tether: Tether,
) -> Result<String> {
    let api = api.cloned().unwrap_or_else(|| AGENT_SECTIONS.split(' ').map(|section| (section, json!({}))).collect());
    let room = if api["rooms"].is_null() { meshagent_room_name(edge, project, room).await? } else { room.to_owned() };
    let claims = json!({
        "name": identity,
        "grants": [{"name": "room", "scope": room}, {"name": "role", "scope": role}, {"name": "api", "scope": api}],
        "sub": project_uuid(&project.parse::<ProjectId>().map_err(refusal)?).to_string(),
        "version": VERSION,
        "jti": Uuid::new_v4().to_string(),
        "exp": edge.now_seconds() + SERVICE_TOKEN_SECONDS,
        TETHER_CLAIM: tether,
    });
    Box::pin(edge.sign_token(project, "operator", &claims)).await
}

/// Returns the name by which MeshAgent's programs join a room.
///
/// Users can write the annotation, so it counts only if the name leads back to this room.
pub async fn meshagent_room_name(edge: &Edge, project: &str, room: &str) -> Result<String> {
    let actor = edge.own_actor(project);
    let mut found = rooms::get(&actor, room).await?;
    let name = found.annotations.remove("meshagent.name").unwrap_or_default();
    let leads_back = match label_of(&name) {
        Ok(home) if home != room && !name.is_empty() => {
            let alias =
                Box::pin(edge.project_room(project, "meshagent").get::<Value>(&format!("aliases/{home}"))).await?;
            alias.is_some_and(|alias| alias.value["uid"] == found.uid) && rooms::get(&actor, &home).await.is_err()
        }
        home => home.is_ok_and(|home| home == room),
    };
    Ok(if leads_back { name } else { room.to_owned() })
}

/// A participant's permissions for the files of one room.
#[derive(Clone, Serialize, Deserialize)]
pub struct FileAccess {
    pub project: String,
    pub room: String,
    participant: String,
    /// The field `paths` of a token's section `files`.
    pub paths: Option<Vec<Value>>,
    /// The room with which the project's storage must stay shared, and whether reading is enough.
    pub guest: Option<(String, bool)>,
}

impl FileAccess {
    pub fn of(claims: &Claims, room: &str) -> FileAccess {
        let scopes = claims.rights.to_scopes();
        let is_limited = !scopes.iter().any(|scope| scope == "admin" || scope == "files");
        let patterns = scopes.iter().filter_map(|scope| scope.strip_prefix("files")?.split_once('='));
        let paths = patterns.map(|(suffix, path)| json!({"path": path, "read_only": !suffix.is_empty()}));
        FileAccess {
            project: claims.project.to_string(),
            room: room.into(),
            participant: claims.participant.to_string(),
            paths: is_limited.then(|| paths.collect()),
            guest: None,
        }
    }

    /// Replaces the participant's own permissions with those for one folder.
    pub fn for_guest(self, room: &str, PlannedFolder { prefix, read_only, .. }: &PlannedFolder) -> FileAccess {
        FileAccess {
            paths: Some(vec![json!({"path": format!("{prefix}*"), "read_only": read_only})]),
            guest: Some((room.into(), *read_only)),
            ..self
        }
    }

    /// Returns a token that the tenant must not see, because it outlives the participant's own.
    pub async fn token(&self, edge: &Edge) -> Result<String> {
        let api = json!({"rooms": {"read": true, "write": false, "list": false}, "files": {"paths": self.paths}});
        let uid = rooms::get(&edge.own_actor(&self.project), &self.room).await?.uid;
        let tether = match self.guest.clone() {
            Some((guest, read_only)) => Tether::Share { uid, guest, read_only },
            None => Tether::Mount { room: self.room.clone(), uid },
        };
        Box::pin(sign_token(edge, &self.project, &self.room, (&self.participant, "tool"), Some(&api), tether)).await
    }

    pub async fn client(&self, edge: &Edge) -> Result<Client> {
        edge.client(&self.token(edge).await?)
    }
}
