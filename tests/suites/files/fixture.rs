//! A user of one room's files, and content of any size that no process needs to keep.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::LazyLock;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_client::{Checksums, Client, ClientError, FileWriter, UploadOptions};
use conclave_proto::methods::Call;
use conclave_proto::v1::*;
use conclave_tests::cluster::binary;
use conclave_workload::dice::Dice;
use conclave_workload::patience::eventually;
use tempfile::TempDir;
use tokio::process::Command;

pub const MIB: u64 = 1 << 20;
const CHUNK_BYTES: usize = 256 << 10;

/// Returns the test content of this size in chunks, which are incompressible and all differ.
pub fn content(size: u64) -> impl Iterator<Item = Bytes> {
    static RANDOM: LazyLock<Bytes> = LazyLock::new(|| {
        let mut dice = Dice::new(1);
        (0..2 * CHUNK_BYTES).map(|_| dice.roll(256) as u8).collect()
    });
    let size = size as usize;
    (0..size).step_by(CHUNK_BYTES).enumerate().map(move |(index, offset)| {
        let start = (size + index) % CHUNK_BYTES;
        RANDOM.slice(start..start + CHUNK_BYTES.min(size - offset))
    })
}

pub fn whole_content(size: u64) -> Bytes {
    content(size).collect::<Vec<_>>().concat().into()
}

pub fn reason<T>(result: Result<T, ClientError>) -> Option<ErrorReason> {
    result.err()?.reason
}

pub struct User {
    pub client: Client,
    pub address: String,
    pub token: String,
    pub room: String,
    /// The working directory of commands.
    folder: TempDir,
}

impl User {
    /// Creates the room, and waits until the gateway serves its files.
    pub async fn join(address: &str, token: &str, room: &str) -> Result<User> {
        let client = eventually("a gateway", || async { Ok(Client::connect(address, token).await?) }).await?;
        let folder = tempfile::tempdir()?;
        let user = User { client, address: address.into(), token: token.into(), room: room.into(), folder };
        user.call(CreateRoomRequest { name: user.parent(), ..Default::default() }).await?;
        eventually("the feature level of files", || user.usage()).await?;
        Ok(user)
    }

    pub async fn in_room(&self, room: &str) -> Result<User> {
        User::join(&self.address, &self.token, room).await
    }

    pub async fn call<R: Call + Clone>(&self, request: R) -> Result<R::Response, ClientError> {
        self.client.call_with_retries(request).await
    }

    pub fn parent(&self) -> String {
        format!("rooms/{}", self.room)
    }

    pub fn name(&self, path: &str) -> String {
        format!("rooms/{}/files/{path}", self.room)
    }

    pub async fn usage(&self) -> Result<DescribeFilesResponse> {
        Ok(self.call(DescribeFilesRequest { parent: self.parent(), ..Default::default() }).await?)
    }

    pub async fn set_limits(&self, limits: FileLimits) -> Result<()> {
        self.call(UpdateFileLimitsRequest { parent: self.parent(), limits: Some(limits), ..Default::default() })
            .await?;
        Ok(())
    }

    pub async fn file(&self, path: &str) -> Result<File, ClientError> {
        Ok(self.call(GetFileRequest { name: self.name(path), ..Default::default() }).await?.file.unwrap_or_default())
    }

    pub fn writer(&self, path: &str, size: Option<u64>) -> FileWriter {
        self.client.upload(UploadOptions { name: self.name(path), size, ..Default::default() })
    }

    /// Uploads the test content of this size, without announcing the size.
    pub async fn put(&self, path: &str, size: u64) -> Result<File, ClientError> {
        let mut writer = self.writer(path, None);
        writer.write(whole_content(size)).await?;
        writer.finish().await
    }

    /// Creates an upload, and returns the request for its only part.
    pub async fn begin(&self, path: &str, ttl_ms: u64) -> Result<UploadPartRequest> {
        let ttl = Some(conclave_proto::time::duration_of_ms(ttl_ms));
        let created = self.call(CreateUploadRequest { name: self.name(path), ttl, ..Default::default() }).await?;
        let upload = created.upload.context("no upload")?.id;
        Ok(UploadPartRequest { name: self.name(path), upload, data: whole_content(10_000), ..Default::default() })
    }

    /// Checks that a file has the test content of this size, and the checksums of that content.
    pub async fn verify(&self, path: &str, size: u64) -> Result<()> {
        let mut reader = self.client.download(self.name(path), 0..u64::MAX).await?;
        let mut expected = content(size);
        let mut checksums = Checksums::default();
        while let Some(data) = reader.next().await? {
            let is_equal = data.chunks(CHUNK_BYTES).all(|chunk| expected.next().as_deref() == Some(chunk));
            ensure!(is_equal, "{path} differs after byte {}", checksums.size_bytes);
            checksums.update(&data);
        }
        ensure!(checksums.size_bytes == size && checksums.sha256() == reader.file().sha256, "{:?}", reader.file());
        Ok(())
    }

    /// Returns `conclave room files VERB ROOM REST` for the line `VERB REST`, which is split at each space.
    pub fn command(&self, line: &str) -> Result<Command> {
        let mut words = line.split(' ');
        let mut command = Command::new(binary()?);
        command.args(["room", "files"]).args(words.next()).arg(&self.room).args(words);
        command.env("CONCLAVE_ADDRESS", &self.address).env("CONCLAVE_TOKEN", &self.token);
        command.current_dir(self.folder.path()).stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        Ok(command)
    }

    /// Runs a command that must succeed, and returns its output.
    pub async fn run(&self, line: &str) -> Result<String> {
        self.run_to_status(line, 0).await
    }

    /// Runs a command, and returns its standard output if `status` is 0, or else its standard error.
    pub async fn run_to_status(&self, line: &str, status: i32) -> Result<String> {
        let output = self.command(line)?.output().await?;
        let errors = String::from_utf8(output.stderr)?;
        ensure!(output.status.code() == Some(status), "`{line}` ended with {}: {errors}", output.status);
        Ok(if status == 0 { String::from_utf8(output.stdout)? } else { errors })
    }

    /// Returns the paths that `list` prints with these arguments.
    pub async fn listed(&self, arguments: &str) -> Result<Vec<String>> {
        let printed = self.run(&format!("list {arguments} --output json")).await?;
        let records: Vec<serde_json::Value> = serde_json::from_str(&printed)?;
        Ok(records.iter().filter_map(|record| record["path"].as_str()).map(str::to_owned).collect())
    }

    pub fn local(&self, path: &str) -> PathBuf {
        self.folder.path().join(path)
    }

    pub fn write_local(&self, path: &str, content: impl AsRef<[u8]>) -> Result<()> {
        std::fs::create_dir_all(self.local(path).parent().context("no parent")?)?;
        Ok(std::fs::write(self.local(path), content)?)
    }

    pub fn read_local(&self, path: &str) -> Result<String> {
        std::fs::read_to_string(self.local(path)).with_context(|| path.to_owned())
    }
}
