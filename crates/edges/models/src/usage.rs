//! Serves `ModelService`, from the records of the [`ledger`].

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ListModelUsageRequest, ListModelUsageResponse, ModelUsage};

use crate::counts::Counts;
use crate::ledger::{self, BY_PARTICIPANT, BY_ROOM, OF_PROJECT};

/// Serves `ModelService`.
pub fn add_methods(services: &mut Services) {
    services.add(ledger::PURPOSE, list);
}

async fn list(ctx: ServiceContext, request: ListModelUsageRequest) -> Result<ListModelUsageResponse, ClientError> {
    let ListModelUsageRequest { parent, period, page_size, page_token, group_by } = request;
    let invalid = |field, rule| refusal(ApiError::field_invalid(field, rule));
    // `Services` lets only an operator name another project than its own.
    let project = if parent.is_empty() { Some(ctx.project()) } else { parent.strip_prefix("projects/") };
    let project = project.filter(|id| id.parse::<conclave_types::ProjectId>().is_ok());
    let project = project.ok_or_else(|| invalid("parent", "must be projects/{project} or empty"))?;
    if !matches!(
        period.replace(|letter: char| letter.is_ascii_digit(), "0").as_str(),
        "" | "0000" | "0000-00" | "0000-00-00"
    ) {
        return Err(invalid("period", "must be YYYY, YYYY-MM, YYYY-MM-DD or empty"));
    }
    let group = match group_by.as_str() {
        "" => OF_PROJECT,
        "room" => BY_ROOM,
        "participant" => BY_PARTICIPANT,
        _ => return Err(invalid("group_by", "must be room, participant or empty")),
    };
    let (records, next_page_token) =
        ledger::room(&ctx.edge, project).page::<Counts>(&format!("{group}{period}"), page_size, page_token).await?;
    let usages =
        records.into_iter().filter_map(|(rest, stored)| to_message(group, &format!("{period}{rest}"), stored.value));
    Ok(ListModelUsageResponse { usages: usages.collect(), next_page_token })
}

fn to_message(group: &str, key: &str, counts: Counts) -> Option<ModelUsage> {
    let (day, rest) = key.split_once('/')?;
    let (name, model) = if group == OF_PROJECT { ("", rest) } else { rest.split_once('/')? };
    let [room, participant] =
        [BY_ROOM, BY_PARTICIPANT].map(|own| if own == group { name.to_owned() } else { String::new() });
    Some(ModelUsage {
        day: day.to_owned(),
        model: model.to_owned(),
        room,
        participant,
        request_count: counts.requests,
        incomplete_count: counts.incomplete,
        estimated_count: counts.estimated,
        input_tokens: counts.input_tokens,
        cached_input_tokens: counts.cached_input_tokens,
        output_tokens: counts.output_tokens,
        units: counts.units,
    })
}
