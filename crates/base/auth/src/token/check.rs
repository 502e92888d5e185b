//! Checks the claims of a token whose signature is valid. Each error names its claim.

use conclave_types::{NameError, ProjectId, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Grant, KeyKind, NumericDate, TokenClaims, TokenError, shortened};
use crate::api_key::project_uuid;
use crate::claims::{AccessibleRooms, Claims, NEVER, Rights, Role};
use crate::free_names::label_of;
use crate::scope::{ApiGrantJson, check_fields, with_denials};

/// Leeway for the `nbf` (not before) claim, because the issuer's clock may be ahead.
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;
const MAX_RULE_CHARACTERS: usize = 1_000;
const ROOM_RULE: &str =
    "must be 1 to 63 lower-case letters, digits and inner hyphens; the libraries derive such a name from any id";

/// Replaces a `scopes` grant with the `api` grant that it stands for. Beside an `api` grant, it is an unknown grant.
pub fn expand_scopes(claims: &mut Value) -> Result<(), TokenError> {
    let grants = claims.get_mut("grants").and_then(Value::as_array_mut);
    let grants = grants.filter(|grants| grants.iter().all(|grant| grant["name"] != "api"));
    for grant in grants.into_iter().flatten().filter(|grant| grant["name"] == "scopes") {
        let names =
            Vec::<String>::deserialize(&grant["scope"]).map_err(|_| bad("scopes", "must be a list of texts"))?;
        let rights = Rights::from_scopes(&names).map_err(|error| bad("scopes", &format!("is invalid: {error}")))?;
        *grant = json!({"name": "api", "scope": ApiGrantJson::of(&rights)});
    }
    Ok(())
}

fn bad(claim: &str, rule: &str) -> TokenError {
    TokenError::BadClaim { claim: claim.into(), rule: rule.chars().take(MAX_RULE_CHARACTERS).collect() }
}

impl TokenClaims {
    pub(super) fn parse(mut json: Value) -> Result<TokenClaims, TokenError> {
        if let Some(claim) = ["name", "sub"].into_iter().find(|claim| !json[claim].is_string()) {
            return Err(bad(claim, "must be a text, also for a numeric id"));
        }
        if let Some(claim) = ["exp", "nbf"].into_iter().find(|claim| !json[claim].is_null() && !json[claim].is_number())
        {
            return Err(bad(claim, "must be a number of seconds since 1970"));
        }
        expand_scopes(&mut json)?;
        let claims = TokenClaims::deserialize(&json)
            .map_err(|_| bad("grants", "must be a list of objects with a name and a scope"))?;
        Ok(TokenClaims { version: json["version"].as_str().unwrap_or_default().into(), ..claims })
    }

    fn check_suits_key(&self, kind: KeyKind, project: &ProjectId) -> Result<(), TokenError> {
        if self.sub != project.as_str() && (kind == KeyKind::BuiltIn || self.sub != project_uuid(project).to_string()) {
            return Err(bad("sub", &format!("must be the project of the key, {project}")));
        }
        if self.exp.is_none() && !kind.signs_for_meshagent() {
            return Err(bad("exp", "is required"));
        }
        let mut sections = self.only("api")?.and_then(|api| api.scope.as_object()).into_iter().flatten();
        match sections.find(|(_, section)| section.is_array()) {
            Some((name, _)) => Err(bad(&format!("api.{}", shortened(name)), "must be an object, and not a list")),
            None => Ok(()),
        }
    }

    pub(super) fn checked(self, kind: KeyKind, project: ProjectId, now: Timestamp) -> Result<Claims, TokenError> {
        self.check_suits_key(kind, &project)?;
        let expires = self.exp.map_or(NEVER, |NumericDate(expires)| expires);
        if now >= expires {
            return Err(TokenError::Expired);
        }
        if self.nbf.is_some_and(|NumericDate(from)| now.plus_ms(NOT_BEFORE_LEEWAY_MS) < from) {
            return Err(bad("nbf", "is in the future: check the clock of the signer"));
        }
        let unknown =
            self.grants.iter().find(|grant| !matches!(grant.name.as_str(), "room" | "room_prefix" | "role" | "api"));
        if let (Some(grant), None) = (unknown, self.only("room")?) {
            return Err(TokenError::UnknownGrant(shortened(&grant.name)));
        }
        Ok(Claims {
            project,
            participant: self.name.parse().map_err(|error: NameError| bad("name", error.rule))?,
            role: role(self.only("role")?)?,
            rooms: self.rooms(kind)?,
            rights: self.rights(kind)?,
            expires,
            makers: Vec::new(),
            issued_for: None,
        })
    }

