//! Implements the MCP tools with which an account holder creates and changes meshworks, their agents, and the links
//! between meshworks.

use conclave_proto::v1::{CreateRoomRequest, ErrorReason, GetRoomRequest};
use serde_json::json;

use super::{Answer, Arguments, fields, remove, status};
use crate::actor::Actor;
use crate::board::Board;
use crate::caller::Caller;
use crate::error::{Code, Error, Result, check_below_limit};
use crate::etags;
use crate::limits::{MAX_AGENTS, MAX_LINKS, MAX_PROMPT_BYTES, MAX_ROLE_BYTES};
use crate::meshwork::Meshwork;
use crate::names::random_id;
use crate::records::{ANNOTATION, Agent, IDENTITY, Identity, Message, MessageKind, OWNER, key};
use crate::transaction::Transaction;

pub(crate) async fn call(caller: &Caller, actor: Option<&Actor>, tool: &str, arguments: &Arguments) -> Result<Answer> {
    caller.require_account()?;
    if tool == "create_meshwork" {
        return create_meshwork(caller, arguments.required("name")?).await;
    }
    let meshwork = match (arguments.text("meshwork"), actor) {
        (Some(name), _) => caller.open(name).await?,
        (None, Some(actor)) => actor.meshwork.clone(),
        (None, None) => return Err(Error::invalid("meshwork", "is needed, because you are not an agent of one")),
    };
    match tool {
        "add_agent" => add_agent(&meshwork, arguments).await,
        "edit_agent" => edit_agent(&meshwork, arguments).await,
        "remove_agent" => Box::pin(remove::agent(&meshwork, arguments.required("name")?, arguments.if_etag())).await,
        "link" if arguments.is_argument_true("remove") => {
            remove::link(&meshwork, arguments.required("target_meshwork")?).await
        }
        "link" => link(caller, &meshwork, arguments.required("target_meshwork")?).await,
        _ => Err(Error::new(Code::NotFound, format!("there is no tool {tool}"))),
    }
}

/// Creates a meshwork: first its room, then the `Identity` record in that room. If the gateway dies between the two
/// steps, a repeated call completes the work.
async fn create_meshwork(caller: &Caller, name: &str) -> Result<Answer> {
    if !caller.covers(name) {
        return Err(Error::new(Code::Forbidden, "this key is limited to another room"));
    }
    let room = caller.room(name);
    let annotations = [(ANNOTATION.to_owned(), caller.name.clone())].into();
    match room.call(CreateRoomRequest { name: room.path(), annotations, ..Default::default() }).await {
        Ok(_) => {}
        Err(error) if error.reason == Some(ErrorReason::RoomExists) => {
            let existing = room.call(GetRoomRequest { name: room.path(), ..Default::default() }).await?.room;
            if !existing.unwrap_or_default().annotations.get(ANNOTATION).is_some_and(|owner| caller.is_account(owner)) {
                return Err(Error::new(Code::NameTaken, format!("the name {name} is in use; choose another")));
            }
        }
        Err(error) => return Err(error.into()),
    }
    let mut transaction = Transaction::default();
    transaction.require(IDENTITY, 0);
    transaction.put(IDENTITY, &Identity { owner: caller.name.clone(), id: random_id() });
    let created = transaction.commit(&room).await?.is_some();
    Ok(fields(json!({"meshwork": name, "created": created, "next": format!("conclave mesh go AGENT --mesh {name}")})))
}

/// Adds the creation of an agent to `transaction`, unless the agent exists. Returns true if the agent is new.
pub(crate) fn add_agent_if_missing(
    board: &Board,
    name: &str,
    role: &str,
    transaction: &mut Transaction,
) -> Result<bool> {
    if board.agents.contains_key(name) {
        return Ok(false);
    }
    check_below_limit("agents", board.agents.len(), MAX_AGENTS, "remove one, or link another meshwork")?;
    // `set_counter` makes the commit fail if the counter has changed since it was read, so only one of two concurrent
    // additions commits. Otherwise both could pass the check above and together exceed the limit.
    board.set_counter("agents", board.agents.len() as u64 + 1, transaction);
    transaction.put(&key::agent(name), &Agent { role: role.to_owned() });
    Ok(true)
}

