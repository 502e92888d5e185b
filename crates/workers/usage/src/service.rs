//! Serves `UsageService`. Each method first stores what its own gateway still has in memory.

use std::sync::Arc;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, AuditEvent, ErrorReason};
use conclave_types::ProjectId;
use prost::Message;

use crate::ledger::{Ledger, NO_PROJECT};
use crate::project::{Counts, Project};
use crate::{audit, days, key_uses};

const MAX_PAGE_SIZE: u32 = 1_000;
/// Number of pages of events that one call searches for a first match.
const MAX_SEARCHED_PAGES: usize = 20;
/// Bounds of `search`, which is compared with every examined event.
const MAX_SEARCH_TEXTS: usize = 32;
const MAX_SEARCH_BYTES: usize = 512;

pub fn add_methods(services: &mut Services, ledger: &Ledger) {
    add(services, ledger.clone(), list_usage);
    add(services, ledger.clone(), list_room_sizes);
    add(services, ledger.clone(), list_audit_events);
    add(services, ledger.clone(), list_key_uses);
}

/// Supplies the part of `ListApiKeys` that the cluster table lacks.
async fn list_key_uses(
    project: Arc<Project>,
    _: v1::ListApiKeysRequest,
) -> Result<v1::ListApiKeysResponse, ClientError> {
    let room = project.usage_room();
    project.key_uses.store(&room).await?;
    Ok(v1::ListApiKeysResponse { api_keys: key_uses::list(&room).await?, last_use_unknown: false })
}

fn add<R: Call, F>(services: &mut Services, ledger: Ledger, handler: fn(Arc<Project>, R) -> F)
where
    F: Future<Output = Result<R::Response, ClientError>> + Send + 'static,
{
    services.add("usage", move |ctx, request: R| {
        let project = match request.resource() {
            // `Services` lets only an operator name another project than its own.
            "projects/-" if R::METHOD == v1::ListAuditEventsRequest::METHOD => Ok(ledger.project(NO_PROJECT)),
            parent => find(&ledger, &ctx, parent),
        };
        async move { handler(project?, request).await }
    });
}

fn find(ledger: &Ledger, ctx: &ServiceContext, parent: &str) -> Result<Arc<Project>, ClientError> {
    let id = if parent.is_empty() { Some(ctx.project()) } else { parent.strip_prefix("projects/") };
    let id = id.filter(|id| id.parse::<ProjectId>().is_ok());
    let id = id.ok_or_else(|| invalid("parent", "must be projects/{project} or empty"))?;
    let missing = || refusal(ApiError::new(ErrorReason::ProjectNotFound, format!("project {id} does not exist")));
    ledger.find(id).ok_or_else(missing)
}

async fn list_usage(
    project: Arc<Project>,
    request: v1::ListUsageRequest,
) -> Result<v1::ListUsageResponse, ClientError> {
    let v1::ListUsageRequest { period, page_size, page_token, .. } = request;
    let form = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "0");
    if !matches!(form(&period).as_str(), "" | "0000" | "0000-00" | "0000-00-00") || !is_in_calendar(&period) {
        return Err(invalid("period", "must be a real date as YYYY, YYYY-MM or YYYY-MM-DD, or empty"));
    }
    let size = check_page(page_size, &page_token, |token| form(token) == "0000-00-00")?;
    project.clone().store(Counts::All).await;
    let days = days::list(&project.usage_room()).await?.into_iter();
    let mut days = days.filter(|usage| usage.day.starts_with(&period) && usage.day >= page_token);
    let usages = days.by_ref().take(size).collect();
    Ok(v1::ListUsageResponse { usages, next_page_token: days.next().map(|usage| usage.day).unwrap_or_default() })
}

/// True if the first day of a well-formed period exists.
fn is_in_calendar(period: &str) -> bool {
    format!("{period}{}", &"2000-01-01T00:00:00Z"[period.len()..]).parse::<prost_types::Timestamp>().is_ok()
}

async fn list_room_sizes(
    project: Arc<Project>,
    request: v1::ListRoomSizesRequest,
) -> Result<v1::ListRoomSizesResponse, ClientError> {
    let size = check_page(request.page_size, &request.page_token, |token| token.starts_with("rooms/"))?;
    let mut sizes = project.measure().await?;
    let mut rooms = sizes.rooms.split_off(&request.page_token).into_values();
    Ok(v1::ListRoomSizesResponse {
        rooms: rooms.by_ref().take(size).collect(),
        next_page_token: rooms.next().map(|room| room.name).unwrap_or_default(),
        room_count: sizes.room_count,
        stored_bytes: sizes.stored_bytes,
    })
}

async fn list_audit_events(
    project: Arc<Project>,
    request: v1::ListAuditEventsRequest,
) -> Result<v1::ListAuditEventsResponse, ClientError> {
    let v1::ListAuditEventsRequest { page_size, page_token, kind, participant, resource, search, .. } = request;
    if search.len() > MAX_SEARCH_TEXTS || search.iter().any(|text| !(1..=MAX_SEARCH_BYTES).contains(&text.len())) {
        let rule = format!("must be at most {MAX_SEARCH_TEXTS} texts, each of 1 to {MAX_SEARCH_BYTES} bytes");
        return Err(invalid("search", &rule));
    }
    let search: Vec<String> = search.iter().map(|text| text.to_lowercase()).collect();
    if !matches!(kind.as_str(), "" | audit::CHANGE | audit::REFUSAL) {
        return Err(invalid("kind", "must be change, refusal or empty"));
    }
    let is_selected = |event: &AuditEvent| {
        let below = event.resource.strip_prefix(&resource);
        (kind.is_empty() || event.kind == kind)
            && (participant.is_empty() || event.participant == participant)
            && (resource.is_empty() || below.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')))
            && (search.is_empty() || contains_any(event, &search))
    };
    project.clone().store(Counts::Due).await;
    let room = project.audit_room();
    let mut response = v1::ListAuditEventsResponse { events: Vec::new(), next_page_token: page_token };
    for _ in 0..MAX_SEARCHED_PAGES {
        let (parent, prefix, page_token) = (room.path(), audit::PREFIX.into(), response.next_page_token);
        let page = room
            .call(v1::ListEntriesRequest { parent, prefix, page_size, page_token, reverse: true, ..Default::default() })
            .await?;
        let events = page.entries.iter().filter_map(|entry| AuditEvent::decode(&entry.value[..]).ok());
        response.events = events.filter(is_selected).collect();
        response.next_page_token = page.next_page_token;
        if !response.events.is_empty() || response.next_page_token.is_empty() {
            break;
        }
    }
    Ok(response)
}

fn contains_any(event: &AuditEvent, lowercase: &[String]) -> bool {
    let AuditEvent { participant, credential, method, resource, reason, detail, .. } = event;
    let mut fields = [participant, credential, method, resource, reason, detail].into_iter();
    fields.any(|field| {
        let field = field.to_lowercase();
        lowercase.iter().any(|text| field.contains(text))
    })
}

/// Returns the size of the page.
fn check_page(size: u32, token: &str, is_valid: impl Fn(&str) -> bool) -> Result<usize, ClientError> {
    match size {
        _ if !token.is_empty() && !is_valid(token) => Err(invalid("page_token", "must come from the previous page")),
        0 => Ok(100),
        1..=MAX_PAGE_SIZE => Ok(size as usize),
        _ => Err(invalid("page_size", "must be 1 to 1,000")),
    }
}

fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, rule))
}
