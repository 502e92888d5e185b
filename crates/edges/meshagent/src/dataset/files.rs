//! The tools that copy rows between tables and the room's files.

use conclave_client::FileWriter;
use conclave_proto::v1::create_table_request::Mode;
use conclave_proto::v1::{CreateTableRequest, InsertTableRowsRequest, SearchTableRequest, TableData};

use super::streams::{Download, Upload, discard};
use super::{Request, Use, rows};
use crate::content::Content;
use crate::error::{Error, Result};
use crate::storage::access;

pub(super) async fn import(request: &Request) -> Result<Content> {
    let mode = match request.input.mode.as_str() {
        "" | "create" => Mode::Unspecified,
        "replace" => Mode::Replace,
        "merge" => return merge(request).await,
        _ => return Err(Error::invalid("mode must be create, replace or merge")),
    };
    let (name, branch) = request.table(Use::Alter)?;
    let rows = Some(Box::pin(read(request)).await?);
    request.client.call(CreateTableRequest { name, branch, mode: mode.into(), rows, ..Default::default() }).await?;
    Ok(Content::empty())
}

pub(super) async fn export(request: &Request) -> Result<Content> {
    let search = SearchTableRequest { format: file_format(request)?, ..rows::native_search(request)? };
    let mut writer = access::write(&request.connection, &request.input.path)?;
    let rows = request.client.call(search).await?.rows.unwrap_or_default();
    let copied = Box::pin(copy(Download::new(request, &rows), &mut writer)).await;
    discard(request, &rows).await;
    if let Err(error) = copied {
        writer.abort().await;
        return Err(error);
    }
    Box::pin(writer.finish()).await?;
    Ok(Content::empty())
}

async fn merge(request: &Request) -> Result<Content> {
    let (name, branch) = request.table(Use::Write)?;
    let merge_on = rows::merge_key(request)?;
    let rows = Some(Box::pin(read(request)).await?);
    request.client.call(InsertTableRowsRequest { name, branch, rows, merge_on, ..Default::default() }).await?;
    Ok(Content::empty())
}

async fn read(request: &Request) -> Result<TableData> {
    let format = file_format(request)?;
    let (mut reader, _memory) = access::read(&request.connection, &request.input.path).await?;
    let mut upload = Upload::default();
    while let Some(data) = reader.next().await? {
        upload.write(request, &data).await?;
    }
    upload.finish(request, &format).await
}

async fn copy(mut download: Download<'_>, writer: &mut FileWriter) -> Result<()> {
    while let Some(data) = download.next(usize::MAX).await? {
        Box::pin(writer.write(data)).await?;
    }
    Ok(())
}

fn file_format(request: &Request) -> Result<String> {
    let name = match request.input.format.as_str() {
        "" | "auto" => request.input.path.rsplit('.').next().unwrap_or_default().to_lowercase(),
        name => name.to_owned(),
    };
    match name.as_str() {
        "excel" | "xlsx" | "xls" => Err(Error::invalid("Excel files are not supported: use CSV")),
        "ndjson" => Ok("jsonl".into()),
        _ => Ok(name),
    }
}
