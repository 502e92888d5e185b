//! Flags that carry a key, a token or another credential.

use std::fmt;
use std::path::PathBuf;

use clap::Args;

/// A key, token or secret value from the command line. `Debug` output omits the text.
#[derive(Clone)]
pub struct SecretText(pub String);

impl From<String> for SecretText {
    fn from(text: String) -> Self {
        SecretText(text)
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretText")
    }
}

/// The credential that a command acts on, given as an argument or in a file.
#[derive(Debug, Clone, Args)]
#[group(id = "credential_source", multiple = false)]
pub struct CredentialArgs {
    /// The credential as text; --file keeps it out of the shell's history
    pub credential: Option<SecretText>,
    /// File that contains the credential; - is standard input
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
}
