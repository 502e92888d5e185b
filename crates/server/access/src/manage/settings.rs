//! Locks a project, and changes the settings of its trash.

use conclave_proto::internal::v1::ChangeSettings;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::status::ApiError;
use conclave_proto::v1;

use super::{Context, Plan, parse_bounded_duration_ms, parse_project_name, projects};

const MAX_PERIOD_DAYS: u64 = 366;

pub(super) fn update(ctx: &Context<'_>, request: v1::UpdateProjectRequest) -> Result<Plan, ApiError> {
    let project = ctx.manageable(parse_project_name("name", &request.name)?)?;
    let settings = request.settings.unwrap_or_default();
    parse_bounded_duration_ms("settings.trash_period", settings.trash_period, 0, MAX_PERIOD_DAYS)?;
    let fields = fields_to_change(&settings, request.update_mask.unwrap_or_default().paths)?;
    // The lock guards against operators, and the bound guards the disks of all projects.
    if fields.iter().any(|field| field != "trash_period") {
        ctx.check_operator()?;
    }
    let (command, table) =
        ctx.change_if(&project, request.etag, Change::Settings(ChangeSettings { settings: Some(settings), fields }))?;
    Ok(Plan::new(command, v1::UpdateProjectResponse { project: Some(projects::describe(&table, &project)) }))
}

fn fields_to_change(settings: &v1::ProjectSettings, mask: Vec<String>) -> Result<Vec<String>, ApiError> {
    let fields = [
        ("locked", settings.locked),
        ("trash_period", settings.trash_period.is_some()),
        ("trash_max_bytes", settings.trash_max_bytes.is_some()),
    ];
    if !mask.iter().all(|path| fields.iter().any(|(field, _)| field == path)) {
        return Err(ApiError::field_invalid("update_mask", "must list only locked, trash_period and trash_max_bytes"));
    }
    let is_changed =
        |(field, is_set): &(&str, bool)| if mask.is_empty() { *is_set } else { mask.iter().any(|path| path == field) };
    Ok(fields.into_iter().filter(is_changed).map(|(field, _)| field.to_owned()).collect())
}
