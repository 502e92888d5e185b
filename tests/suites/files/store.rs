//! Checks that the object store is invisible to clients, and that its failures concern only large files.

use std::pin::pin;

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::ErrorReason::{FieldInvalid, FileContentLost, FilesFull, ObjectStoreUnavailable};
use conclave_proto::v1::*;
use conclave_tests::object_store::ObjectStore;
use rustix::process::Signal;

use super::fixture::{MIB, User, reason, whole_content};

/// `user` has a gateway with the store, and `other` one without. No worker may run. Kills the store.
pub async fn check(user: &User, other: &User, store: &mut ObjectStore) -> Result<()> {
    let user = &user.in_room("failures").await?;
    ensure!(user.put("small", MIB).await?.object.is_none(), "a small file must stay embedded");
    let file = user.put("large", 3 * MIB).await?;
    let read = |offset, length| ReadFileRequest { name: user.name("large"), offset, length, ..Default::default() };
    let across_parts = user.call(read(2 * MIB - 5, 10)).await?;
    ensure!(across_parts.stored.is_empty() && across_parts.data[..] == whole_content(3 * MIB)[(2 << 20) - 5..][..10]);
    assert_eq!(reason(other.client.read_file(read(0, 1)).await), Some(ObjectStoreUnavailable));
    refused_and_repeated_parts_leave_no_object(&user.in_room("quota").await?, store).await?;

    let folder = format!("/{}/", file.object.context("no object")?.prefix);
    let first_part = store.keys().await?.into_iter().filter(|key| key.contains(&folder)).min().context("no part")?;
    store.objects.put(&first_part, whole_content(2 * MIB + 1).slice(..2 << 20)).await?;
    assert_eq!(reason(user.client.read_file(read(0, 2 << 20)).await), Some(FileContentLost), "damage");

    upload_waits_for_a_slow_store_while_small_files_go_on(user, store).await?;
    store.process.kill()?;
    store.process.reap()?;
    let error = user.client.upload_part(user.begin("lost", 60_000).await?).await.unwrap_err();
    ensure!(error.reason == Some(ObjectStoreUnavailable) && !error.message.contains("127.0.0.1"), "{error}");
    assert_eq!(reason(user.client.read_file(read(2 * MIB, 1 << 20)).await), Some(ObjectStoreUnavailable));
    user.verify("small", MIB).await
}

async fn refused_and_repeated_parts_leave_no_object(user: &User, store: &ObjectStore) -> Result<()> {
    let before = store.keys().await?.len();
    user.set_limits(FileLimits { max_object_bytes: 15_000, ..Default::default() }).await?;
    let part = user.begin("fits", 60_000).await?;
    let forged = UploadPartRequest { stored: Some(StoredPart::default()), ..part.clone() };
    assert_eq!(reason(user.call(forged).await), Some(FieldInvalid));
    user.call(part.clone()).await?;
    ensure!(user.call(part).await?.duplicate, "the second copy of a part must be a duplicate");
    assert_eq!(reason(user.call(user.begin("too-much", 60_000).await?).await), Some(FilesFull));
    assert_eq!(store.keys().await?.len(), before + 1);
    Ok(())
}

async fn upload_waits_for_a_slow_store_while_small_files_go_on(user: &User, store: &ObjectStore) -> Result<()> {
    store.process.signal(Signal::STOP)?;
    let mut delayed = pin!(user.put("delayed", MIB + 1));
    let meanwhile = async {
        for size in 1..=20 {
            user.put("meanwhile", size).await?;
        }
        user.verify("meanwhile", 20).await
    };
    tokio::select! {
        done = &mut delayed => anyhow::bail!("the upload ended without the store: {done:?}"),
        done = Box::pin(meanwhile) => done?,
    }
    store.process.signal(Signal::CONT)?;
    delayed.await?;
    user.verify("delayed", MIB + 1).await
}
