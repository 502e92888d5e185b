//! The sample requests of `FileService`.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::methods::Scope;
use conclave_proto::v1::*;

use super::{Sample, sample};

pub async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let name = &format!("{room}/files/a");
    let put = request!(PutFileRequest { name: name, data: "a" });
    let create = request!(CreateUploadRequest { name: name });
    client.call(put.clone()).await?;
    let upload = &client.call(create.clone()).await?.upload.context("no upload")?.id;
    Ok(vec![
        sample(put),
        sample(create),
        sample(request!(UploadPartRequest { name: name, upload: upload, data: "b" })),
        sample(request!(FinishUploadRequest { name: name, upload: upload })),
        sample(request!(DeleteUploadRequest { name: name, upload: upload })),
        sample(GetUploadRequest { name: name.clone(), upload: upload.clone() }),
        sample(request!(ListUploadsRequest { parent: room })).needing(Scope::FilesRead),
        sample(request!(GetFileRequest { name: name })),
        sample(request!(ReadFileRequest { name: name })),
        sample(request!(ListFilesRequest { parent: room })).needing(Scope::FilesRead),
        sample(request!(MoveFileRequest { name: name, new_path: "b" })),
        sample(request!(DeleteFileRequest { name: name })),
        sample(request!(WatchFilesRequest { parent: room })).needing(Scope::FilesRead),
        sample(request!(DescribeFilesRequest { parent: room })).needing(Scope::FilesRead),
        sample(request!(UpdateFileLimitsRequest { parent: room, limits: FileLimits::default() })),
    ])
}