    /// Reads the `room` grant. In a token of MeshAgent's form, it holds a [free name](crate::free_names).
    fn rooms(&self, kind: KeyKind) -> Result<AccessibleRooms, TokenError> {
        match self.only("room")? {
            Some(grant) if self.has_meshagent_form(kind)? => {
                let room = grant.scope.as_str().and_then(|name| label_of(name).ok()?.parse().ok());
                room.map(AccessibleRooms::One)
                    .ok_or_else(|| bad("room", "must be a text of 1 to 128 bytes without '/'"))
            }
            Some(grant) => single_room(grant),
            None => self.only("room_prefix")?.map_or(Ok(AccessibleRooms::All), rooms_with_prefix),
        }
    }

    fn rights(&self, kind: KeyKind) -> Result<Rights, TokenError> {
        let Some(Grant { scope: api, .. }) = self.only("api")? else { return Ok(Rights::default()) };
        check_fields(api)?;
        let implied = rights(api, kind)?;
        if kind == KeyKind::MeshAgent {
            return Ok(implied);
        }
        let named = rights(&with_denials(api), kind)?;
        // MeshAgent's edge reads the sections of such a token itself, with MeshAgent's meaning. Its signers write a version.
        match self.has_meshagent_form(kind)? {
            true if !self.version.is_empty() => Ok(implied),
            true if named != implied => {
                Err(bad("api", "would grant more than it names: use the grant `scopes` instead"))
            }
            _ => Ok(named),
        }
    }

    pub(super) fn is_of_meshagent(&self, kind: KeyKind) -> bool {
        kind == KeyKind::MeshAgent || (!self.version.is_empty() && self.has_meshagent_form(kind) == Ok(true))
    }

    fn has_meshagent_form(&self, kind: KeyKind) -> Result<bool, TokenError> {
        Ok(kind != KeyKind::BuiltIn
            && uuid::Uuid::try_parse(&self.sub).is_ok()
            && self.only("api")?.is_none_or(|api| api.scope["rooms"].is_null()))
    }

    /// Returns the token's grant (an entry of its claim `grants`) that has this name, if any. A token with two grants
    /// of the same name is invalid.
    fn only(&self, name: &str) -> Result<Option<&Grant>, TokenError> {
        let mut named = self.grants.iter().filter(|grant| grant.name == name);
        match (named.next(), named.next()) {
            (_, Some(_)) => Err(bad(name, "must occur only once among the grants")),
            (grant, None) => Ok(grant),
        }
    }
}

fn single_room(grant: &Grant) -> Result<AccessibleRooms, TokenError> {
    let room = grant.scope.as_str().and_then(|room| room.parse().ok());
    room.map(AccessibleRooms::One).ok_or_else(|| bad("room", ROOM_RULE))
}

fn rooms_with_prefix(grant: &Grant) -> Result<AccessibleRooms, TokenError> {
    let prefix = grant.scope.as_str().filter(|prefix| !prefix.is_empty());
    prefix
        .and_then(|prefix| format!("{prefix}*").parse().ok())
        .ok_or_else(|| bad("room_prefix", "must be the start of a room's name"))
}

fn role(grant: Option<&Grant>) -> Result<Role, TokenError> {
    let Some(grant) = grant else { return Ok(Role::default()) };
    let role = grant.scope.as_str().and_then(|role| role.parse().ok());
    role.ok_or_else(|| bad("role", "must be user, agent or tool"))
}

fn rights(api: &Value, kind: KeyKind) -> Result<Rights, TokenError> {
    let scope = ApiGrantJson::deserialize(api)
        .map_err(|error| bad(&location_of_misfit(api), &format!("has a wrong value: {error}")))?;
    let mut rights =
        scope.rights().ok_or_else(|| bad("api.queues", "must list names of 1 to 128 bytes without '/'"))?;
    // In MeshAgent, `admin` is one section beside the others, and does not include them.
    rights.admin &= !kind.signs_for_meshagent() || is_in_conclave_format(api);
    Ok(rights)
}

/// Returns the first section or field that cannot be parsed by itself.
fn location_of_misfit(api: &Value) -> String {
    let fits = |part: Value| ApiGrantJson::deserialize(part).is_ok();
    let mut sections = api.as_object().into_iter().flatten();
    let Some((name, section)) = sections.find(|&(name, section)| !fits(json!({name: section}))) else {
        return "api".into();
    };
    let field = section.as_object().into_iter().flatten().find(|&(field, value)| !fits(json!({name: {field: value}})));
    field.map_or_else(|| format!("api.{name}"), |(field, _)| format!("api.{name}.{field}"))
}

