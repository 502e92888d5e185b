//! Keeps two local folders in step through one room.

use anyhow::{Context, Result, ensure};
use conclave_proto::v1::DeleteRoomRequest;
use conclave_tests::claims::says;
use conclave_workload::patience::eventually;
use rustix::process::{Pid, Signal, kill_process};

use super::fixture::User;

pub async fn check(user: &User) -> Result<()> {
    for path in ["one/both", "one/folder/file", "two/both"] {
        user.write_local(path, "first")?;
    }
    user.run("sync one").await?;
    assert_eq!(user.run("sync two").await?, "downloaded       folder/file\n");
    assert_eq!(user.run("sync two").await?, "");

    std::fs::remove_dir_all(user.local("one/folder"))?;
    user.write_local("one/folder", "now a file")?;
    user.write_local("one/both", "from one")?;
    user.write_local("two/both", "from two")?;
    for line in ["sync one", "sync two", "sync one"] {
        user.run(line).await?;
    }
    let paths = user.listed("--recursive").await?;
    for folder in ["one", "two"] {
        let contents: Result<Vec<_>> = paths.iter().map(|path| user.read_local(&format!("{folder}/{path}"))).collect();
        assert_eq!(contents?, ["from one", "from two", "now a file"], "{paths:?}");
    }
    user.write_local("two/private", "stays here")?;
    assert_eq!(user.run("sync two --read-only").await?, "");

    // The files of a deleted room must not count as deleted from its successor.
    user.call(DeleteRoomRequest { name: user.parent(), ..Default::default() }).await?;
    user.in_room(&user.room).await?;
    user.run("sync one").await?;
    assert_eq!(user.listed("--recursive").await?, paths);
    watch_follows_the_room_and_uploads_before_it_ends(user).await
}

async fn watch_follows_the_room_and_uploads_before_it_ends(user: &User) -> Result<()> {
    let watching = user.command("sync one --watch --interval 10ms")?.spawn()?;
    for path in ["early", "late"] {
        user.run(&format!("put two/private {path}")).await?;
        eventually("a download", || async { user.read_local(&format!("one/{path}")) }).await?;
        says(&user.run_to_status("sync one", 1).await?, &["already syncs"])?;
    }
    user.write_local("one/last", "words")?;
    kill_process(watching.id().and_then(|id| Pid::from_raw(id as i32)).context("no process")?, Signal::TERM)?;
    let status = watching.wait_with_output().await?.status;
    ensure!(status.success(), "sync ended with {status}");
    assert_eq!(user.run("get last -").await?, "words");
    Ok(())
}
