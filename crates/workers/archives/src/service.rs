//! Handlers of `ArchiveService`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use conclave_auth::{AccessibleRooms, PathRights};
use conclave_edge::{ServiceContext, Services, Transaction, refusal, to_json};
use conclave_proto::methods::Call;
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::room_import::State;
use conclave_proto::v1::{self, RoomImport};
use conclave_records::fields::{self, time_of};
use conclave_records::{Result, rooms};
use conclave_types::FeatureLevel;
use uuid::Uuid;

use crate::export::{Export, Position, Secrets, losses};
use crate::frame::{self, Frame};
use crate::records::{self, Import, Record};
use crate::{invalid, is_temporary, jobs, projects, system_client};

const SERVICE: &str = "archives";
/// Below this level, a copy is refused only when it reaches the secrets.
const FIND_SECRETS_LEVEL: FeatureLevel = FeatureLevel(5);

pub fn add_methods(services: &mut Services) {
    services.add(SERVICE, export);
    services.add(SERVICE, create);
    services.add(SERVICE, write);
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, delete);
    services.add(SERVICE, projects::find_locked_room);
    services.add(SERVICE, projects::send_job);
    projects::trash::add_methods(services, SERVICE);
}

async fn export(ctx: ServiceContext, request: v1::ExportRoomRequest) -> Result<v1::ExportRoomResponse> {
    administered_room(&ctx, &request.name)?;
    need(!request.secrets || has_secrets(&ctx), "secrets")?;
    let token: Option<(Position, Vec<u8>)> = match request.page_token.as_str() {
        "" => Some(Default::default()),
        token => URL_SAFE_NO_PAD.decode(token).ok().and_then(|json| serde_json::from_slice(&json).ok()),
    };
    let (mut position, previous) =
        token.ok_or_else(|| fields::invalid("page_token", "is not one that ExportRoom returned"))?;
    let mut export = Export::new(&ctx.edge, ctx.project(), &request.name)?;
    export.secrets = match (request.secrets, request.without_secrets) {
        (true, true) => return Err(fields::invalid("without_secrets", "must not be set together with secrets")),
        (true, false) => Secrets::Include,
        (false, true) => Secrets::LeaveOut,
        (false, false) => Secrets::Refuse,
    };
    export.accepts_losses = request.accept_losses;
    if request.page_token.is_empty() && ctx.feature_level >= FIND_SECRETS_LEVEL {
        Box::pin(export.check_secrets()).await?;
    }
    let frame = Box::pin(export.next(&mut position)).await?;
    let is_last = frame.is_last;
    let warnings = losses(&frame.chunk);
    let data = blocking(move || frame.encode(&previous)).await?;
    let token = (!is_last).then(|| URL_SAFE_NO_PAD.encode(to_json(&(position, frame::checksum(&data)))));
    Ok(v1::ExportRoomResponse { data, next_page_token: token.unwrap_or_default(), warnings })
}

async fn create(ctx: ServiceContext, request: v1::CreateRoomImportRequest) -> Result<v1::CreateRoomImportResponse> {
    let room = administered_room(&ctx, &request.parent)?;
    let name = format!("rooms/{room}/imports/{}", Uuid::new_v4().simple());
    let mut transaction = Transaction::default();
    transaction.send_job(jobs::expiry(ctx.project(), &name, ctx.edge.now_ms()));
    let mut state = State::Receiving;
    if !request.source_trash_id.is_empty() {
        ctx.require_level(v1::ListTrashRequest::METHOD.feature_level, "source_trash_id")?;
        administered_room(&ctx, &request.source)?;
        need(!matches!(ctx.claims.rooms, AccessibleRooms::One(_)), "a grant for more than this one room")?;
        let mut export = Export::new(&ctx.edge, ctx.project(), &request.source)?;
        export.trash_id.clone_from(&request.source_trash_id);
        export.room_uid().await?;
    } else if !request.source.is_empty() {
        rooms::get(&ctx.actor(), &administered_room(&ctx, &request.source)?).await?;
    } else if request.without_secrets {
        return Err(fields::invalid("without_secrets", "must be set only for a fork; export the room without them"));
    }
    if !request.source.is_empty() {
        transaction.send_job(jobs::completion(ctx.project(), &name));
        state = State::Running;
    }
    let staging = jobs::find_staging_room(&system_client(&ctx.edge, ctx.project())?, &room).await?;
    let now = Some(time_of(ctx.edge.now_ms()));
    let public = RoomImport {
        name,
        state: state.into(),
        source: request.source,
        create_time: now,
        update_time: now,
        ..Default::default()
    };
    let record = Record {
        public,
        room,
        staging,
        has_secrets: has_secrets(&ctx) && !request.without_secrets,
        leaves_out_secrets: request.without_secrets,
        source_trash_id: request.source_trash_id,
        ..Default::default()
    };
    if state == State::Running && ctx.feature_level >= FIND_SECRETS_LEVEL {
        Box::pin(record.export_of_source(&ctx.edge, ctx.project())?.check_secrets()).await?;
    }
    records::open(&ctx.edge, ctx.project()).create(&record.public.name, &record, transaction).await?;
    Ok(v1::CreateRoomImportResponse { room_import: Some(record.public) })
}