/// True if an `api` grant has the complete `rooms` section that [`mint`](super::mint) writes in every version. MeshAgent has no such
/// section.
fn is_in_conclave_format(api: &Value) -> bool {
    ["read", "write", "list"].into_iter().all(|field| api["rooms"][field].is_boolean())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scopes(kind: KeyKind, grant: &str, scope: Value, more: Value) -> Result<String, TokenError> {
        let mut claims = json!({"sub": "acme", "name": "ada", "exp": 9, "grants": [{"name": grant, "scope": scope}]});
        claims.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
        Ok(TokenClaims::parse(claims)?
            .checked(kind, "acme".parse().unwrap(), Timestamp(0))?
            .rights
            .to_scopes()
            .join(" "))
    }

    const NATIVE_KINDS: [KeyKind; 3] = [KeyKind::BuiltIn, KeyKind::ApiKey, KeyKind::Operator];

    fn granted(kind: KeyKind, api: &Value) -> String {
        scopes(kind, "api", api.clone(), Value::Null).unwrap()
    }

    #[test]
    fn under_a_native_key_a_section_grants_only_what_it_names() {
        for (api, named) in [
            (json!({"queues": {"send": ["prompts"]}}), "queues.send=prompts"),
            (json!({"queues": {"receive": null}}), "queues.receive"),
            (json!({"queues": {"read": ["a"], "list": false}}), "queues.read=a"),
            (json!({"messaging": {"read": true}}), "messaging.read"),
            (json!({"rooms": {"read": true}}), "rooms.read"),
            (json!({"calls": {"call": ["a"]}}), "calls.call=a"),
            (json!({"agents": {"allowed_toolkits": ["a"]}}), "calls.call=a"),
            (json!({"queues": {"send": []}}), ""),
            (json!({"queues": {"receive": [], "list": false}}), ""),
            (json!({"queues": {"read": [], "patterns": true}}), ""),
            (json!({"calls": {"call": []}}), ""),
            (json!({"agents": {"allowed_toolkits": []}}), ""),
        ] {
            assert_eq!(NATIVE_KINDS.map(|kind| granted(kind, &api)), [named; 3], "{api}");
            assert!(granted(KeyKind::MeshAgent, &api).len() > named.len(), "{api}");
        }
    }

    #[test]
    fn section_that_is_empty_or_has_only_false_grants_the_rest() {
        let api = json!({"rooms": {}, "queues": {"list": false}, "calls": {"serve": false}});
        let rest = "rooms.read rooms.list queues.send queues.receive calls.call";
        assert_eq!(NATIVE_KINDS.map(|kind| granted(kind, &api)), [rest; 3]);
    }

    #[test]
    fn empty_list_in_place_of_a_section_is_refused() {
        for kind in NATIVE_KINDS {
            let error = scopes(kind, "api", json!({"queues": []}), Value::Null).unwrap_err();
            assert_eq!(error, bad("api.queues", "must be an object, and not a list"));
        }
    }

    #[test]
    fn token_in_meshagents_form_keeps_its_meaning_only_with_a_version() {
        let sub = project_uuid(&"acme".parse().unwrap()).to_string();
        let with = |more| scopes(KeyKind::ApiKey, "api", json!({"queues": {"list": true}}), more);
        assert_eq!(with(json!({"sub": sub, "version": "0.56.0"})).unwrap(), "queues.list queues.send queues.receive");
        assert!(with(json!({"sub": sub})).is_err());
    }

    #[test]
    fn each_scope_can_be_granted_by_its_name() {
        for scope in crate::scope_names::SCOPES.split(", ").filter(|scope| *scope != "read") {
            assert_eq!(scopes(KeyKind::ApiKey, "scopes", json!([scope]), Value::Null).unwrap(), scope);
        }
    }

    #[test]
    fn error_names_the_claim() {
        for (grant, scope, more, named) in [
            ("room", json!("lab"), json!({"name": 42}), "`name`"),
            ("room", json!("lab"), json!({"sub": "ada"}), "`sub`"),
            ("room", json!("Chat_1"), Value::Null, "`room`"),
            ("api", json!({"queues": {"list": true, "send": true}}), Value::Null, "`api.queues.send`"),
            ("scopes", json!(["queue.send"]), Value::Null, "\"queue.send\""),
        ] {
            let error = scopes(KeyKind::ApiKey, grant, scope, more).unwrap_err().to_string();
            assert!(error.contains(named), "{error}");
        }
    }
}
