//! Adds the existing names to the error that a user gets for a mistyped name of an agent or a meshwork.

use anyhow::{Result, anyhow};
use serde_json::Value;

use super::{elements, projects};
use crate::api::{Api, Refusal};

/// Minimum similarity, from 0 to 1, between an unknown name and an existing name that is suggested instead. clap uses
/// the same value to suggest subcommands.
const MIN_SIMILARITY: f64 = 0.7;
const MAX_LISTED_NAMES: usize = 20;

/// Returns `answer`. If the gateway refused the request because `mesh` or one of `agents` is unknown, adds the names
/// that do exist to the error. A name with `@` stands for a person.
pub(super) async fn explain(answer: Result<Value>, api: &Api, mesh: &str, agents: &[&str]) -> Result<Value> {
    let Err(error) = answer else { return answer };
    let refusal = error.downcast_ref::<Refusal>();
    // The list of meshworks names no people, so only the error's code tells whether a person is unknown.
    let is_member_unknown = refusal.is_some_and(|refusal| refusal.error == "agent_unknown");
    let suspects: Vec<&str> =
        agents.iter().copied().filter(|name| is_member_unknown || !name.starts_with('@')).collect();
    if refusal.is_some_and(|refusal| matches!(refusal.status, 400 | 403 | 404))
        && let Ok(list) = api.get("/meshworks?joined=true").await
        && let Some(hint) = hint(elements(&list["meshworks"]), mesh, &suspects)
    {
        return Err(anyhow!("{error:#}\n{hint}"));
    }
    Err(error)
}

fn hint(meshworks: &[Value], mesh: &str, agents: &[&str]) -> Option<String> {
    let Some(meshwork) = meshworks.iter().find(|meshwork| meshwork["name"] == mesh) else {
        let names: Vec<&str> = meshworks.iter().filter_map(|meshwork| meshwork["name"].as_str()).collect();
        return Some(suggest("meshworks", mesh, &names));
    };
    let names = projects::agent_names(meshwork);
    let unknown = agents.iter().find(|agent| !names.contains(agent))?;
    let Some(person) = unknown.strip_prefix('@') else { return Some(suggest("agents", unknown, &names)) };
    let suggestion = suggest("agents", person, &names);
    Some(format!("{suggestion} Names with @ are people; `{} people {mesh}` lists them.", crate::command()))
}

fn suggest(kind: &str, typed: &str, names: &[&str]) -> String {
    let list = match names.len() {
        0 => return format!("There are no {kind} yet; `{} go AGENT` creates one.", crate::command()),
        1..=MAX_LISTED_NAMES => format!("The {kind} are: {}.", names.join(", ")),
        _ => format!("`{} projects` lists the {kind}.", crate::command()),
    };
    let scored = names.iter().map(|name| (strsim::jaro(typed, name), name));
    match scored.filter(|(score, _)| *score > MIN_SIMILARITY).max_by(|a, b| a.0.total_cmp(&b.0)) {
        Some((_, nearest)) => format!("Did you mean {nearest}? {list}"),
        None => list,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hint_for_an_unknown_name_suggests_the_closest_name_and_lists_all_existing_names() {
        let meshworks = [json!({"name": "shop", "agents": ["backend", "lead"]}), json!({"name": "blog"})];
        let hint = |mesh, agent| hint(&meshworks, mesh, &[agent]);
        assert_eq!(hint("shpo", "lead").unwrap(), "Did you mean shop? The meshworks are: shop, blog.");
        assert_eq!(hint("shop", "bakend").unwrap(), "Did you mean backend? The agents are: backend, lead.");
        assert_eq!(hint("shop", "zzz").unwrap(), "The agents are: backend, lead.");
        assert_eq!(hint("shop", "lead"), None);
        let for_person = hint("shop", "@backend").unwrap();
        assert!(for_person.starts_with("Did you mean backend? The agents are: backend, lead."), "{for_person}");
        assert!(for_person.ends_with("people shop` lists them."), "{for_person}");
    }
}
