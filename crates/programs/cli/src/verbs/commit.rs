//! Implements `conclave room commit`, which applies the writes in a JSON file as one transaction.

pub(super) mod file;
mod format;

use std::path::Path;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;

use super::undo::Deletions;
use super::{payload, print};
use crate::flags::{CommitArgs, Output};

pub async fn run(client: &Client, output: Output, commit: &CommitArgs) -> Result<()> {
    let request = read_request(commit)?;
    let (parent, writes) = (request.parent.clone(), request.writes.clone());
    let response = client.commit(request).await?;
    // No other participant's change lies between the writes of a commit, so the paths are not needed.
    let mut deletions = Deletions::default();
    response.results.iter().for_each(|result| deletions.add(&result.trash_id, ""));
    deletions.offer(client, &parent).await;
    print::text(&format::result(output, &writes, &response)?)
}

fn read_request(commit: &CommitArgs) -> Result<v1::CommitRequest> {
    let source = || match commit.file == Path::new("-") {
        true => "standard input".to_owned(),
        false => commit.file.display().to_string(),
    };
    let bytes = payload::read_file(&commit.file).with_context(source)?;
    let mut request = file::parse(&bytes, &commit.room).with_context(source)?;
    if let Some(request_id) = &commit.request_id {
        request.request_id.clone_from(request_id);
    }
    Ok(request)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::flags::{Cli, Command, RoomCommand};

    fn request(file_content: &str, flags: &[&str]) -> Result<v1::CommitRequest> {
        let file = tempfile::Builder::new().suffix("commit.json").tempfile()?;
        std::fs::write(&file, file_content)?;
        let words = ["conclave", "room", "commit", "lab", "--file", file.path().to_str().context("not UTF-8")?];
        match Cli::try_parse_from(words.iter().chain(flags))?.command {
            Command::Room { command: RoomCommand::Commit(commit), .. } => read_request(&commit),
            _ => panic!("another command"),
        }
    }

    #[test]
    fn request_id_flag_overrides_the_id_in_the_file() {
        let file = r#"{"requestId": "from-file", "writes": [{"deleteEntry": {"name": "state/a"}}]}"#;
        assert_eq!(request(file, &[]).unwrap().request_id, "from-file");
        assert_eq!(request(file, &["--request-id", "from-flag"]).unwrap().request_id, "from-flag");
        assert!(request(file, &["--request-id", ""]).is_err());
    }

    #[test]
    fn error_in_the_file_names_the_file() {
        let error = format!("{:#}", request("{}", &[]).unwrap_err());
        assert!(error.ends_with("commit.json: writes: must hold at least one write"), "{error}");
    }
}
