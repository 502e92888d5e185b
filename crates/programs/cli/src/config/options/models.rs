//! Options of the model proxy and of LiveKit.

use super::{Kind, Section, Spec};

pub static GATEWAY_OPENAI_URL: Spec = Spec {
    section: Section::Gateway,
    name: "openai_url",
    flag: "openai-url",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "Base URL of a server with OpenAI's API, for the model proxy. With only a key, the proxy calls OpenAI.",
    default: None,
    example: "http://127.0.0.1:8000/v1",
    since: "0.3.0",
};

pub static GATEWAY_OPENAI_KEY: Spec = Spec {
    section: Section::Gateway,
    name: "openai_key",
    flag: "openai-key",
    value_name: "KEY",
    kind: Kind::Text,
    meaning: "Key that the model proxy sends to the server with OpenAI's API.",
    default: None,
    example: "change-me",
    since: "0.3.0",
};

pub static GATEWAY_ANTHROPIC_URL: Spec = Spec {
    section: Section::Gateway,
    name: "anthropic_url",
    flag: "anthropic-url",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "Base URL of a server with Anthropic's API, without `/v1`. With only a key, the proxy calls Anthropic.",
    default: None,
    example: "http://127.0.0.1:8000",
    since: "0.3.0",
};

pub static GATEWAY_ANTHROPIC_KEY: Spec = Spec {
    section: Section::Gateway,
    name: "anthropic_key",
    flag: "anthropic-key",
    value_name: "KEY",
    kind: Kind::Text,
    meaning: "Key that the model proxy sends to the server with Anthropic's API.",
    default: None,
    example: "change-me",
    since: "0.3.0",
};

pub static GATEWAY_OPENAI_MEMORY_MODELS: Spec = Spec {
    section: Section::Gateway,
    name: "openai_memory_models",
    flag: "openai-memory-models",
    value_name: "MODELS",
    kind: Kind::Text,
    meaning: "Chat models with which memories extract facts, separated by commas; the first is the default.",
    default: None,
    example: "gpt-4o-mini",
    since: "0.3.0",
};

pub static GATEWAY_OPENAI_EMBEDDING_MODEL: Spec = Spec {
    section: Section::Gateway,
    name: "openai_embedding_model",
    flag: "openai-embedding-model",
    value_name: "MODEL",
    kind: Kind::Text,
    meaning: "Model that embeds the entities and questions of all memories.",
    default: None,
    example: "text-embedding-3-small",
    since: "0.3.0",
};

pub static GATEWAY_LIVEKIT_URL: Spec = Spec {
    section: Section::Gateway,
    name: "livekit_url",
    flag: "livekit-url",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "Address at which MeshAgent's programs reach the LiveKit server.",
    default: None,
    example: "wss://livekit.example.com",
    since: "0.3.0",
};

pub static GATEWAY_LIVEKIT_KEY: Spec = Spec {
    section: Section::Gateway,
    name: "livekit_key",
    flag: "livekit-key",
    value_name: "KEY",
    kind: Kind::Text,
    meaning: "Name of the LiveKit server's API key.",
    default: None,
    example: "conclave",
    since: "0.3.0",
};

pub static GATEWAY_LIVEKIT_SECRET: Spec = Spec {
    section: Section::Gateway,
    name: "livekit_secret",
    flag: "livekit-secret",
    value_name: "SECRET",
    kind: Kind::Text,
    meaning: "Secret of the LiveKit server's API key, which signs its access tokens.",
    default: None,
    example: "change-me",
    since: "0.3.0",
};

/// The options whose values no message shows.
pub static PROVIDER_SECRETS: [&Spec; 3] = [&GATEWAY_OPENAI_KEY, &GATEWAY_ANTHROPIC_KEY, &GATEWAY_LIVEKIT_SECRET];

pub static GATEWAY_MODEL_DRAIN: Spec = Spec {
    section: Section::Gateway,
    name: "model_drain",
    flag: "model-drain",
    value_name: "DURATION",
    kind: Kind::Text,
    meaning: "Time for which a stopping gateway lets the answers of models go on: 0s to 10m.",
    default: Some("45s"),
    example: "45s",
    since: "0.4.0",
};
