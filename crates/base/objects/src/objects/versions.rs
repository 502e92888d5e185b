//! Lists the versions that a bucket with versioning keeps of replaced and deleted objects.

use super::{Objects, within};
use crate::ObjectError;
use crate::xml::{self, Element};

/// One write or deletion of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    pub id: String,
    /// By the store's clock, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// `None` for a deletion.
    pub size_bytes: Option<u64>,
}

/// The place at which a listing of versions continues. The default is its start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VersionMarker {
    key: String,
    id: String,
}

#[derive(Debug, PartialEq, Eq)]
pub struct VersionPage {
    /// With their keys. The versions of one key go from the newest to the oldest.
    pub versions: Vec<(String, Version)>,
    pub next: Option<VersionMarker>,
}

impl Objects {
    pub async fn versions(&self, after: &VersionMarker) -> Result<VersionPage, ObjectError> {
        let bucket = &self.clients.bucket;
        let mut query = vec![("prefix", &*bucket.prefix), ("key-marker", &after.key), ("version-id-marker", &after.id)];
        query.retain(|(_, value)| !value.is_empty());
        query.push(("versions", ""));
        VersionPage::parse(&within(self.time_limit(), bucket.get(None, &query)).await?.root()?, &bucket.prefix)
    }

    /// True if the bucket has versioning, and shows no lifecycle rule that removes these objects' former versions.
    pub async fn keeps_deleted_objects(&self) -> Result<bool, ObjectError> {
        let bucket = &self.clients.bucket;
        // A refusal means that the store lacks the feature, or that the credential may not ask.
        let setting = async |name| {
            within(self.time_limit(), bucket.get(None, &[(name, "")])).await.map(|got| got.root().unwrap_or_default())
        };
        Ok(setting("versioning").await?.texts(["Status"])? == ["Enabled"]
            && !removes_former_versions(&setting("lifecycle").await?, &bucket.prefix)?)
    }
}

impl VersionPage {
    fn parse(listing: &Element, prefix: &str) -> Result<VersionPage, ObjectError> {
        if listing.name != "ListVersionsResult" {
            return Err(ObjectError::Refused("the store does not list versions".into()));
        }
        let mut versions = Vec::new();
        for child in listing.children()?.iter().filter(|child| matches!(&*child.name, "Version" | "DeleteMarker")) {
            let [key, id, time, size] = child.texts(["Key", "VersionId", "LastModified", "Size"])?;
            let size_bytes = (child.name == "Version").then(|| size.parse()).transpose().map_err(xml::malformed)?;
            let version = Version { id, time_ms: xml::time_ms(&time)?, size_bytes };
            versions.extend(key.strip_prefix(prefix).map(|key| (key.to_owned(), version)));
        }
        let [is_truncated, key, id] = listing.texts(["IsTruncated", "NextKeyMarker", "NextVersionIdMarker"])?;
        if is_truncated == "true" && key.is_empty() {
            return Err(xml::malformed("a listing of versions does not say where it continues"));
        }
        Ok(VersionPage { versions, next: (is_truncated == "true").then_some(VersionMarker { key, id }) })
    }
}

fn removes_former_versions(lifecycle: &Element, prefix: &str) -> Result<bool, ObjectError> {
    for rule in lifecycle.children()? {
        let [status, expiration, own_prefix] = rule.texts(["Status", "NoncurrentVersionExpiration", "Prefix"])?;
        let filter = rule.children()?.into_iter().find(|child| child.name == "Filter").unwrap_or_default();
        let [filter_prefix, tag] = filter.texts(["Prefix", "Tag"])?;
        let applies = tag.is_empty() && prefix.starts_with(&own_prefix) && prefix.starts_with(&filter_prefix);
        if applies && status == "Enabled" && !expiration.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn root(text: &str) -> Element {
        Element::root(text.as_bytes()).unwrap()
    }

    #[test]
    fn page_has_writes_deletions_and_its_continuation() {
        let listing = root(
            r#"<?xml version="1.0"?><ListVersionsResult xmlns="a"><KeyMarker/><IsTruncated>true</IsTruncated>
            <NextKeyMarker>p/a&amp;b</NextKeyMarker><NextVersionIdMarker>1</NextVersionIdMarker>
            <DeleteMarker><Key>p/a&amp;b</Key><VersionId>2</VersionId><Size>0</Size>
                <LastModified>1970-01-01T00:00:02Z</LastModified></DeleteMarker>
            <Version><Key>p/a&amp;b</Key><VersionId>1</VersionId><Size>7</Size>
                <LastModified>1970-01-01T00:00:01.500Z</LastModified></Version></ListVersionsResult>"#,
        );
        let version = |id: &str, time_ms, size_bytes| ("a&b".into(), Version { id: id.into(), time_ms, size_bytes });
        let versions = vec![version("2", 2_000, None), version("1", 1_500, Some(7))];
        let next = Some(VersionMarker { key: "p/a&b".into(), id: "1".into() });
        assert_eq!(VersionPage::parse(&listing, "p/"), Ok(VersionPage { versions, next }));
        for other in ["", "<ListBucketResult></ListBucketResult>"] {
            assert!(VersionPage::parse(&root(other), "").is_err());
        }
    }

    #[test]
    fn only_an_enabled_rule_for_the_prefix_removes_former_versions() {
        let removal = "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays></NoncurrentVersionExpiration>";
        for (status, filter, action, expected) in [
            ("Enabled", "<Filter/>", removal, true),
            ("Enabled", "<Filter><Prefix>p/</Prefix></Filter>", removal, true),
            ("Enabled", "<Filter><Prefix>logs/</Prefix></Filter>", removal, false),
            ("Disabled", "", removal, false),
            ("Enabled", "", "<Expiration><Days>3</Days></Expiration>", false),
        ] {
            let rules = root(&format!("<Rules><Rule><Status>{status}</Status>{filter}{action}</Rule></Rules>"));
            assert_eq!(removes_former_versions(&rules, "p/q/"), Ok(expected), "{status} {filter} {action}");
        }
    }
}
