//! Decides which host names belong to routes. Every other name is the gateway's own.
//!
//! A gateway cannot know all names under which its clients reach it. If routes could take any name, a tenant could take
//! one of those, and would receive the other tenants' credentials.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;

use conclave_types::ProjectId;
use http::header::HOST;
use http::{HeaderMap, Uri};

pub const RULE: &str =
    "must be a host name with a dot, of at most 253 ASCII letters, digits and hyphens, without a port";

/// The operator's list of names and wildcards. An empty list allows no route.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Domains(Arc<BTreeMap<String, Owner>>);

#[derive(Debug, PartialEq, Eq)]
enum Owner {
    AllProjects,
    Project(ProjectId),
    Gateway,
}

impl Domains {
    /// Returns the domain of a request, unless the request is for the gateway itself.
    pub fn of_request(&self, uri: &Uri, headers: &HeaderMap) -> Option<String> {
        if self.0.is_empty() {
            return None;
        }
        let domain = canonical(authority(uri, headers)?.split(':').next()?)?;
        (*self.owner(&domain) != Owner::Gateway).then_some(domain)
    }

    pub(crate) fn allow(&self, domain: &str, project: &str) -> bool {
        match self.owner(domain) {
            Owner::AllProjects => true,
            Owner::Project(owner) => owner.as_str() == project,
            Owner::Gateway => false,
        }
    }

    /// A wildcard covers one label, as in a certificate. An exact name takes precedence.
    fn owner(&self, domain: &str) -> &Owner {
        let by_wildcard = || self.0.get(&format!("*.{}", domain.split_once('.')?.1));
        self.0.get(domain).or_else(by_wildcard).unwrap_or(&Owner::Gateway)
    }
}

impl FromStr for Domains {
    type Err = String;

    fn from_str(text: &str) -> Result<Domains, String> {
        let mut domains = BTreeMap::new();
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let rule = "a list of NAME, NAME=PROJECT or !NAME, with names such as shop.example.com or *.example.net";
            let (name, owner) = parse_entry(entry).ok_or(rule)?;
            if domains.insert(name, owner).is_some() {
                return Err("a list that has each name once".into());
            }
        }
        Ok(Domains(Arc::new(domains)))
    }
}

/// Returns the host and port that the client asked for.
pub fn authority<'a>(uri: &'a Uri, headers: &'a HeaderMap) -> Option<&'a str> {
    uri.authority().map(|authority| authority.as_str()).or_else(|| headers.get(HOST)?.to_str().ok())
}

/// Returns a host name in lower case and without a final dot. Refuses IP addresses.
pub fn canonical(name: &str) -> Option<String> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.trim_matches('-') == label
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    let is_name = name.rsplit_once('.')?.1.starts_with(|first: char| first.is_ascii_alphabetic());
    (is_name && name.len() <= 253 && name.split('.').all(is_label)).then(|| name.to_ascii_lowercase())
}

fn parse_entry(entry: &str) -> Option<(String, Owner)> {
    let (name, owner) = match (entry.strip_prefix('!'), entry.split_once('=')) {
        (Some(name), _) => (name, Owner::Gateway),
        (None, Some((name, project))) => (name, Owner::Project(project.parse().ok()?)),
        (None, None) => (entry, Owner::AllProjects),
    };
    match name.strip_prefix("*.") {
        Some(parent) => Some((canonical(&format!("a.{parent}"))?.replacen('a', "*", 1), owner)),
        None => Some((canonical(name)?, owner)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_name_precedes_a_wildcard_which_covers_one_label() {
        let domains: Domains = "*.Apps.test, !api.apps.test, shop.apps.test=shop".parse().unwrap();
        let names = ["a.apps.test", "apps.test", "a.b.apps.test", "api.apps.test", "shop.apps.test"];
        assert_eq!(names.map(|name| domains.allow(name, "other")), [true, false, false, false, false]);
        assert!(domains.allow("shop.apps.test", "shop"));
    }

    #[test]
    fn addresses_bare_names_and_repeats_are_refused() {
        for text in ["*", "localhost", "127.0.0.1", "*.0.0.1", "a.test:80", "a.*.test", "a.test=", "a.test,!a.test"] {
            assert!(text.parse::<Domains>().is_err(), "{text}");
        }
    }
}
