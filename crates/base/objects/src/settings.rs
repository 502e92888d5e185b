//! Builds an S3 client from a URL and the `AWS_*` environment variables.

use std::collections::HashMap;
use std::str::FromStr;

use object_store::RetryConfig;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::client::HttpClient;

use crate::bucket::Bucket;
use crate::transport::Transport;
use crate::trust::Trust;

const DEFAULT_REGION: &str = "us-east-1";
/// Number of times that a failed request is repeated. Callers retry for longer.
const RETRIES: usize = 2;
/// The sets of variables that each name a source of credentials. Without one, `object_store` would silently use the
/// identity of the machine.
const CREDENTIALS: [&[Key]; 5] = [
    &[Key::AccessKeyId, Key::SecretAccessKey],
    &[Key::WebIdentityTokenFile, Key::RoleArn],
    &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile],
    &[Key::ContainerCredentialsRelativeUri],
    &[Key::MetadataEndpoint],
];

/// `s3://BUCKET` or `s3://BUCKET/PREFIX`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoreUrl {
    bucket: String,
    pub(crate) prefix: String,
}

/// The reason why the settings of a store are unusable. It never contains a credential.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("the object store has no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, see docs/files.md")]
    NoCredentials,
    #[error("{variable} must be {rule}")]
    VariableInvalid { variable: String, rule: &'static str },
    #[error("the AWS_* variables of the object store are not valid: {0}")]
    Refused(String),
}

impl FromStr for StoreUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<StoreUrl, String> {
        let path = text.strip_prefix("s3://").map(|path| path.trim_end_matches('/'));
        let path = path.filter(|path| path.split('/').all(is_plain_name));
        let path = path.ok_or("s3://BUCKET or s3://BUCKET/PREFIX, with names of letters, digits, `.`, `_` and `-`")?;
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        Ok(StoreUrl { bucket: bucket.to_owned(), prefix: prefix.to_owned() })
    }
}

/// Builds the usual client, and one that adds a checksum to each write and deletes objects one by one. Makes no request.
pub fn clients(url: &StoreUrl, environment: &[(String, String)]) -> Result<(Bucket, AmazonS3), OpenError> {
    let mut settings = HashMap::new();
    for (variable, value) in environment.iter().filter(|(variable, _)| variable.starts_with("AWS_")) {
        // A Kubernetes Secret that was made from a file often ends in a line break.
        let value = value.trim();
        if let Ok(key) = variable.to_ascii_lowercase().parse::<Key>()
            && !value.is_empty()
        {
            check(&key, value).map_err(|rule| OpenError::VariableInvalid { variable: variable.clone(), rule })?;
            settings.insert(key, value);
        }
    }
    if !CREDENTIALS.iter().any(|keys| keys.iter().all(|key| settings.contains_key(key))) {
        return Err(OpenError::NoCredentials);
    }
    let builder =
        settings.into_iter().fold(AmazonS3Builder::new(), |builder, (key, text)| builder.with_config(key, text));
    let region = builder.get_config_value(&Key::Region).unwrap_or_else(|| DEFAULT_REGION.to_owned());
    let transport = Transport::new(Trust::new(environment))?;
    let usual = builder
        .with_region(&region)
        .with_bucket_name(&url.bucket)
        .with_retry(RetryConfig { max_retries: RETRIES, ..RetryConfig::default() })
        .with_http_connector(transport.clone());
    let other = usual.clone().with_checksum_algorithm(Checksum::SHA256).with_disable_bulk_delete(true);
    let build = |builder: AmazonS3Builder| builder.build().map_err(|error| OpenError::Refused(error.to_string()));
    let prefix = if url.prefix.is_empty() { String::new() } else { format!("{}/", url.prefix) };
    Ok((Bucket { client: build(usual)?, http: HttpClient::new(transport), region, prefix }, build(other)?))
}

/// Refuses the values that could not be part of a request.
fn check(key: &Key, value: &str) -> Result<(), &'static str> {
    let is_url = || value.parse::<http::Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    match key {
        Key::Endpoint | Key::S3Endpoint | Key::MetadataEndpoint if !is_url() => Err("an http:// or https:// URL"),
        Key::Region | Key::DefaultRegion if !is_plain_name(value) => Err("a name such as eu-west-1"),
        Key::AccessKeyId | Key::Token if !value.bytes().all(|byte| byte.is_ascii_graphic()) => Err("printable ASCII"),
        _ => Ok(()),
    }
}

fn is_plain_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_needs_a_bucket_and_plain_names() {
        assert_eq!("s3://b/c/d/".parse::<StoreUrl>(), Ok(StoreUrl { bucket: "b".into(), prefix: "c/d".into() }));
        for text in ["", "b", "s3://", "s3:///c", "s3://b/../c", "s3://b//c", "s3://key:secret@b", "https://b"] {
            assert!(text.parse::<StoreUrl>().is_err(), "{text}");
        }
    }

    #[test]
    fn missing_credentials_and_invalid_variables_are_named() {
        let error = |variable: &str, value: &str| {
            clients(&"s3://b".parse().unwrap(), &[(variable.into(), value.into())]).err().unwrap().to_string()
        };
        assert!(error("AWS_ACCESS_KEY_ID", "a").contains("AWS_SECRET_ACCESS_KEY"));
        assert_eq!(error("AWS_ENDPOINT_URL", "store:9000"), "AWS_ENDPOINT_URL must be an http:// or https:// URL");
        assert_eq!(error("AWS_ACCESS_KEY_ID", "a\nb"), "AWS_ACCESS_KEY_ID must be printable ASCII");
    }
}
