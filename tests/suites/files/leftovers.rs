//! Checks that interrupted uploads and deletions leave nothing behind, and that a room lists many files.

use anyhow::{Result, ensure};
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use conclave_tests::object_store::ObjectStore;
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt};

use super::fixture::{MIB, User};

const CONCURRENT_UPLOADS: usize = 8;
const FILES_PER_COMMIT: usize = 100;
const PAGE_SIZE: u32 = 1_000;

/// `count` is the number of interrupted uploads, and of deletions, in each home. The store must be empty.
pub async fn check(users: [&User; 2], store: &ObjectStore, count: usize) -> Result<()> {
    let doomed = users[1].in_room("doomed").await?;
    doomed.put("file", MIB + 1).await?;
    doomed.call(doomed.begin("upload", 3_600_000).await?).await?;
    ensure!(store.keys().await?.len() == 2, "a file and an upload of one part each must have two objects");
    doomed.call(DeleteRoomRequest { name: doomed.parent(), purge: true, ..Default::default() }).await?;

    for user in users {
        user.set_limits(FileLimits { download_grace: Some(duration_of_ms(1)), ..Default::default() }).await?;
        let rounds = futures::stream::iter(0..count).map(|index| interrupt_one_and_delete_one(user, index));
        rounds.buffer_unordered(CONCURRENT_UPLOADS).try_collect::<()>().await?;
    }
    eventually("rooms and a store without leftovers", || async {
        for user in users {
            let left =
                DescribeFilesResponse { limits: None, limits_etag: String::new(), revision: 0, ..user.usage().await? };
            ensure!(left == DescribeFilesResponse::default(), "{}: {left:?}", user.room);
        }
        let keys = store.keys().await?;
        ensure!(keys.is_empty(), "{} objects are left, such as {:?}", keys.len(), keys.first());
        Ok(())
    })
    .await
}

async fn interrupt_one_and_delete_one(user: &User, index: usize) -> Result<()> {
    // On a busy machine, the upload can expire before its part arrives.
    while let Err(error) = user.call(user.begin(&format!("interrupted/{index}"), 1_000).await?).await {
        ensure!(error.reason == Some(ErrorReason::UploadNotFound), "{error}");
    }
    let part = user.begin(&format!("deleted/{index}"), 3_600_000).await?;
    user.call(part.clone()).await?;
    let UploadPartRequest { name, upload, data, .. } = part;
    let size_bytes = data.len() as u64;
    user.call(FinishUploadRequest { name: name.clone(), upload, size_bytes, ..Default::default() }).await?;
    ensure!(
        user.call(DeleteFileRequest { name, purge: true, ..Default::default() }).await?.deleted,
        "there was no file"
    );
    Ok(())
}

pub async fn list_by_pages(user: &User, count: usize) -> Result<()> {
    let paths: Vec<String> = (0..count).map(|index| format!("{:04}/{index:06}", index / FILES_PER_COMMIT)).collect();
    for chunk in paths.chunks(FILES_PER_COMMIT) {
        let put = |path: &String| PutFileRequest { name: user.name(path), data: "x".into(), ..Default::default() };
        let writes = chunk.iter().map(|path| CommitWrite { kind: Some(commit_write::Kind::PutFile(put(path))) });
        user.call(CommitRequest { parent: user.parent(), writes: writes.collect(), ..Default::default() }).await?;
    }
    let request = ListFilesRequest { parent: user.parent(), page_size: PAGE_SIZE, ..Default::default() };
    let first = user.call(request).await?;
    ensure!(first.files.len() <= PAGE_SIZE as usize && !first.next_page_token.is_empty(), "the list has no pages");
    ensure!(user.listed("--recursive").await? == paths, "the pages do not hold each file once, in order");
    ensure!(user.listed("/").await?.len() == count / FILES_PER_COMMIT, "the folders are wrong");
    Ok(())
}
