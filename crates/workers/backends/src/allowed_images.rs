//! Limits the images that a project may fetch. A machine's own login at a registry serves every project.

use std::str::FromStr;

use crate::BackendError;
use crate::reference::Reference;

/// The operator's list of repositories. An empty one allows all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedImages(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// A repository, or the start of several if it ends in a slash.
    pattern: String,
    project: Option<String>,
}

impl AllowedImages {
    pub(crate) fn check(&self, project: &str, image: &Reference) -> Result<(), BackendError> {
        let repository = image.repository();
        let allows = |Entry { pattern, project: owner }: &Entry| {
            owner.as_ref().is_none_or(|owner| owner == project)
                && (repository == *pattern || (pattern.ends_with('/') && repository.starts_with(pattern)))
        };
        if self.0.is_empty() || self.0.iter().any(allows) {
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
        entries.collect::<Option<_>>().map(Self).ok_or_else(|| rule.into())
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
    fn project_may_name_only_the_listed_repositories() {
        let list: AllowedImages = "python, team/*, hub.test/shop/*=shop".parse().unwrap();
        let images = ["docker.io/python:3", "python2", "team/a", "teams/a", "hub.test/shop/a", "hub.test:443/shop/a"];
        let allowed = |project| images.map(|image| list.check(project, &Reference::parse(image).unwrap()).is_ok());
        assert_eq!(allowed("shop"), [true, false, true, false, true, false]);
        assert_eq!(allowed("other"), [true, false, true, false, false, false]);
        assert!(["python:3", "*", "a*"].iter().all(|text| text.parse::<AllowedImages>().is_err()));
    }
}
