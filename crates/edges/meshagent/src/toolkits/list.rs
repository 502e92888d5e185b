//! Lists the public toolkits, together with the private toolkits of one participant.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::v1::{ListParticipantsRequest, ListToolkitsRequest, Toolkit};
use prost::Message;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::description::describe;
use crate::connection::Connection;
use crate::content::Content;
use crate::dispatch::is_built_in;
use crate::error::{Code, Error, Result};

/// Maximum size of the descriptions in one answer, which has no pages.
const MAX_LIST_BYTES: usize = 8 << 20;
const PAGE_SIZE: u32 = 1_000;
/// Maximum wait for a participant's first toolkit, and the interval at which it is looked for.
const MAX_WAIT_SECONDS: f64 = 300.0;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The request `room.list_toolkits`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Request {
    participant_id: Option<String>,
    participant_name: Option<String>,
    /// Seconds to wait until a participant with `participant_name` hosts a toolkit.
    timeout: f64,
}

#[derive(Default)]
struct Listing {
    toolkits: BTreeMap<String, Toolkit>,
    size_bytes: usize,
}

pub async fn list(connection: &Connection, request: Request) -> Result<Content> {
    connection.grants.require("agents", "use_tools")?;
    let mut listing = Listing::default();
    if let Some(id) = request.participant_id {
        listing.add(connection, id).await?;
    } else if let Some(name) = request.participant_name {
        let deadline = Instant::now() + Duration::from_secs_f64(request.timeout.clamp(0.0, MAX_WAIT_SECONDS));
        listing.add_of_identity(connection, &name).await?;
        while listing.toolkits.is_empty() && Instant::now() < deadline && !connection.closed.is_cancelled() {
            sleep(POLL_INTERVAL).await;
            listing.add_of_identity(connection, &name).await?;
        }
    }
    listing.add(connection, String::new()).await?;
    let mut answer = json!({});
    answer["tools"] = Value::Object(listing.toolkits.into_iter().map(|(name, kit)| (name, describe(kit))).collect());
    if connection
        .grants
        .section("storage")
        .and_then(|_| connection.grants.require_listed("agents", "allowed_toolkits", "storage"))
        .is_ok()
    {
        answer["tools"]["storage"] = crate::storage::tools::describe();
    }
    Ok(Content::json(answer))
}

impl Listing {
    /// Adds a participant's toolkits, or the public ones if `provider` is empty. The first toolkit of a name counts.
    async fn add(&mut self, connection: &Connection, provider: String) -> Result<()> {
        let parent = connection.room.clone();
        let mut request = ListToolkitsRequest { parent, provider, page_size: PAGE_SIZE, ..Default::default() };
        loop {
            let page = connection.submit(request.clone()).await.await?;
            for toolkit in page.toolkits {
                let is_allowed = connection.grants.require_listed("agents", "allowed_toolkits", &toolkit.name).is_ok();
                if is_allowed && !is_built_in(&toolkit.name) && !self.toolkits.contains_key(&toolkit.name) {
                    self.size_bytes += toolkit.encoded_len();
                    self.toolkits.insert(toolkit.name.clone(), toolkit);
                }
            }
            if self.size_bytes > MAX_LIST_BYTES {
                let text =
                    format!("the toolkits' descriptions exceed {MAX_LIST_BYTES} bytes: make some of them private");
                return Err(Error::new(Code::OperationFailed, text));
            }
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Adds the toolkits of the participants whose token has this name.
    async fn add_of_identity(&mut self, connection: &Connection, name: &str) -> Result<()> {
        let parent = connection.room.clone();
        let mut request = ListParticipantsRequest { parent, page_size: PAGE_SIZE, ..Default::default() };
        loop {
            let page = connection.submit(request.clone()).await.await?;
            for participant in page.participants {
                if participant.identity == name {
                    self.add(connection, conclave_edge::last_path_segment(&participant.name)).await?;
                }
            }
            if page.next_page_token.is_empty() {
                return Ok(());
            }
            request.page_token = page.next_page_token;
        }
    }
}
