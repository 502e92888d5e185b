//! Manages [room grants](crate::room_grants) in the form of release 0.56: as the roles of users in a room's policy.

use futures::FutureExt;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Failure, GET, POST, Request, Result, Route, SECTIONS, rooms};
use crate::aliases::name_of;
use crate::room_grants::{BY_ROOM, Grant};

pub const ROUTES: &[Route] = &[
    (GET, "iam/room/{room}/policy", "room_grants.list", |request| policy(request).boxed()),
    (POST, "iam/room/{room}/policy:grant", "room_grants.create", |request| grant(request).boxed()),
    (POST, "iam/room/{room}/policy:revoke", "room_grants.delete", |request| revoke(request).boxed()),
];

/// Each role includes the later ones.
const ROLES: [&str; 5] = ["admin", "developer", "operator", "viewer", "site_user"];
/// Every grant lists its room for its user, so this role adds nothing.
const LIST: &str = "list";
const PAGE_SIZE: usize = 50;

#[derive(Deserialize)]
struct Change {
    subject: Subject,
    #[serde(default)]
    roles: Vec<String>,
}

#[derive(Deserialize)]
struct Subject {
    r#type: String,
    id: Option<String>,
    email: Option<String>,
}

async fn policy(request: &Request) -> Result<Value> {
    let id = request.parameter("room");
    let resource = json!({"type": "room", "id": id, "name": name_of(&rooms::by_id(request).await?)});
    let size = request.page_size(PAGE_SIZE)? as u32;
    let (page, next) =
        Box::pin(request.records().room.page::<Grant>(&format!("{BY_ROOM}{id}/"), size, request.page_token())).await?;
    let describe = |Grant { user, mut roles, permissions, .. }: Grant| {
        if roles.is_empty() && permissions.get("admin").is_some_and(Value::is_object) {
            roles.push("admin".into());
        }
        json!({"resource": resource, "subject": {"type": "user", "id": user}, "direct_roles": roles})
    };
    let grants: Value = page.into_iter().map(|(_, stored)| describe(stored.value)).collect();
    Ok(
        json!({"resource": resource, "access_grants": grants, "continuation_token": Some(next).filter(|next| !next.is_empty())}),
    )
}

async fn grant(request: &Request) -> Result<Value> {
    let Change { subject, roles } = request.json()?;
    let are_known =
        roles.len() <= ROLES.len() + 1 && roles.iter().all(|role| role == LIST || ROLES.contains(&role.as_str()));
    let strongest = ROLES.into_iter().find(|known| are_known && roles.iter().any(|role| role == known));
    let strongest = strongest.ok_or_else(|| Failure::invalid(format!("roles must be out of {}", ROLES.join(", "))))?;
    let mut grant = Grant::new(&rooms::by_id(request).await?, &subject.user()?, permissions(strongest))?;
    grant.roles = roles;
    grant.write(&request.records()).await?;
    Ok(json!({}))
}

async fn revoke(request: &Request) -> Result<Value> {
    let user = request.json::<Change>()?.subject.user()?;
    let grant = Grant::read(&request.records(), &rooms::by_id(request).await?, &user).await?;
    grant.ok_or_else(|| Failure::not_found("grant for", &user))?.delete(&request.records()).await?;
    Ok(json!({}))
}

fn permissions(role: &str) -> Map<String, Value> {
    let withheld: &[&str] = match role {
        "admin" => &[],
        "developer" => &["admin"],
        "operator" => &["admin", "llm", "tunnels"],
        "viewer" => {
            let messaging = json!({"send": false, "broadcast": false});
            return Map::from_iter([
                ("livekit".into(), json!({})),
                ("services".into(), json!({})),
                ("messaging".into(), messaging),
            ]);
        }
        _ => return Map::new(),
    };
    SECTIONS
        .split(' ')
        .filter(|section| !withheld.contains(section))
        .map(|section| (section.into(), json!({})))
        .collect()
}

impl Subject {
    fn user(self) -> Result<String> {
        let user = self.id.filter(|id| !id.is_empty()).or(self.email).filter(|_| self.r#type == "user");
        user.ok_or_else(|| {
            Failure::invalid("subject must be a user with an id or an email: only users get room grants")
        })
    }
}
