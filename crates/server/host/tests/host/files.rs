//! Tests a room's files through `FileService`.

mod watching;

use bytes::Bytes;
use conclave_proto::methods::Call;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::file::FILE_PART_BYTES;
use tokio::time::Instant;

use crate::calls::{Caller, refusal};
use crate::cluster::{Cluster, PATIENCE, THREE_HOSTS};
use crate::state::{assert_refused, start_cluster_with_lab_room, start_host_with_lab_room};

const LAB: &str = "rooms/lab";
const PART: usize = FILE_PART_BYTES as usize;

fn name(path: &str) -> String {
    format!("{LAB}/files/{path}")
}

fn put(path: &str, data: &'static str) -> v1::PutFileRequest {
    v1::PutFileRequest { name: name(path), data: data.into(), ..Default::default() }
}

fn move_file(path: &str, new_path: &str) -> v1::MoveFileRequest {
    v1::MoveFileRequest { name: name(path), new_path: new_path.into(), ..Default::default() }
}

fn read(path: &str, etag: &str, offset: u64, length: u32) -> v1::ReadFileRequest {
    v1::ReadFileRequest { name: name(path), etag: etag.into(), offset, length, ..Default::default() }
}

fn part(upload: &v1::Upload, offset: usize, data: Bytes) -> v1::UploadPartRequest {
    v1::UploadPartRequest {
        name: name(&upload.path),
        upload: upload.id.clone(),
        offset: offset as u64,
        data,
        ..Default::default()
    }
}

fn finish(upload: &v1::Upload, size: usize) -> v1::FinishUploadRequest {
    v1::FinishUploadRequest {
        name: name(&upload.path),
        upload: upload.id.clone(),
        size_bytes: size as u64,
        ..Default::default()
    }
}

async fn begin_upload(caller: &Caller, path: &str, store: &str) -> v1::Upload {
    let request = v1::CreateUploadRequest { name: name(path), store: store.into(), ..Default::default() };
    caller.call(request).await.unwrap().upload.unwrap()
}

#[tokio::test]
async fn small_file_gets_its_hashes_and_its_old_version_stays_readable() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let file = ada.call(put("a", "abc")).await.unwrap().file.unwrap();
    assert_eq!(file.sha256, "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!((file.crc32c, file.size_bytes, &*file.writer), (crc32c::crc32c(b"abc"), 3, "ada"));
    ada.call(put("a", "new")).await.unwrap();
    let old = ada.call(read("a", &file.etag, 1, 0)).await.unwrap();
    assert_eq!((old.data, old.file), (Bytes::from("bc"), Some(file)));
    assert_eq!(ada.call(read("a", "", 0, 0)).await.unwrap().data, "new");
    assert_eq!(ada.call(read("a", "", u64::MAX, 9)).await.unwrap().data, "");
}

#[tokio::test]
async fn read_of_only_a_whole_file_describes_a_larger_one_without_content() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let file = ada.call(put("a", "abc")).await.unwrap().file;
    for (offset, length, expected) in [(0, 3, "abc"), (0, 2, ""), (1, 9, "")] {
        let request = v1::ReadFileRequest { only_whole: true, ..read("a", "", offset, length) };
        let response = ada.call(request).await.unwrap();
        assert_eq!((response.data, &response.file), (Bytes::from(expected), &file));
    }
}

#[tokio::test]
async fn upload_continues_on_the_next_leader() {
    let (mut cluster, _) = start_cluster_with_lab_room(THREE_HOSTS).await;
    let content: Bytes = (0..PART + 100).map(|index| (index % 251) as u8).collect();
    let create = v1::CreateUploadRequest { name: name("a"), ..Default::default() };
    let upload = on_leader(&cluster, create).await.upload.unwrap();
    on_leader(&cluster, part(&upload, 0, content.slice(..PART))).await;
    let (leader, term) = cluster.leader("lab").await;
    cluster.kill(leader).await;
    cluster.wait_for_next_leader("lab", term).await;

    let progress = on_leader(&cluster, v1::GetUploadRequest { name: name("a"), upload: upload.id.clone() }).await;
    assert_eq!(progress.upload.unwrap().received_bytes, PART as u64);
    on_leader(&cluster, part(&upload, PART, content.slice(PART..))).await;
    let crc32c = Some(crc32c::crc32c(&content));
    on_leader(&cluster, v1::FinishUploadRequest { crc32c, request_id: "end".into(), ..finish(&upload, content.len()) })
        .await;
    assert!(on_leader(&cluster, read("a", "", 0, 0)).await.data == content);
    assert_eq!(on_leader(&cluster, read("a", "", PART as u64 - 3, 7)).await.data, content.slice(PART - 3..PART + 4));
}

async fn on_leader<R: Call + Clone>(cluster: &Cluster, request: R) -> R::Response {
    cluster.retry_on_current_leader("lab", "ada", async |ada| ada.call(request.clone()).await).await.1.unwrap()
}

