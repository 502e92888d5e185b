//! Lets the scripts of other sites read a route's files. Does no I/O.

use conclave_proto::v1::{RouteCorsRule, RouteFiles};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use http::{HeaderMap, HeaderName, HeaderValue, Uri, header};
use prost::Message;

const FIELD: &str = "rules.files.cors_rules";
const MAX_RULES: usize = 8;
const MAX_RULE_BYTES: usize = 512;

/// Also gives each origin the spelling that browsers send.
pub fn check(rules: &mut [RouteCorsRule]) -> Result<()> {
    check_size(FIELD, MAX_RULES, rules.len())?;
    for rule in rules {
        check_size(FIELD, MAX_RULE_BYTES, rule.encoded_len())?;
        rule.origins.iter_mut().for_each(|origin| *origin = origin.trim().trim_end_matches('/').to_lowercase());
        let is_origin = |text: &String| match text.as_str() {
            "*" => !rule.credentials,
            _ => {
                !text.contains(['*', '?', '#'])
                    && text.parse::<Uri>().is_ok_and(|url| url.scheme().is_some() && url.path() == "/")
            }
        };
        if rule.origins.is_empty() || !rule.origins.iter().all(is_origin) {
            return Err(invalid(FIELD, "needs origins such as https://app.example.com, or * without credentials"));
        }
        if [&rule.methods, &rule.allowed_headers, &rule.exposed_headers]
            .into_iter()
            .flatten()
            .any(|word| word.parse::<HeaderName>().is_err())
        {
            return Err(invalid(FIELD, "must name each method and header in one word"));
        }
    }
    Ok(())
}

/// Returns the headers that the answer to a request gets.
pub fn headers(site: &RouteFiles, request: &HeaderMap) -> HeaderMap {
    let origin = request.get(header::ORIGIN).and_then(|origin| origin.to_str().ok());
    let find = |rule: &'_ RouteCorsRule| {
        rule.origins.iter().find(|listed| *listed == "*" || Some(listed.as_str()) == origin).cloned()
    };
    let mut pairs = match site.cors_rules.iter().find_map(|rule| Some((find(rule)?, rule))) {
        Some((origin, rule)) => vec![
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
            (header::ACCESS_CONTROL_ALLOW_METHODS, rule.methods.join(", ")),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, rule.allowed_headers.join(", ")),
            (header::ACCESS_CONTROL_EXPOSE_HEADERS, rule.exposed_headers.join(", ")),
            (header::ACCESS_CONTROL_MAX_AGE, rule.max_age_seconds.to_string()),
            (header::ACCESS_CONTROL_ALLOW_CREDENTIALS, if rule.credentials { "true" } else { "" }.into()),
        ],
        None if site.cors => vec![
            (header::ACCESS_CONTROL_ALLOW_ORIGIN, "*".into()),
            (header::ACCESS_CONTROL_ALLOW_HEADERS, "*, authorization".into()),
            (header::ACCESS_CONTROL_EXPOSE_HEADERS, "*".into()),
        ],
        None => Vec::new(),
    };
    pairs.extend((!site.cors_rules.is_empty()).then(|| (header::VARY, "origin".into())));
    pairs.retain(|(_, value)| !value.is_empty());
    pairs.into_iter().filter_map(|(name, value)| Some((name, HeaderValue::try_from(value).ok()?))).collect()
}
