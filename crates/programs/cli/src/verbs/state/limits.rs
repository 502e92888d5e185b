//! Implements `state limits`, which shows and changes the limits of a room's state.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;

use super::format;
use crate::flags::{Output, StateLimitsArgs};
use crate::verbs::{print, rooms};

pub async fn run(client: &Client, output: Output, given: &StateLimitsArgs) -> Result<()> {
    let parent = rooms::name(&given.room);
    let describe = v1::DescribeStateRequest { parent: parent.clone(), ..Default::default() };
    let described = match limits_for_update_request(given) {
        None => client.describe_state(describe).await?,
        Some(limits) => {
            let update = v1::UpdateStateLimitsRequest { parent, limits: Some(limits), ..Default::default() };
            client.update_state_limits(update).await?;
            // Updating and reading the limits need different token scopes. The read can therefore fail after a
            // successful update.
            client.describe_state(describe).await.context("the limits were changed, but cannot be shown")?
        }
    };
    print::text(&format::format_state_size_and_limits(output, &described)?)
}

/// Returns the limits to send in an update request, or `None` if no limit flag was given. An omitted flag becomes 0,
/// which tells the server to keep the current limit.
fn limits_for_update_request(given: &StateLimitsArgs) -> Option<v1::StateLimits> {
    let limits = v1::StateLimits {
        max_entries: given.max_entries.unwrap_or_default(),
        max_bytes: given.max_bytes.unwrap_or_default(),
        max_changes: given.max_changes.unwrap_or_default(),
        max_change_bytes: given.max_change_bytes.unwrap_or_default(),
    };
    (limits != v1::StateLimits::default()).then_some(limits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_update_contains_only_the_limits_given_as_flags() {
        let without_flags = StateLimitsArgs {
            room: "lab".parse().expect("a room"),
            max_entries: None,
            max_bytes: None,
            max_changes: None,
            max_change_bytes: None,
        };
        assert_eq!(limits_for_update_request(&without_flags), None);
        let limits = limits_for_update_request(&StateLimitsArgs { max_changes: Some(5), ..without_flags });
        assert_eq!(limits, Some(v1::StateLimits { max_changes: 5, ..Default::default() }));
    }
}
