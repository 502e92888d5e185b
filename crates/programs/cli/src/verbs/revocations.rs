//! Implements `conclave participants …` and `conclave revocations`.

use anyhow::Result;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, time};
use super::credential::ProjectClient;
use super::notices;
use crate::flags::{ParticipantAccessCommand, ProjectFlags};

/// Runs `conclave participants …`.
pub async fn revoke_or_restore_participant(flags: &ProjectFlags, command: ParticipantAccessCommand) -> Result<()> {
    let ProjectClient { client, name: project } = ProjectClient::connect(flags).await?;
    let parent = project.clone();
    let record = match command {
        ParticipantAccessCommand::Revoke { name } => {
            client.revoke_participant(v1::RevokeParticipantRequest { parent, participant: name.to_string() }).await?;
            vec![json!(name.as_str()), json!(true)]
        }
        ParticipantAccessCommand::Restore { name } => {
            client.restore_participant(v1::RestoreParticipantRequest { parent, participant: name.to_string() }).await?;
            vec![json!(name.as_str()), json!(false)]
        }
    };
    notices::report_implied_project(flags, &project);
    access_output::one(flags.client.output, &["participant", "revoked"], record)
}

/// Runs `conclave revocations`.
pub async fn list(flags: &ProjectFlags) -> Result<()> {
    let ProjectClient { client, name: parent } = ProjectClient::connect(flags).await?;
    let revoked = client.list_revocations(v1::ListRevocationsRequest { parent }).await?;
    let participants = revoked.participants.iter().map(|name| vec![json!("participant"), json!(name), Value::Null]);
    let tokens =
        revoked.tokens.iter().map(|token| vec![json!("token"), json!(token.token_id), time(token.expire_time)]);
    access_output::list(flags.client.output, &["kind", "id", "expire_time"], participants.chain(tokens))
}
