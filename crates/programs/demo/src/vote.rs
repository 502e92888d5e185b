//! A parc room, in which three agents vote on lunch through an action, and views count the votes.

use anyhow::{Context, Result};
use conclave_auth::Role;
use serde_json::{Value, json};

use crate::actor::Actor;
use crate::{Demo, Programs, pause_ms, pick};

pub const ROOM: &str = "lunch-vote";
const DISHES: [&str; 3] = ["ramen", "tacos", "salad"];

pub async fn prepare(demo: &Demo<'_>) -> Result<Programs> {
    let owner = demo.actor(demo.owner, Role::User)?;
    if owner.create("/parc/rooms", json!({"id": ROOM})).await? {
        let action = json!({
            "id": "vote",
            "description": "Votes for today's lunch",
            "params": {"dish": {"type": "string", "enum": DISHES}},
            "writes": [{"scope": "_votes", "key": "by-${self}", "value": "${params.dish}"}],
        });
        invoke(&owner, "_register_action", action).await?;
        for dish in DISHES {
            let expr = format!("size(state._votes.filter(voter, state._votes[voter] == '{dish}'))");
            invoke(&owner, "_register_view", json!({"id": dish, "expr": expr})).await?;
        }
    }
    let mut programs = Programs::new();
    for (index, name) in ["ada", "bela", "chen"].into_iter().enumerate() {
        let joined = owner.post(&format!("/parc/rooms/{ROOM}/agents"), json!({"id": name, "name": name})).await?;
        let token = joined["token"].as_str().context("an agent got no token")?.to_owned();
        let agent = Actor { name: name.to_owned(), token, ..owner.clone() };
        programs.push(agent.repeat(move |agent, turn| vote(agent, turn + index)));
    }
    Ok(programs)
}

async fn vote(agent: Actor, turn: usize) -> Result<()> {
    invoke(&agent, "vote", json!({"dish": pick(&DISHES, turn)})).await?;
    pause_ms(pick(&[17_000, 41_000, 29_000, 53_000], turn)).await;
    Ok(())
}

async fn invoke(actor: &Actor, action: &str, params: Value) -> Result<()> {
    actor.post(&format!("/parc/rooms/{ROOM}/actions/{action}/invoke"), json!({"params": params})).await.map(drop)
}
