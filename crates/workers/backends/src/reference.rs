//! Names of images.

use std::fmt;

use crate::{BackendError, Credential};

const DOCKER_HUB: &str = "docker.io";
/// Leaves room for a project's prefix in the 255 bytes that engines allow.
const MAX_REPOSITORY_BYTES: usize = 190;

/// The full name of an image. An engine can mistake it neither for an image id nor for a path on its machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    pub registry: String,
    pub path: String,
    /// A tag, or a digest `sha256:…`.
    pub version: String,
}

impl Reference {
    pub fn parse(text: &str) -> Result<Self, BackendError> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"));
        let (registry, path) =
            name.split_once('/').filter(|(first, _)| is_registry(first)).unwrap_or((DOCKER_HUB, name));
        let is_digest =
            |text: &str| text.strip_prefix("sha256:").is_some_and(|hex| hex.len() == 64 && is_part(hex, ""));
        let is_valid = name.len() <= MAX_REPOSITORY_BYTES
            && path.split('/').all(|part| is_part(part, "._-"))
            && tag.len() <= 128
            && is_part(&tag.to_ascii_lowercase(), "._-")
            && digest.is_none_or(is_digest);
        if !is_valid {
            let form = format!("[registry.example/]name[:tag], in lower case and at most {MAX_REPOSITORY_BYTES} bytes");
            return Err(BackendError::invalid("image", format!("`{text:.200}` must have the form {form}")));
        }
        let library = if registry == DOCKER_HUB && !path.contains('/') { "library/" } else { "" };
        Ok(Self { registry: registry.into(), path: format!("{library}{path}"), version: digest.unwrap_or(tag).into() })
    }

    /// True if the name belongs to no registry.
    pub fn is_local(&self) -> bool {
        self.registry == "localhost"
    }

    pub fn repository(&self) -> String {
        format!("{}/{}", self.registry, self.path)
    }

    /// Returns the name as people write it, without Docker Hub's prefixes.
    pub fn familiar(&self) -> String {
        let full = self.to_string();
        full.strip_prefix("docker.io/library/").or(full.strip_prefix("docker.io/")).unwrap_or(&full).to_owned()
    }

    /// True if `registry` is this image's, which people also write as a URL.
    pub fn is_at(&self, registry: &str) -> bool {
        let host = registry.rsplit("://").next().and_then(|rest| rest.split('/').next());
        host.is_some_and(|host| host == self.registry || self.registry == DOCKER_HUB && host.ends_with(".docker.io"))
    }

    pub fn credential<'a>(&self, credentials: &'a [Credential]) -> Option<&'a Credential> {
        let named = credentials.iter().find(|credential| self.is_at(&credential.registry));
        named.or_else(|| credentials.iter().find(|credential| credential.registry.is_empty()))
    }

    pub fn missing(&self, reason: impl Into<String>) -> BackendError {
        BackendError::NoImage { image: self.familiar(), reason: reason.into() }
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.version.contains(':') { '@' } else { ':' };
        write!(out, "{}{separator}{}", self.repository(), self.version)
    }
}

/// A host needs a dot, because Podman reads `dir:1/x` as a folder.
fn is_registry(text: &str) -> bool {
    let (host, port) = text.split_once(':').unwrap_or((text, "443"));
    (host == "localhost" || host.contains('.')) && is_part(host, ".-") && port.parse::<u16>().is_ok()
}

fn is_part(text: &str, separators: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    text.starts_with(is_plain) && text.chars().all(|letter| is_plain(letter) || separators.contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_completed_and_paths_are_refused() {
        for (text, full) in [
            ("busybox", "docker.io/library/busybox:latest"),
            ("team/app:V1", "docker.io/team/app:V1"),
            ("registry.test:5000/app", "registry.test:5000/app:latest"),
        ] {
            assert_eq!(Reference::parse(text).unwrap().to_string(), full);
        }
        for text in ["", "App", "a b", "dir:1/x", "docker-archive:/a.tar", "a/../b", "a:", "a@sha256:1", "é"] {
            assert!(Reference::parse(text).is_err(), "{text}");
        }
    }
}
