//! Limits the images that a project may fetch or push.
//!
//! An engine uses its machine's own logins and network for every project. A tenant's login is no proof of access,
//! because a kubelet tries the node's logins too. So only the operator can allow a repository that might be private.

use std::str::FromStr;

use crate::BackendError;
use crate::reference::Reference;

/// The starts of the repositories that are public: Docker's official images, and those that MeshAgent's programs name.
const PUBLIC: [&str; 3] =
    ["docker.io/library/", "docker.io/meshagent/", "us-central1-docker.pkg.dev/meshagent-public/"];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedImages {
    /// The operator's list of repositories.
    entries: Vec<Entry>,
    /// Single images that an empty list allows beside the [`PUBLIC`] ones and those below `localhost/`.
    offered: Vec<Reference>,
    /// True if an empty list does not allow the images below `localhost/`.
    hides_local: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// A repository, or the start of several if it ends in a slash.
    pattern: String,
    project: Option<String>,
}

impl AllowedImages {
    /// Adds the images that the operator runs in place of others.
    pub fn offering<'a>(self, images: impl Iterator<Item = &'a String>) -> Self {
        Self { offered: images.filter_map(|image| Reference::parse(image).ok()).collect(), ..self }
    }

    /// Podman puts every image without a registry below `localhost/`, so that name shows no intent to share it.
    pub(crate) fn on_podman(self) -> Self {
        Self { hides_local: true, ..self }
    }

    pub(crate) fn check(&self, project: &str, image: &Reference) -> Result<(), BackendError> {
        let repository = image.repository();
        let allows = |Entry { pattern, project: owner }: &Entry| {
            owner.as_ref().is_none_or(|owner| owner == project)
                && (repository == *pattern || (pattern.ends_with('/') && repository.starts_with(pattern)))
        };
        let needs_no_list = PUBLIC.iter().any(|start| repository.starts_with(start))
            || self.offered.contains(image)
            || (image.is_local() && !self.hides_local);
        if (self.entries.is_empty() && needs_no_list) || self.entries.iter().any(allows) {
            return Ok(());
        }
        Err(image.missing(format!("the setting containers.allowed_images lacks {repository} for this project")))
    }
}

impl FromStr for AllowedImages {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty()).map(parse_entry);
        let rule = "a list of NAME or NAME=PROJECT, with names without a tag, such as python or docker.io/*";
        Ok(Self { entries: entries.collect::<Option<_>>().ok_or(rule)?, ..Self::default() })
    }
}

fn parse_entry(entry: &str) -> Option<Entry> {
    let (name, project) = entry.split_once('=').map_or((entry, None), |(name, project)| (name, Some(project.into())));
    let repository = |name: &str| Reference::parse(&format!("{name}:tag")).ok().map(|image| image.repository());
    let pattern = match name.strip_suffix("/*") {
        Some(start) => repository(&format!("{start}/a/b"))?.strip_suffix("a/b")?.to_owned(),
        None => repository(name)?,
    };
    Some(Entry { pattern, project })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_list_only_images_that_cannot_be_private_and_offered_ones_are_allowed() {
        let offered = ["hub.test/agents:1".to_owned()];
        let allows = |list: &str, image: &str| {
            let list = list.parse::<AllowedImages>().unwrap().offering(offered.iter());
            list.check("shop", &Reference::parse(image).unwrap()).is_ok()
        };
        for image in ["python:3", "localhost/app", "meshagent/cli:default", "hub.test/agents:1"] {
            assert_eq!([allows("", image), allows("team/*", image)], [true, false], "{image}");
        }
        for image in ["team/app", "ghcr.io/library/app", "localhost:5000/app", "10.0.0.1/app", "hub.test/agents:2"] {
            assert!(!allows("", image), "{image}");
        }
    }

    #[test]
    fn local_image_needs_the_list_on_podman() {
        let image = Reference::parse("localhost/app").unwrap();
        let allows = |list: &str| list.parse::<AllowedImages>().unwrap().on_podman().check("shop", &image).is_ok();
        assert_eq!(["", "localhost/*"].map(allows), [false, true]);
    }

    #[test]
    fn project_may_name_only_the_listed_repositories() {
        let list: AllowedImages = "python, team/*, hub.test/shop/*=shop".parse().unwrap();
        let images = ["docker.io/python:3", "python2", "team/a", "teams/a", "hub.test/shop/a", "hub.test:443/shop/a"];
        let allowed = |project| images.map(|image| list.check(project, &Reference::parse(image).unwrap()).is_ok());
        assert_eq!(allowed("shop"), [true, false, true, false, true, false]);
        assert_eq!(allowed("other"), [true, false, true, false, false, false]);
        assert!(["python:3", "*", "a*"].iter().all(|text| text.parse::<AllowedImages>().is_err()));
    }
}
