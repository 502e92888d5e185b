//! Checks mail addresses, and the domains in which projects may have them.

use std::str::FromStr;

use conclave_types::ProjectId;

pub const MAILBOX_RULE: &str = "must be NAME@DOMAIN, with at most 254 ASCII letters, digits and ._+-";
const NAME_SIGNS: &str = "!#$%&'*+-/=?^_`{|}~";
const MAX_ADDRESS_BYTES: usize = 254;
/// Names that speak for a whole domain. Certificate authorities send their proofs of ownership to some of them.
const RESERVED_NAMES: [&str; 6] = ["abuse", "admin", "administrator", "hostmaster", "postmaster", "webmaster"];

/// The cluster's mail domains, each with the project that it is reserved for. An empty list allows no new mailbox.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Domains {
    listed: Vec<(String, Option<ProjectId>)>,
    is_unrestricted: bool,
}

impl Domains {
    /// Allows every domain to every project, which suits only a cluster for development.
    pub fn unrestricted() -> Domains {
        Domains { listed: Vec::new(), is_unrestricted: true }
    }

    pub fn is_empty(&self) -> bool {
        self.listed.is_empty()
    }

    /// Returns the name under which the cluster appears to other mail servers.
    pub(crate) fn host_name(&self) -> &str {
        self.listed.first().map_or("localhost", |(domain, _)| domain.as_str())
    }

    pub(crate) fn contain(&self, address: &str) -> bool {
        !self.owners(address).is_empty()
    }

    /// True if the project may create a mailbox with this address.
    pub(crate) fn allow(&self, address: &str, project: &str) -> bool {
        self.is_unrestricted || self.owners(address).iter().any(|owner| owner.is_none_or(|owner| owner == project))
    }

    /// True if an existing mailbox works. Only a list that leaves out its domain ends it.
    pub(crate) fn keep(&self, address: &str, project: &str) -> bool {
        self.is_empty() || self.allow(address, project)
    }

    /// True if only the operator may take this address, because all projects share its domain.
    pub(crate) fn reserve(&self, address: &str) -> bool {
        let name = address.split('@').next().unwrap_or_default();
        RESERVED_NAMES.contains(&name) && self.owners(address).contains(&None)
    }

    fn owners(&self, address: &str) -> Vec<Option<&str>> {
        let wanted = address.rsplit('@').next().unwrap_or_default();
        let entries = self.listed.iter().filter(|(domain, _)| domain.eq_ignore_ascii_case(wanted));
        entries.map(|(_, project)| project.as_ref().map(|project| project.as_str())).collect()
    }
}

impl FromStr for Domains {
    type Err = String;

    fn from_str(text: &str) -> Result<Domains, String> {
        let rule = || "a list of DOMAIN or DOMAIN=PROJECT, such as mail.example.com".to_owned();
        let mut domains = Vec::new();
        for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let (domain, project) = entry.split_once('=').map_or((entry, None), |(domain, id)| (domain, Some(id)));
            of_mailbox(&format!("a@{domain}")).ok_or_else(rule)?;
            let project = project.map(str::parse::<ProjectId>).transpose().map_err(|_| rule())?;
            domains.push((domain.to_ascii_lowercase(), project));
        }
        Ok(Domains { listed: domains, is_unrestricted: false })
    }
}

/// True for an address that can stand in an SMTP command or a header as it is (RFC 5321 and 6531).
pub fn is_valid(address: &str) -> bool {
    let Some((name, domain)) = address.rsplit_once('@') else { return false };
    address.len() <= MAX_ADDRESS_BYTES && (is_dotted(name, NAME_SIGNS) || is_quoted(name)) && is_dotted(domain, "-_")
}

/// Puts back the quotes that the parser of commands has removed.
pub fn quoted(address: &str) -> String {
    match address.rsplit_once('@') {
        Some((name, domain)) if !is_dotted(name, NAME_SIGNS) => {
            format!("\"{}\"@{domain}", name.replace('\\', r"\\").replace('"', "\\\""))
        }
        _ => address.to_owned(),
    }
}

/// Returns up to three addresses that remain without tags: `a+b@` and `a@` for `a+b+c@`.
pub fn untagged(address: &str) -> Vec<String> {
    let (name, domain) = address.rsplit_once('@').unwrap_or_default();
    let mut bases: Vec<_> =
        name.match_indices('+').take(3).map(|(end, _)| format!("{}@{domain}", &name[..end])).collect();
    bases.reverse();
    bases
}

fn is_dotted(text: &str, signs: &str) -> bool {
    let is_allowed = |c: char| {
        c.is_ascii_alphanumeric() || signs.contains(c) || !(c.is_ascii() || c.is_control() || c.is_whitespace())
    };
    text.split('.').all(|part| !part.is_empty() && part.chars().all(is_allowed))
}

fn is_quoted(name: &str) -> bool {
    let Some(text) = name.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else { return false };
    !text.replace(r"\\", "").replace("\\\"", "").contains(|c: char| c.is_control() || "\"\\<>".contains(c))
}

/// Returns the address in the form that a mailbox has, or `None` if no mailbox can have it.
pub fn of_mailbox(address: &str) -> Option<String> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "@._+-".contains(c);
    (is_valid(address) && address.chars().all(is_allowed)).then(|| address.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_cannot_carry_a_line_end_or_a_second_address() {
        let long = format!("{}@a.test", "a".repeat(250));
        for bad in [
            "",
            "a",
            "@a.test",
            "a@",
            "a@b@c.test",
            "a@a.test\r\nBcc: b",
            "<a@a.test>",
            "a@a.test.",
            "\"a\r\nb\"@a.test",
            "\"a\" \"b\"@a.test",
            &long,
        ] {
            assert!(!is_valid(bad), "{bad:?}");
        }
        assert!(is_valid("SRS0=a/b@a.test") && of_mailbox("SRS0=a/b@a.test").is_none());
        assert_eq!(of_mailbox("Help+EU@A.test").as_deref(), Some("help+eu@a.test"));
    }

    #[test]
    fn empty_list_allows_no_new_mailbox_and_keeps_the_existing_ones() {
        let verdicts =
            |domains: Domains| [Domains::allow, Domains::keep].map(|rule| rule(&domains, "a@a.test", "shop"));
        assert_eq!(verdicts(Domains::default()), [false, true]);
        assert_eq!(verdicts("".parse().unwrap()), [false, true]);
        assert_eq!(verdicts("b.test".parse().unwrap()), [false, false]);
        assert_eq!(verdicts(Domains::unrestricted()), [true, true]);
    }

    #[test]
    fn project_has_only_the_shared_domains_and_its_own() {
        let domains: Domains = "All.test, shop.test=shop".parse().unwrap();
        let allowed = |project: &str| ["a@all.test", "a@shop.test", "a@x.all.test"].map(|a| domains.allow(a, project));
        assert_eq!([allowed("shop"), allowed("other")], [[true, true, false], [true, false, false]]);
        assert!(domains.reserve("admin@all.test") && !domains.reserve("admin@shop.test"));
        assert!("a b".parse::<Domains>().is_err() && "a.test=".parse::<Domains>().is_err());
    }
}
