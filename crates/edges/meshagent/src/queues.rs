//! The toolkit `queues`. Its queues are the room's own, and the hosts check the token's grants.

mod large;
mod receive;

use conclave_proto::v1::queue_settings::State as QueueState;
use conclave_proto::v1::{
    CreateQueueRequest, ErrorReason, ListQueuesRequest, NewItem, PurgeItemsRequest, QueueSettings, SendItemsRequest,
    UpdateQueueRequest,
};
use conclave_types::QueueName;
use conclave_types::limits::{MAX_ITEM_BYTES, MAX_PAGE_SIZE};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::messaging::envelope::JSON;
pub use receive::State;

/// The input of all tools but `list`.
#[derive(Deserialize)]
struct Arguments {
    name: String,
    create: Option<bool>,
    wait: Option<bool>,
    message: Option<Value>,
}

impl Arguments {
    /// Returns the queue's resource name.
    fn queue(&self, connection: &Connection) -> Result<String> {
        let name = self.name.parse::<QueueName>().map_err(|error| Error::invalid(format!("name {}", error.rule)))?;
        Ok(format!("{}/queues/{name}", connection.room))
    }
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    let connection = &call.connection.clone();
    connection.grants.section("queues")?;
    match call.tool.as_str() {
        "list" => return list(connection).await,
        "receive" => return receive::receive(call).await,
        "send" => send(connection, call.parse()?).await?,
        "open" => open(connection, call.parse()?).await?,
        "close" => set_state(connection, call.parse()?, QueueState::Closed).await?,
        "drain" => drain(connection, call.parse()?).await?,
        _ => return Err(call.unknown_tool()),
    }
    Ok(Content::empty())
}

async fn list(connection: &Connection) -> Result<Content> {
    let mut queues = Vec::new();
    let mut request =
        ListQueuesRequest { parent: connection.room.clone(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    loop {
        let page = connection.submit(request.clone()).await.await?;
        for queue in page.queues {
            // For MeshAgent, a received item has left the queue.
            let size = queue.size.saturating_sub(queue.leased_count);
            queues.push(json!({"name": conclave_edge::last_path_segment(&queue.name), "size": size}));
        }
        if page.next_page_token.is_empty() {
            return Ok(Content::json(json!({"queues": queues})));
        }
        request.page_token = page.next_page_token;
    }
}

async fn send(connection: &Connection, arguments: Arguments) -> Result<()> {
    let parent = arguments.queue(connection)?;
    let (body, content_type) = match arguments.message.ok_or_else(|| Error::invalid("message is missing"))? {
        Value::String(text) => (text, receive::TEXT),
        json => (json.to_string(), JSON),
    };
    let item = NewItem { body: body.into(), content_type: content_type.into(), ..Default::default() };
    let request = SendItemsRequest { parent, create: arguments.create, ..Default::default() };
    // Later items wait for the upload of a large one.
    let turn = connection.queues.send_turn.lock().await;
    if item.body.len() > MAX_ITEM_BYTES {
        return Box::pin(large::send(connection, request, item)).await;
    }
    let reply = connection.submit(SendItemsRequest { items: vec![item], ..request }).await;
    drop(turn);
    reply.await?;
    Ok(())
}

async fn open(connection: &Connection, arguments: Arguments) -> Result<()> {
    let request = CreateQueueRequest { name: arguments.queue(connection)?, ..Default::default() };
    let rights = connection.caller.rights();
    // A worker opens its queue too. It may create the queue, as a receive would, but may not reopen it.
    let only_receives = arguments
        .name
        .parse()
        .is_ok_and(|queue| rights.may_receive_from_queue(&queue) && !rights.may_send_to_queue(&queue));
    let created = if only_receives {
        Box::pin(connection.caller.actor_with_scopes(&["queues.send"]).call(request)).await
    } else {
        connection.submit(request).await.await
    };
    match created {
        Err(error) if error.reason != Some(ErrorReason::QueueExists) => Err(error.into()),
        Err(_) if !only_receives => set_state(connection, arguments, QueueState::Active).await,
        _ => Ok(()),
    }
}

async fn set_state(connection: &Connection, arguments: Arguments, state: QueueState) -> Result<()> {
    let name = arguments.queue(connection)?;
    let settings = Some(QueueSettings { state: Some(state.into()), ..Default::default() });
    connection.submit(UpdateQueueRequest { name, settings, ..Default::default() }).await.await?;
    Ok(())
}

/// Discards items in batches. Stops after as many as the queue held at first, even if senders go on.
async fn drain(connection: &Connection, arguments: Arguments) -> Result<()> {
    let request = PurgeItemsRequest { parent: arguments.queue(connection)?, ..Default::default() };
    Box::pin(large::drain(connection, &request.parent)).await?;
    let mut remaining = u64::MAX;
    while remaining > 0 {
        let purged = connection.submit(request.clone()).await.await?;
        remaining = remaining.saturating_sub(purged.purged_count.max(1)).min(purged.remaining_count);
    }
    Ok(())
}
