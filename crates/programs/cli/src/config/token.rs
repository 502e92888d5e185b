//! The cluster token as the operator gave it.
//!
//! Invisible characters around a token, such as a byte order mark or a line end, are not part of it. But versions up to
//! 0.2.0 kept them, and a cluster's keys and secrets derive from the exact bytes with which it was founded. A token with
//! such characters therefore has two forms. A data folder or a backup opens with the form that it was created with.
//! `conclave cluster-token` accepts both, and everything else uses the trimmed form.

use std::path::Path;
use std::str::FromStr;

use conclave_cluster::{ClusterToken, DataFolder, TokenError};
use conclave_types::text::trim_invisible;

use super::HostConfig;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenToken {
    /// The form to use unless stored data has the other one.
    preferred: ClusterToken,
    /// The form with the invisible characters. `None` if there is nothing to decide.
    literal: Option<ClusterToken>,
}

impl GivenToken {
    /// Takes the decoded `text`, and the `literal` reading of the same input by versions up to 0.2.0.
    pub(super) fn new(text: &str, literal: Option<&str>) -> Result<GivenToken, TokenError> {
        let literal: Option<ClusterToken> = literal.and_then(|literal| literal.parse().ok());
        // A token may be long enough only with its invisible characters.
        let preferred = ClusterToken::from_str(trim_invisible(text)).or_else(|error| literal.clone().ok_or(error))?;
        Ok(GivenToken { literal: literal.filter(|literal| *literal != preferred), preferred })
    }

    /// Returns the forms that the token may have, the preferred one first.
    pub fn forms(&self) -> Vec<ClusterToken> {
        std::iter::once(self.preferred.clone()).chain(self.literal.clone()).collect()
    }

    pub fn from_file(path: &str) -> Result<GivenToken, String> {
        super::parse::token_file(path).map_err(|rule| format!("it must be {rule}"))
    }

    /// Adds the token to which the cluster is changing, in its trimmed form.
    pub fn with_next(self, next: Option<GivenToken>) -> GivenToken {
        let add = |token: ClusterToken| token.with_next(next.as_ref().map(|next| next.preferred.clone()));
        GivenToken { preferred: add(self.preferred), literal: self.literal.map(add) }
    }

    pub(crate) fn preferred(&self) -> &ClusterToken {
        &self.preferred
    }

    /// Keeps only the form with which the data folder was created, if there is such a folder.
    pub(super) fn narrowed_by_folder(self, data: &Path) -> GivenToken {
        let Some(literal) = &self.literal else { return self };
        let opens = |token: &&ClusterToken| DataFolder::open_for_recovery(data, token).is_ok();
        let found = [&self.preferred, literal].into_iter().find(opens).cloned();
        if found.as_ref() == Some(literal) {
            eprintln!(
                "notice: the data folder was created with the invisible characters around the cluster token, which \
                 other nodes and commands drop; gateways work once you have changed the token, as docs/tls.md describes"
            );
        }
        found.map_or(self, |preferred| GivenToken { preferred, literal: None })
    }
}

impl FromStr for GivenToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<GivenToken, TokenError> {
        GivenToken::new(text, Some(text))
    }
}

impl HostConfig {
    pub fn token_forms(&self) -> Vec<ClusterToken> {
        self.given_token.forms()
    }
}

#[cfg(test)]
mod tests {
    use conclave_cluster::Origin;

    use super::*;
    use crate::config::load_host;
    use crate::flags::HostFlags;

    const TOKEN: &str = "the token of the tests";

    /// Returns the token of a host whose environment has one variable.
    fn token_of_host(data: &Path, variable: &str, value: &str) -> ClusterToken {
        let flags = HostFlags::default().with(&crate::config::options::HOST_DATA, data.display());
        load_host(&flags, &[(variable.to_owned(), value.to_owned())]).unwrap().cluster.token
    }

    fn utf16(text: &str) -> Vec<u8> {
        text.encode_utf16().flat_map(u16::to_le_bytes).collect()
    }

    #[test]
    fn invisible_characters_count_only_for_a_folder_that_was_created_with_them() {
        for literal in [format!("\u{feff}{TOKEN}"), format!("{TOKEN}\r\n"), format!(" {TOKEN}\u{200b}")] {
            for founding in [TOKEN, &literal] {
                let data = tempfile::tempdir().unwrap();
                let load = || token_of_host(data.path(), "CONCLAVE_CLUSTER_TOKEN", &literal);
                assert_eq!(load(), TOKEN.parse().unwrap(), "a new folder with {literal:?}");
                DataFolder::open(data.path(), &founding.parse().unwrap(), Origin::Joined).unwrap();
                assert_eq!(load(), founding.parse().unwrap(), "founded with {founding:?}");
            }
        }
    }

    #[test]
    fn token_file_is_decoded_and_keeps_the_reading_of_released_versions() {
        let marked = format!("\u{feff}{TOKEN}");
        let file = tempfile::NamedTempFile::new().unwrap();
        for (bytes, literal) in [
            (format!("{TOKEN}\n").into_bytes(), None),
            (format!("{marked}\r\n").into_bytes(), Some(marked.clone())),
            (utf16(&format!("{marked}\r\n")), None),
        ] {
            std::fs::write(&file, &bytes).unwrap();
            let expected =
                GivenToken { preferred: TOKEN.parse().unwrap(), literal: literal.map(|text| text.parse().unwrap()) };
            assert_eq!(crate::config::read_token_file(file.path().to_str().unwrap()).unwrap(), expected, "{bytes:?}");
        }
    }

    #[test]
    fn token_that_is_long_enough_only_with_its_line_end_keeps_it() {
        const LITERAL: &str = "fifteen bytes..\n";
        assert_eq!(LITERAL.parse(), Ok(GivenToken { preferred: LITERAL.parse().unwrap(), literal: None }));
    }

    #[test]
    fn configuration_file_in_utf16_gives_the_same_token() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, utf16(&format!("\u{feff}[cluster]\r\ntoken = '{TOKEN}'\r\n"))).unwrap();
        let mut flags = HostFlags::default();
        flags.config = Some(file.path().to_owned());
        assert_eq!(load_host(&flags, &[]).unwrap().cluster.token, TOKEN.parse().unwrap());
    }
}
