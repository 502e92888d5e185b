//! Flags of the model proxy and of LiveKit.

use clap::Args;

use crate::config::options::{self, Spec};

/// Flags shared by `gateway` and `dev`.
#[derive(Debug, Clone, Default, Args)]
pub struct ModelFlags {
    /// Base URL of a server with OpenAI's API, for the model proxy. With only a key, the proxy calls OpenAI
    #[arg(long, value_name = "URL")]
    pub openai_url: Option<String>,
    /// Key that the model proxy sends to the server with OpenAI's API; prefer CONCLAVE_GATEWAY_OPENAI_KEY
    #[arg(long, value_name = "KEY")]
    pub openai_key: Option<String>,
    /// Base URL of a server with Anthropic's API, without `/v1`. With only a key, the proxy calls Anthropic
    #[arg(long, value_name = "URL")]
    pub anthropic_url: Option<String>,
    /// Key that the model proxy sends to the server with Anthropic's API; prefer CONCLAVE_GATEWAY_ANTHROPIC_KEY
    #[arg(long, value_name = "KEY")]
    pub anthropic_key: Option<String>,
    /// Time for which a stopping gateway lets the answers of models go on: 0s to 10m [default: 45s]
    #[arg(long, value_name = "DURATION")]
    pub model_drain: Option<String>,
    /// Chat models with which memories extract facts, separated by commas; the first is the default
    #[arg(long, value_name = "MODELS")]
    pub openai_memory_models: Option<String>,
    /// Model that embeds the entities and questions of all memories
    #[arg(long, value_name = "MODEL")]
    pub openai_embedding_model: Option<String>,
    /// Address at which MeshAgent's programs reach the LiveKit server
    #[arg(long, value_name = "URL")]
    pub livekit_url: Option<String>,
    /// Name of the LiveKit server's API key
    #[arg(long, value_name = "KEY")]
    pub livekit_key: Option<String>,
    /// Secret of the LiveKit server's API key, which signs its access tokens; prefer CONCLAVE_GATEWAY_LIVEKIT_SECRET
    #[arg(long, value_name = "SECRET")]
    pub livekit_secret: Option<String>,
}

impl ModelFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        let pairs = [
            (&options::GATEWAY_OPENAI_URL, &self.openai_url),
            (&options::GATEWAY_OPENAI_KEY, &self.openai_key),
            (&options::GATEWAY_ANTHROPIC_URL, &self.anthropic_url),
            (&options::GATEWAY_ANTHROPIC_KEY, &self.anthropic_key),
            (&options::GATEWAY_MODEL_DRAIN, &self.model_drain),
            (&options::GATEWAY_OPENAI_MEMORY_MODELS, &self.openai_memory_models),
            (&options::GATEWAY_OPENAI_EMBEDDING_MODEL, &self.openai_embedding_model),
            (&options::GATEWAY_LIVEKIT_URL, &self.livekit_url),
            (&options::GATEWAY_LIVEKIT_KEY, &self.livekit_key),
            (&options::GATEWAY_LIVEKIT_SECRET, &self.livekit_secret),
        ];
        pairs.into_iter().filter_map(|(spec, text)| Some((spec, text.clone()?))).collect()
    }
}