async fn write(ctx: ServiceContext, request: v1::WriteRoomImportRequest) -> Result<v1::WriteRoomImportResponse> {
    need(ctx.claims.rights.admin, "admin")?;
    let mut import = Import::load(&ctx.edge, ctx.project(), &request.name).await?;
    let checksum = frame::checksum(&request.data).to_vec();
    let previous = import.record.checksum.clone();
    match import.record.public.state() {
        State::Failed => return Err(invalid(format!("was refused: {}", import.record.public.error))),
        _ if !checksum.is_empty() && checksum == previous => {}
        State::Receiving => {
            let frame = blocking(move || Frame::decode(&request.data, &previous)).await?;
            import.record.has_secrets &= has_secrets(&ctx);
            Box::pin(accept(&mut import, frame, &checksum)).await?;
        }
        _ => return Err(invalid("has already ended")),
    }
    Ok(v1::WriteRoomImportResponse { room_import: Some(import.record.public) })
}

async fn accept(import: &mut Import, frame: Frame, checksum: &[u8]) -> Result<()> {
    if let Err(error) = import.write(frame, checksum).await {
        if !is_temporary(&error) {
            import.fail(&error).await?;
        }
        return Err(error);
    }
    let mut transaction = Transaction::default();
    if import.record.is_complete {
        import.record.public.set_state(State::Running);
        transaction.send_job(jobs::completion(&import.project, &import.record.public.name));
    }
    import.save(transaction).await
}

async fn get(ctx: ServiceContext, request: v1::GetRoomImportRequest) -> Result<v1::GetRoomImportResponse> {
    let record = records::open(&ctx.edge, ctx.project()).find(&request.name).await?.value;
    Ok(v1::GetRoomImportResponse { room_import: Some(record.public) })
}

async fn list(ctx: ServiceContext, request: v1::ListRoomImportsRequest) -> Result<v1::ListRoomImportsResponse> {
    let store = records::open(&ctx.edge, ctx.project());
    let (records, next_page_token) = store.list(&request.parent, request.page_size, request.page_token).await?;
    let room_imports = records.into_iter().map(|record| record.public).collect();
    Ok(v1::ListRoomImportsResponse { room_imports, next_page_token })
}

async fn delete(ctx: ServiceContext, request: v1::DeleteRoomImportRequest) -> Result<v1::DeleteRoomImportResponse> {
    let store = records::open(&ctx.edge, ctx.project());
    store.find(&request.name).await?;
    store.delete(&request.name, &|record| Some(jobs::discarding(ctx.project(), record))).await?;
    Ok(v1::DeleteRoomImportResponse {})
}

/// Returns the room's name if the caller may read and write all of the room, which is never a system room.
fn administered_room(ctx: &ServiceContext, resource: &str) -> Result<String> {
    let room = resource.parse::<RoomPath>().map_err(refusal)?.room;
    room.check_not_system().map_err(refusal)?;
    need(ctx.claims.covers_room(&room), "a grant for this room")?;
    need(ctx.claims.rights.admin, "admin")?;
    Ok(room.to_string())
}

fn has_secrets(ctx: &ServiceContext) -> bool {
    ctx.claims.rights.secrets == PathRights::All
}

fn need(granted: bool, scope: &str) -> Result<()> {
    if granted { Ok(()) } else { Err(refusal(ApiError::scope_missing(scope))) }
}

/// Packs or unpacks a frame without delaying other requests.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T> + Send + 'static) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(|_| refusal(ApiError::internal("a frame of an archive")))?
}