async fn add_agent(meshwork: &Meshwork, arguments: &Arguments) -> Result<Answer> {
    let (name, role) = (arguments.required("name")?, arguments.bounded("role", MAX_ROLE_BYTES)?.unwrap_or_default());
    let _turn = meshwork.mirror.turn().await?;
    let created =
        meshwork.change_board(|board, transaction| add_agent_if_missing(board, name, role, transaction)).await?;
    let next = format!("conclave mesh go {name} --mesh {}", meshwork.name());
    Ok(fields(json!({"meshwork": meshwork.name(), "agent": name, "created": created, "next": next})))
}

async fn edit_agent(meshwork: &Meshwork, arguments: &Arguments) -> Result<Answer> {
    let name = arguments.required("name")?;
    let new_role = arguments.bounded("role", MAX_ROLE_BYTES)?;
    let new_prompt = arguments.bounded("launch_prompt", MAX_PROMPT_BYTES)?;
    let attempt = || async {
        let agent = meshwork.read(|board| board.agent(name).cloned())?;
        let old_prompt = meshwork.room.get::<String>(&key::prompt(name)).await?.map(|prompt| prompt.value);
        let (role, prompt) = (new_role.unwrap_or(&agent.value.role), new_prompt.or(old_prompt.as_deref()));
        let mut transaction = Transaction::default();
        if role != agent.value.role || prompt != old_prompt.as_deref() {
            // A retry changes nothing, and so does not get here.
            etags::check(arguments.if_etag(), || Some(etags::of_agent(&agent.value.role, old_prompt.as_deref())))?;
            if meshwork.room.get::<bool>(&key::removal(name)).await?.is_some() {
                return Err(Error::new(Code::AgentUnknown, "the agent is being removed; add it again afterwards"));
            }
            transaction.require(&key::removal(name), 0);
            transaction.require(&key::agent(name), agent.revision);
            transaction.put(&key::agent(name), &Agent { role: role.to_owned() });
            if let Some(prompt) = prompt {
                transaction.put(&key::prompt(name), &prompt);
            }
            meshwork.read(|board| notify_agent_it_was_edited(board, name, &mut transaction));
        }
        Ok((transaction, fields(json!({"agent": name, "role": role, "launch_prompt": prompt}))))
    };
    Ok(meshwork.change(attempt).await?.0)
}

/// Adds a message to `transaction` that tells the agent that its role or launch prompt has changed. Does nothing if the
/// agent's inbox is full.
fn notify_agent_it_was_edited(board: &Board, agent: &str, transaction: &mut Transaction) {
    if board.check_inbox_has_space(agent).is_ok() {
        let text = "Your role or launch prompt has changed. Read them with meshcode_whoami.".to_owned();
        let (from, to) = (OWNER.to_owned(), [agent.to_owned()]);
        board.store(
            &Message { kind: MessageKind::Notice, from, to, text, reply_to: None, task: None },
            None,
            transaction,
        );
    }
}

async fn link(caller: &Caller, own: &Meshwork, name: &str) -> Result<Answer> {
    if name == own.name() {
        return Err(Error::invalid("target_meshwork", "is your own meshwork; name another one"));
    }
    let (target, identity) = Meshwork::open(own.room.sibling(name)).await?;
    store_outgoing_link(own, &target).await?;
    if caller.is_account(&identity.owner) && caller.covers(name) {
        store_outgoing_link(&target, own).await?;
    }
    let state = status::link_state(own, name).await?;
    let next = format!("ask the owner of {name} to call meshcode_link with {}", own.name());
    Ok(fields(json!({"target": name, "state": state, "next": (state != "linked").then_some(next)})))
}

async fn store_outgoing_link(from: &Meshwork, to: &Meshwork) -> Result<()> {
    let id = to.identity()?.id;
    let wanted = from.change_board(|board, transaction| {
        match board.links.get(to.name()) {
            Some(link) if link.value == id => return Ok(()),
            Some(_) => {}
            None => check_below_limit("links", board.links.len(), MAX_LINKS, "remove one")?,
        }
        transaction.put(&key::link(to.name()), &id);
        Ok(())
    });
    wanted.await
}
