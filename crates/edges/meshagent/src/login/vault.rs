//! Keeps API keys for logins in the [vault](conclave_edge::vault), where tickets open them.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::Edge;
use conclave_edge::vault::new_secret;
use conclave_types::ProjectId;
use serde::{Deserialize, Serialize};

/// The kinds of tickets. A ticket's text is the kind's prefix, the project, `_` and 48 random digits.
#[derive(Clone, Copy)]
pub enum Ticket {
    Code,
    Access,
    Refresh,
}

#[derive(Default, Serialize, Deserialize)]
pub struct Contents {
    pub key: String,
    /// The parameters of the authorization request.
    pub client_id: String,
    pub redirect_uri: String,
    pub code_challenge: String,
}

pub type Slot = conclave_edge::vault::Slot<Contents>;

impl Ticket {
    pub fn lifetime(self) -> Duration {
        Duration::from_secs(match self {
            Ticket::Code => 300,
            Ticket::Access => 8 * 3_600,
            Ticket::Refresh => 30 * 86_400,
        })
    }

    /// Stores `contents`, and returns the new ticket that opens them.
    pub async fn issue(self, edge: &Edge, project: &str, contents: &Contents) -> Result<String, ClientError> {
        let text = format!("{}{project}_{}", self.prefix(), new_secret()?);
        Slot::new(edge, project, &text).write(contents, self.lifetime()).await?;
        Ok(text)
    }

    /// Returns the slot of a ticket, or `None` if `text` is no ticket of this kind.
    pub fn slot(self, edge: &Edge, text: &str) -> Option<Slot> {
        let (project, _) = text.strip_prefix(self.prefix())?.split_once('_')?;
        project.parse::<ProjectId>().is_ok().then(|| Slot::new(edge, project, text))
    }

    fn prefix(self) -> &'static str {
        match self {
            Ticket::Code => "code.",
            Ticket::Access => "login.",
            Ticket::Refresh => "refresh.",
        }
    }
}
