//! Handles the differences between releases of `@hocuspocus/provider`, the Hocuspocus client library.
//!
//! The gateway cannot distinguish releases 2 and 3, so it treats both as release 2. The behavior described here was
//! read from `HocuspocusProviderWebsocket.ts`, `HocuspocusProvider.ts` and `MessageReceiver.ts` in versions 2.15.3,
//! 3.4.4, 4.0.0 and 4.8.0.

use crate::message::PING;
use crate::{Close, Dialect};

/// Release of the Hocuspocus client library (the provider) at the other end of a socket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Provider {
    /// Release 2 or 3 of the Hocuspocus provider, which do not send their version. This is also the assumed release
    /// until the provider has sent its token message.
    #[default]
    Unversioned,
    /// Release 4 or later of the Hocuspocus provider, which sends its version.
    Versioned,
}

impl Provider {
    /// Determines the kind of Hocuspocus provider. `version` is the release number that the provider sent with its
    /// token, if any. Only its presence matters, not its value.
    pub fn of(version: Option<&str>) -> Provider {
        if version.is_some() { Provider::Versioned } else { Provider::Unversioned }
    }

    /// Returns the message that keeps an idle socket open. Every release of the Hocuspocus provider reconnects after 30
    /// seconds without a message.
    pub fn keep_alive_message(self) -> Vec<u8> {
        match self {
            Provider::Versioned => vec![PING],
            // Releases 2 and 3 of the Hocuspocus provider throw an exception on a ping, but ignore messages for
            // documents that are not open. So instead of a ping, send an empty awareness update for the document name
            // "", which no document has.
            Provider::Unversioned => Dialect::Hocuspocus { name: String::new() }.awareness(&[0]),
        }
    }

    /// Returns the messages that tell the editor to close one of the documents that share its WebSocket.
    pub fn messages_that_close_document(self, document: &Dialect, close: &Close) -> Vec<Vec<u8>> {
        let denied = || document.denied(&close.reason);
        match self {
            // Release 2 of the Hocuspocus provider throws an exception on a `CLOSE` message, so send only "permission
            // denied".
            Provider::Unversioned => vec![denied()],
            Provider::Versioned => {
                let is_denied = close.code == Close::FORBIDDEN;
                is_denied.then(denied).into_iter().chain(document.close(&close.reason)).collect()
            }
        }
    }

    /// Returns `close`, with a different code if its code would stop this Hocuspocus provider from ever reconnecting.
    /// The provider fetches a new token only when it reconnects.
    pub fn close_code_that_allows_reconnect(self, close: Close) -> Close {
        match (self, close.code) {
            // Release 2 of the Hocuspocus provider never reconnects after the codes 4401 and 4403, so send `RESET`
            // instead.
            (Provider::Unversioned, Close::UNAUTHENTICATED | Close::FORBIDDEN) => Close { code: Close::RESET, ..close },
            _ => close,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document() -> Dialect {
        Dialect::Hocuspocus { name: "d".to_owned() }
    }

    #[test]
    fn only_hocuspocus_client_version_4_and_later_gets_ping_and_close_messages() {
        let gone = Close::new(Close::NOT_FOUND, "x");
        let versioned = Provider::of(Some("4.0.0"));
        assert_eq!(versioned.keep_alive_message(), [9]);
        assert_eq!(versioned.messages_that_close_document(&document(), &gone), [[1, b'd', 7, 1, b'x']]);
        let unversioned = Provider::of(None);
        assert_eq!(
            unversioned.keep_alive_message(),
            [0, 1, 1, 0],
            "awareness of no client, for a document without a name"
        );
        assert_eq!(unversioned.messages_that_close_document(&document(), &gone), [document().denied("x")]);
    }

    #[test]
    fn provider_4_gets_denied_and_close_messages_when_document_access_is_forbidden() {
        let forbidden = Close::new(Close::FORBIDDEN, "x");
        let told = Provider::Versioned.messages_that_close_document(&document(), &forbidden);
        assert_eq!(told, [document().denied("x"), document().close("x").unwrap()]);
    }

    #[test]
    fn expired_token_close_code_lets_every_provider_version_reconnect() {
        let over = || Close::new(Close::UNAUTHENTICATED, "the token is over");
        assert_eq!(Provider::Versioned.close_code_that_allows_reconnect(over()), over());
        assert_eq!(
            Provider::Unversioned.close_code_that_allows_reconnect(over()),
            Close::new(4205, "the token is over")
        );
        let restart = || Close::new(Close::RESTART, "");
        assert_eq!(Provider::Unversioned.close_code_that_allows_reconnect(restart()), restart());
    }
}
