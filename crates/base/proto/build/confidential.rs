//! Keeps keys, tokens and secrets out of the `Debug` output of the generated messages, and so out of logs.

/// The public messages that carry a key, a token or the value of a secret.
const MESSAGES: &[&str] = &[
    "CreateApiKeyResponse",
    "RotateApiKeyResponse",
    "CreateTokenResponse",
    "RevokeTokenRequest",
    "PutSecretRequest",
    "GetSecretResponse",
    "ArchivedSecret",
    "ExportRoomResponse",
    "WriteRoomImportRequest",
    "CreateRoomKeyResponse",
    "RedeemInviteRequest",
    "RedeemInviteResponse",
    "SignFileUrlResponse",
    "SignSignalUrlResponse",
    "CreateWebhookRequest",
    "CreateWebhookResponse",
    "UpdateWebhookRequest",
    "CreateIncomingWebhookRequest",
    "CreateIncomingWebhookResponse",
    "UpdateIncomingWebhookRequest",
    "SendRoomCallRequest",
    "RegistryLogin",
    "RunContainerRequest",
    "BundledCall",
    "BundledAnswer",
];

/// Returns the protobuf paths of the messages in `MESSAGES`. prost must not derive `Debug` for these messages.
pub fn paths() -> impl Iterator<Item = String> {
    MESSAGES.iter().map(|name| format!(".conclave.v1.{name}"))
}

/// Returns implementations of `Debug` that print only the message's name.
pub fn generate() -> String {
    let debug = |name| {
        format!(
            "impl std::fmt::Debug for {name} {{
                fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {{
                    f.debug_struct(\"{name}\").finish_non_exhaustive()
                }}
            }}\n"
        )
    };
    MESSAGES.iter().copied().map(debug).collect()
}