#[tokio::test]
async fn read_of_content_in_an_object_store_names_the_objects_of_its_range() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let upload = begin_upload(&ada, "a", "s3").await;
    let size = upload.part_bytes as usize;
    let stored = |object: &str, offset: usize| {
        let stored =
            v1::StoredPart { object: object.into(), size_bytes: size as u32, crc32c: 7, offset: offset as u64 };
        v1::UploadPartRequest { stored: Some(stored), ..part(&upload, offset, Bytes::new()) }
    };
    assert_refused(ada.call(stored("../other", 0)).await, ErrorReason::FieldInvalid, "field", "stored.object");
    ada.call(stored("first", 0)).await.unwrap();
    ada.call(stored("second", size)).await.unwrap();
    ada.call(finish(&upload, 2 * size)).await.unwrap();
    let response = ada.call(read("a", "", size as u64 + 1, 0)).await.unwrap();
    assert_eq!(response.stored, [stored("second", size).stored.unwrap()]);
    assert_eq!(response.file.unwrap().object.unwrap(), upload.object.unwrap());
}

#[tokio::test]
async fn leader_removes_abandoned_and_replaced_content_by_itself() {
    let (_cluster, ada) = start_host_with_lab_room().await;
    let limits = Some(v1::FileLimits { download_grace: Some(duration_of_ms(1)), ..Default::default() });
    ada.call(v1::UpdateFileLimitsRequest { parent: LAB.into(), limits, ..Default::default() }).await.unwrap();
    let old = ada.call(put("a", "old")).await.unwrap().file.unwrap();
    ada.call(put("a", "")).await.unwrap();
    ada.call(v1::CreateUploadRequest { name: name("b"), ttl: Some(duration_of_ms(1)), ..Default::default() })
        .await
        .unwrap();
    let begun = Instant::now();
    loop {
        let left = ada.call(v1::DescribeFilesRequest { parent: LAB.into(), ..Default::default() }).await.unwrap();
        if (left.upload_count, left.part_count, left.retired_bytes) == (0, 0, 0) {
            break;
        }
        assert!(begun.elapsed() < PATIENCE, "{left:?}");
    }
    assert_eq!(refusal(ada.call(read("a", &old.etag, 0, 0)).await), ErrorReason::FileVersionGone);
}

#[tokio::test]
async fn limited_token_reaches_and_lists_only_its_paths() {
    let (cluster, ada) = start_host_with_lab_room().await;
    for path in ["in/a", "main/secret", "out/b"] {
        ada.call(put(path, "x")).await.unwrap();
        begin_upload(&ada, path, "").await;
    }
    let bob = ada.claiming(cluster.claims_with_scopes("bob", &["files.read=in/*", "files=out/*"]));
    assert_eq!(refusal(bob.call(read("main/secret", "", 0, 0)).await), ErrorReason::ScopeMissing);
    assert_eq!(refusal(bob.call(put("in/a", "y")).await), ErrorReason::ScopeMissing);
    assert_refused(bob.call(move_file("out/b", "in/b")).await, ErrorReason::ScopeMissing, "field", "new_path");

    let list = v1::ListFilesRequest { parent: LAB.into(), delimiter: "/".into(), page_size: 1, ..Default::default() };
    let first = bob.call(list.clone()).await.unwrap();
    let second = bob.call(v1::ListFilesRequest { page_token: first.next_page_token, ..list }).await.unwrap();
    assert_eq!([first.folders, second.folders].concat(), ["in/", "out/"]);
    assert_eq!(second.next_page_token, "");

    let list = v1::ListUploadsRequest { parent: LAB.into(), page_size: 2, ..Default::default() };
    let first = bob.call(list.clone()).await.unwrap();
    let second = bob.call(v1::ListUploadsRequest { page_token: first.next_page_token, ..list }).await.unwrap();
    assert_eq!((first.uploads.len(), &*second.uploads[0].path), (0, "out/b"));
}

#[tokio::test]
async fn project_that_fills_a_shard_leaves_a_share_to_another() {
    let cluster = Cluster::with_file_bytes(160).await;
    let (_, _, large) = cluster.with_room("lab", "ada").await;
    let small = crate::disk_shares::add_small_project(&cluster, 1, &large).await;
    let sized = |path, bytes| v1::PutFileRequest { data: vec![0; bytes].into(), ..put(path, "") };
    large.call(sized("all", 160)).await.unwrap();
    assert_eq!(refusal(large.call(sized("more", 1)).await), ErrorReason::FilesFull);
    small.call(sized("half", 10)).await.unwrap();
    for caller in [&small, &large] {
        assert_eq!(refusal(caller.call(sized("more", 1)).await), ErrorReason::FilesFull);
    }
}
