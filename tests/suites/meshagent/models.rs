//! Runs the scenarios for the model proxy and LiveKit, against a provider that the script itself plays.

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::{ErrorReason, ListModelUsageRequest};
use serde_json::Value;

use super::fixture::{Fixture, with_sdks};
use super::sdk::Sdk;

/// The values match `model_provider.py` and `models.py`. The test has its own network, so the port is free.
const FLAGS: [&str; 7] = [
    "--openai-url=http://127.0.0.1:8099/v1",
    "--openai-key=key-of-the-operator",
    "--anthropic-url=http://127.0.0.1:8099",
    "--anthropic-key=key-of-the-operator",
    "--livekit-url=ws://127.0.0.1:8099",
    "--livekit-key=conclave",
    "--livekit-secret=secret-of-the-livekit-server-0123456789",
];

#[test]
fn proxy_hides_keys_counts_tokens_and_reports_a_provider_that_breaks_off() {
    with_sdks(1, async |fixture| {
        let gateway = fixture.cluster.start_extra_gateway_with_flags(&FLAGS.map(String::from))?;
        fixture.wait_for_gateway(&gateway.address).await?;
        let url = format!("{}/meshagent", gateway.address);
        let output = Sdk::NewestPython.run(fixture, "meshagent/models.py", &["--url", &url, "--timeout", "60"]).await?;
        ensure!(output.contains("4 passed"), "{output}");
        only_the_owner_reads_usage(fixture).await
    });
}

/// Reads through the gateway that has not served the requests.
async fn only_the_owner_reads_usage(fixture: &Fixture) -> Result<()> {
    let address = fixture.cluster.address();
    let command = ["model-usage", "--address", &address, "--api-key", &fixture.key, "--output", "json"];
    let printed: Vec<Value> = serde_json::from_str(&fixture.cluster.run(&command)?)?;
    let days = printed.iter().filter(|day| day["model"] == "openai/plain");
    assert_eq!(days.filter_map(|day| day["input_tokens"].as_u64()).sum::<u64>(), 33);

    let owner = Client::connect(&address, &fixture.key).await?;
    let of = |period: &str| ListModelUsageRequest { period: period.into(), page_size: 1, ..Default::default() };
    let first = owner.call(of("")).await?;
    ensure!(first.usages.len() == 1 && !first.next_page_token.is_empty(), "{first:?}");
    assert_eq!(owner.call(of(&first.usages[0].day[..7])).await?.usages, first.usages);
    ensure!(owner.call(of("1999")).await?.usages.is_empty());
    assert_eq!(owner.call(of("May")).await.unwrap_err().reason, Some(ErrorReason::FieldInvalid));
    assert_eq!(fixture.client.call(of("")).await.unwrap_err().reason, Some(ErrorReason::ScopeMissing));
    Ok(())
}
