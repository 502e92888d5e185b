//! Describes and lists a room's files and uploads. The caller has waited for the consistency that the read needs.

use conclave_auth::{Claims, GrantedPath, PathPattern, PathRights};
use conclave_proto::v1;
use conclave_room::FileRefusal;
use conclave_room::read::{FileQuery, FilesView, ReadLimits};
use conclave_room_wire::files;
use conclave_types::{ContentId, FilePath, KeyPrefix, KeySelector, NameError};

use crate::faults::{self, Fault};
use crate::fields;
use crate::shard::broken;
use crate::shard::tables::SnapshotTables;
use crate::state::reads::RoomOnLeader;

/// Stored size of the listed files at which a page is full.
const PAGE_BYTES: usize = 1 << 20;
/// Precedes the path in a page token, so that a token of another list is not taken for a path.
const TOKEN_MARK: &str = "from:";

/// Opens the room's files in a snapshot. Fails if the room was deleted.
pub fn view<'a>(at: RoomOnLeader<'_>, tables: &'a SnapshotTables) -> Result<FilesView<'a>, Fault> {
    let view = FilesView::open(tables, at.shard.id(), at.room).map_err(broken)?;
    view.ok_or_else(|| faults::room_not_found(at.room_name))
}

pub fn get_file(at: RoomOnLeader<'_>, path: &FilePath) -> Result<v1::GetFileResponse, Fault> {
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let file = view.file(path).map_err(broken)?.ok_or_else(|| files::refused(FileRefusal::NotFound))?;
    Ok(v1::GetFileResponse { file: Some(files::file(at.room, path, file)), revision: view.revision.0 })
}

pub fn list_files(
    at: RoomOnLeader<'_>,
    claims: &Claims,
    request: &v1::ListFilesRequest,
) -> Result<v1::ListFilesResponse, Fault> {
    let prefix: KeyPrefix = request.prefix.parse()?;
    let delimiter: KeyPrefix = request.delimiter.parse().map_err(|error| NameError { field: "delimiter", ..error })?;
    let limits = ReadLimits { count: fields::page_size(request.page_size)?, bytes: PAGE_BYTES };
    let from = match request.page_token.as_str() {
        "" => "",
        token => {
            token.strip_prefix(TOKEN_MARK).filter(|path| path.parse::<FilePath>().is_ok()).ok_or_else(bad_token)?
        }
    };
    let visible = readable_paths(claims, &prefix);
    let query = FileQuery { prefix: prefix.as_str(), delimiter: delimiter.as_str(), from, visible: &visible, limits };
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let page = view.list(query).map_err(broken)?;
    let (create_time, start) = view.history_start().map_err(broken)?;
    Ok(v1::ListFilesResponse {
        history_start_revision: start.0,
        room_create_time: Some(conclave_proto::time::timestamp(create_time)),
        files: page.files.into_iter().map(|(path, file)| files::file(at.room, &path, file)).collect(),
        folders: page.folders,
        next_page_token: page.next.map(|path| format!("{TOKEN_MARK}{path}")).unwrap_or_default(),
        revision: view.revision.0,
    })
}

/// Returns selectors for the paths under `prefix` that the caller may read. A pattern that is no valid selector matches
/// no path.
fn readable_paths(claims: &Claims, prefix: &KeyPrefix) -> Vec<KeySelector> {
    let selector = |granted: &GrantedPath| match &granted.pattern {
        PathPattern::Exact(path) => path.parse().ok().map(KeySelector::Key),
        PathPattern::Prefix(prefix) => prefix.parse().ok().map(KeySelector::Prefix),
    };
    match (claims.rights.admin, &claims.rights.files) {
        (true, _) | (_, PathRights::All) => vec![KeySelector::Prefix(prefix.clone())],
        (false, PathRights::Paths(paths)) => paths.iter().filter_map(selector).collect(),
        (false, PathRights::None) => Vec::new(),
    }
}

pub fn get_upload(at: RoomOnLeader<'_>, path: &FilePath, id: ContentId) -> Result<v1::GetUploadResponse, Fault> {
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let upload = view.upload(path, id).map_err(broken)?.ok_or_else(|| files::refused(FileRefusal::UploadNotFound))?;
    Ok(v1::GetUploadResponse { upload: Some(files::upload(at.room, upload)), revision: view.revision.0 })
}

pub fn list_uploads(
    at: RoomOnLeader<'_>,
    claims: &Claims,
    request: &v1::ListUploadsRequest,
) -> Result<v1::ListUploadsResponse, Fault> {
    let prefix: KeyPrefix = request.prefix.parse()?;
    let size = fields::page_size(request.page_size)?;
    let first = match request.page_token.as_str() {
        "" => ContentId(0),
        token => token.parse().map_err(|_| bad_token())?,
    };
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let mut uploads = view.uploads(first, size + 1).map_err(broken)?;
    let next_page_token = uploads.get(size).map(|next| next.received.id.to_string()).unwrap_or_default();
    uploads.truncate(size);
    uploads.retain(|upload| {
        upload.path.as_str().starts_with(prefix.as_str()) && claims.may_write_file(upload.path.as_str())
    });
    let uploads = uploads.into_iter().map(|upload| files::upload(at.room, upload)).collect();
    Ok(v1::ListUploadsResponse { uploads, next_page_token, revision: view.revision.0 })
}

pub fn describe(at: RoomOnLeader<'_>) -> Result<v1::DescribeFilesResponse, Fault> {
    let tables = at.shard.snapshot_tables();
    let view = view(at, &tables)?;
    let header = view.header().map_err(broken)?;
    Ok(v1::DescribeFilesResponse {
        file_count: header.files,
        upload_count: header.uploads,
        embedded_bytes: header.embedded_bytes,
        object_bytes: header.object_bytes,
        retired_bytes: header.retired_bytes,
        part_count: header.parts,
        limits: Some(files::limits(header.limits)),
        limits_etag: header.limits.etag().to_string(),
        revision: view.revision.0,
    })
}

fn bad_token() -> Fault {
    Fault::field_invalid("page_token", "is not one that a list returned")
}
