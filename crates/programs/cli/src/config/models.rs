//! Configuration of the operator's model providers and LiveKit server.

use conclave_meshagent::LiveKit;
use conclave_models::{Provider, ProviderKey, ProviderUrl};

use super::options::{self, Spec};
use super::parse::{self, Rule};
use super::{ConfigError, Layers};
use crate::flags::ModelFlags;

/// The starts of the variables that `conclave dev` reads, so that no key has to appear on its command line.
const DEV_VARIABLES: [&str; 3] =
    ["CONCLAVE_GATEWAY_OPENAI_", "CONCLAVE_GATEWAY_ANTHROPIC_", "CONCLAVE_GATEWAY_LIVEKIT_"];

/// The default has no provider and no LiveKit server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ModelsConfig {
    pub proxy: conclave_models::Options,
    pub memory_models: Vec<String>,
    pub embedding_model: Option<String>,
    pub livekit: Option<LiveKit>,
}

impl ModelsConfig {
    pub(super) fn from_layers(layers: &Layers) -> Result<ModelsConfig, ConfigError> {
        let openai = provider(layers, &options::GATEWAY_OPENAI_URL, &options::GATEWAY_OPENAI_KEY)?;
        let anthropic = provider(layers, &options::GATEWAY_ANTHROPIC_URL, &options::GATEWAY_ANTHROPIC_KEY)?;
        let model = |text: &str| -> Result<String, Rule> {
            openai.as_ref().ok_or("set together with gateway.openai_key or gateway.openai_url")?;
            not_blank(text)
        };
        let models = |text: &str| text.split(',').map(model).collect::<Result<Vec<_>, _>>();
        let memory_models = layers.optional(&options::GATEWAY_OPENAI_MEMORY_MODELS, models)?.unwrap_or_default();
        let embedding_model = layers.optional(&options::GATEWAY_OPENAI_EMBEDDING_MODEL, model)?;
        let drain = layers.required(&options::GATEWAY_MODEL_DRAIN, |text| parse::duration(text, 0..=10 * 60_000))?;
        let proxy = conclave_models::Options { openai, anthropic, drain };
        Ok(ModelsConfig { proxy, memory_models, embedding_model, livekit: livekit(layers)? })
    }

    pub(super) fn for_dev(flags: &ModelFlags, mut environment: Vec<(String, String)>) -> Result<Self, ConfigError> {
        environment.retain(|(name, _)| DEV_VARIABLES.iter().any(|start| name.starts_with(start)));
        ModelsConfig::from_layers(&Layers::gather(None, &environment, flags.given())?)
    }
}

fn provider(layers: &Layers, url: &'static Spec, key: &'static Spec) -> Result<Option<Provider>, ConfigError> {
    Ok(Provider::new(
        layers.optional(url, str::parse::<ProviderUrl>)?,
        layers.optional(key, str::parse::<ProviderKey>)?,
    ))
}

/// Requires all three options if one is set.
fn livekit(layers: &Layers) -> Result<Option<LiveKit>, ConfigError> {
    let specs = [&options::GATEWAY_LIVEKIT_URL, &options::GATEWAY_LIVEKIT_KEY, &options::GATEWAY_LIVEKIT_SECRET];
    if specs.into_iter().all(|spec| matches!(layers.optional(spec, not_blank), Ok(None))) {
        return Ok(None);
    }
    let [url, key, secret] = specs;
    Ok(Some(LiveKit {
        url: layers.required(url, websocket_url)?,
        key: layers.required(key, not_blank)?,
        secret: layers.required(secret, not_blank)?,
    }))
}

fn websocket_url(text: &str) -> Result<String, Rule> {
    match text.split_once("://") {
        Some(("ws" | "wss", host)) if !host.is_empty() && !host.contains(char::is_whitespace) => Ok(text.to_owned()),
        _ => Err("a URL of the form ws[s]://HOST[:PORT]".to_owned()),
    }
}

fn not_blank(text: &str) -> Result<String, Rule> {
    Some(text.trim().to_owned()).filter(|text| !text.is_empty()).ok_or_else(|| "a text that is not empty".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(variable: &str, value: &str) -> Result<ModelsConfig, String> {
        let environment = vec![(variable.to_owned(), value.to_owned())];
        ModelsConfig::for_dev(&ModelFlags::default(), environment).map_err(|error| error.to_string())
    }

    #[test]
    fn proxy_is_off_until_an_option_of_conclave_names_a_provider() {
        assert_eq!(load("OPENAI_API_KEY", "personal").unwrap().proxy.openai, None);
        let proxy = load("CONCLAVE_GATEWAY_OPENAI_KEY", "operator").unwrap().proxy;
        assert!(proxy.openai.is_some() && proxy.anthropic.is_none());
    }

    #[test]
    fn errors_name_the_option_and_never_show_a_key() {
        let error = load("CONCLAVE_GATEWAY_ANTHROPIC_KEY", "top secret").unwrap_err();
        assert!(error.contains("gateway.anthropic_key") && !error.contains("top secret"), "{error}");
        assert!(load("CONCLAVE_GATEWAY_LIVEKIT_URL", "wss://a.test").unwrap_err().contains("livekit_key"));
    }
}
