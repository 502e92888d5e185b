//! Runs `conclave room files …` on files and folders.

use anyhow::{Result, ensure};
use conclave_proto::v1::ErrorReason;
use conclave_tests::claims::says;
use conclave_workload::patience::eventually;

use super::fixture::{MIB, User, reason, whole_content};

/// Includes names that differ only in case, and only in Unicode normalization. Sorted bytewise.
const NAMES: [&str; 5] = ["A.txt", "a.txt", "deep/er/b", "e\u{301}", "\u{e9}"];

pub async fn check(user: &User) -> Result<()> {
    for name in NAMES {
        user.write_local(&format!("tree/{name}"), name)?;
    }
    user.run("put tree").await?;
    user.run("move tree moved/here").await?;
    assert_eq!(user.listed("--recursive").await?, NAMES.map(|name| format!("moved/here/{name}")));
    assert_eq!(user.listed("moved").await?, ["moved/here/"]);
    user.run("get moved/here").await?;
    for name in NAMES {
        assert_eq!(user.read_local(&format!("here/{name}"))?, name);
    }
    user.run("put tree/a.txt single/").await?;
    user.run("get single/a.txt copy").await?;
    assert_eq!([user.read_local("copy")?, user.run("get single/a.txt -").await?], ["a.txt"; 2]);
    says(&user.run("watch single/ --until-live").await?, &["single/a.txt  written, 5 bytes"])?;
    says(&user.run("url single/a.txt").await?, &[&user.address, "/files/single/a.txt?signature="])?;

    for (line, status, words) in [
        ("put copy ../a", 2, "segments"),
        ("delete  --recursive", 2, "segments"),
        ("put absent", 1, "cannot read"),
        ("put copy single/a.txt --if-absent", 3, "CONDITION_FAILED"),
        ("put copy single", 1, "PATH_CONFLICT"),
        ("get absent", 4, "FILE_NOT_FOUND"),
        ("move moved moved/inside", 1, "into itself"),
        ("delete moved", 1, "--recursive"),
    ] {
        says(&user.run_to_status(line, status).await?, &[words])?;
    }
    download_follows_no_link(user).await?;
    interrupted_upload_resumes_only_with_the_same_content(user).await?;

    user.run("limits --max-files 1").await?;
    says(&user.run_to_status("put copy", 1).await?, &["FILES_FULL", "conclave room files limits"])?;
    user.run("delete / --recursive").await?;
    assert_eq!(user.usage().await?.file_count, 0);
    Ok(())
}

async fn download_follows_no_link(user: &User) -> Result<()> {
    for folder in ["target", "outside"] {
        std::fs::create_dir(user.local(folder))?;
    }
    std::os::unix::fs::symlink(user.local("outside"), user.local("target/deep"))?;
    says(&user.run_to_status("get moved/here target", 1).await?, &["symbolic link", "1 of 5 files failed"])?;
    assert_eq!(std::fs::read_dir(user.local("outside"))?.count(), 0);
    Ok(())
}

async fn interrupted_upload_resumes_only_with_the_same_content(user: &User) -> Result<()> {
    let content = whole_content(3 * MIB);
    user.write_local("large", &content)?;
    for (path, start) in [("same", content.slice(..2 << 20)), ("other", content.slice(1..=2 << 20))] {
        let before = user.usage().await?.embedded_bytes;
        let mut writer = user.writer(path, Some(3 * MIB));
        writer.write(start).await?;
        eventually("all parts", || async {
            ensure!(user.usage().await?.embedded_bytes >= before + 2 * MIB, "parts are missing");
            Ok(())
        })
        .await?;
    }
    says(&user.run("uploads").await?, &["same", "other"])?;
    user.run("put large same --resume").await?;
    says(&user.run_to_status("put large other --resume", 1).await?, &["UPLOAD_MISMATCH"])?;
    assert_eq!(reason(user.file("other").await), Some(ErrorReason::FileNotFound));
    assert_eq!(user.usage().await?.upload_count, 0);
    user.verify("same", 3 * MIB).await
}
