//! Answers `AUTH`. The password is a token or a key, which names its participant, so the user name is ignored.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use conclave_client::ClientError;
use conclave_edge::Caller;
use conclave_proto::v1::CredentialKind;
use smtp_proto::{AUTH_LOGIN, AUTH_PLAIN};
use tonic::Code;

use super::Server;
use super::wire::{End, Wire};
use crate::reply::{BAD_CREDENTIAL, Reply};

/// The prompts of the mechanism LOGIN: `Username:` and `Password:` in base64.
const ASK_NAME: &str = "VXNlcm5hbWU6";
const ASK_PASSWORD: &str = "UGFzc3dvcmQ6";
const UNREADABLE: Reply = Reply::new(501, "5.5.2 the answer was cancelled, or is not in the mechanism's format");

/// Leads the mechanism's dialogue. `initial` is the first answer, if the command had one.
pub async fn read_password(wire: &mut Wire, mechanism: u64, initial: &str) -> Result<Result<String, Reply>, End> {
    let password = match mechanism {
        AUTH_PLAIN => ask(wire, "", initial).await?.and_then(|text| text.split('\0').nth(2).map(str::to_owned)),
        AUTH_LOGIN => match ask(wire, ASK_NAME, initial).await? {
            Some(_) => ask(wire, ASK_PASSWORD, "").await?,
            None => None,
        },
        _ => return Ok(Err(Reply::new(504, "5.5.4 use the mechanism PLAIN or LOGIN"))),
    };
    Ok(password.ok_or(UNREADABLE))
}

pub async fn verify(server: &Server, password: &str) -> Result<Caller, Reply> {
    let caller = Box::pin(server.edge.authenticate(password)).await.map_err(failure)?;
    if matches!(caller.kind, CredentialKind::Invite | CredentialKind::OperatorToken) {
        return Err(BAD_CREDENTIAL);
    }
    (server.sign_in)(caller).await.map_err(failure)
}

pub fn failure(error: ClientError) -> Reply {
    match error.code {
        Code::Unauthenticated | Code::InvalidArgument | Code::PermissionDenied | Code::NotFound => {
            BAD_CREDENTIAL.with(&error.message)
        }
        _ => Reply::new(454, "4.7.0 the credential cannot be checked now; try again later"),
    }
}

async fn ask(wire: &mut Wire, prompt: &'static str, given: &str) -> Result<Option<String>, End> {
    let mut answer = given.as_bytes().to_vec();
    if answer.is_empty() {
        wire.reply(&Reply::new(334, prompt)).await?;
        answer = wire.line().await?;
    }
    Ok(BASE64_STANDARD.decode(answer.trim_ascii()).ok().and_then(|bytes| String::from_utf8(bytes).ok()))
}
