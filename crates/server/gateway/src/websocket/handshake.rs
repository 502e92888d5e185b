//! Reads the room, the document and the token from an editor's WebSocket handshake.

use conclave_websocket::{Refused, accept, offered_protocols};
use http::header::{HeaderMap, SEC_WEBSOCKET_PROTOCOL};
use http::{HeaderValue, Response, Uri, request};
use percent_encoding::percent_decode_str;
use tonic::body::Body;

/// The WebSocket subprotocol that this gateway speaks. A client may also offer `bearer.<token>`, to send its token
/// without putting it in the URL.
const OUR_PROTOCOL: &str = "conclave";
const TOKEN_PROTOCOL: &str = "bearer.";

/// The editor protocol that the start of a URL path selects. Each variant holds the rest of the path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol<'a> {
    YWebsocket(&'a str),
    Hocuspocus(&'a str),
}

pub fn protocol(path: &str) -> Option<Protocol<'_>> {
    let y_websocket = path.strip_prefix("/yjs/").map(Protocol::YWebsocket);
    y_websocket.or_else(|| path.strip_prefix("/hocuspocus/").map(Protocol::Hocuspocus))
}

/// The parameters of a WebSocket URL. Names are percent-decoded but not validated.
#[derive(Debug, PartialEq, Eq)]
pub enum Address {
    YWebsocket(Asked),
    Hocuspocus { room: String },
}

#[derive(Debug, Default, PartialEq, Eq)]
pub struct Asked {
    pub room: String,
    pub document: String,
    /// The participant's token, or an empty string if none was sent.
    pub token: String,
    pub create: Option<bool>,
}

/// Validates the handshake. Returns the upgrade response and the parameters of the URL.
pub fn answer(head: &request::Parts) -> Result<(Response<Body>, Address), Refused> {
    let mut response = accept(&head.method, &head.headers)?;
    let offered: Vec<&str> = offered_protocols(&head.headers).collect();
    let address = read(&head.uri, &head.headers, &offered).ok_or(Refused::bad("the address is not UTF-8"))?;
    if offered.contains(&OUR_PROTOCOL) {
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(OUR_PROTOCOL));
    }
    Ok((response, address))
}

fn read(uri: &Uri, headers: &HeaderMap, offered: &[&str]) -> Option<Address> {
    let decoded = |text: &str| Some(percent_decode_str(text).decode_utf8().ok()?.into_owned());
    match protocol(uri.path())? {
        Protocol::Hocuspocus(room) => Some(Address::Hocuspocus { room: decoded(room.trim_end_matches('/'))? }),
        Protocol::YWebsocket(rest) => {
            let (room, document) = rest.split_once('/').unwrap_or((rest, ""));
            let mut asked = Asked { room: decoded(room)?, document: decoded(document)?, ..Asked::default() };
            for (key, value) in form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes()) {
                match &*key {
                    "token" => asked.token = value.into_owned(),
                    "create" => asked.create = Some(value != "false"),
                    _ => {}
                }
            }
            if asked.token.is_empty() {
                let in_protocol = offered.iter().find_map(|offered| offered.strip_prefix(TOKEN_PROTOCOL));
                asked.token = in_protocol.or_else(|| crate::auth::bearer(headers).ok()).unwrap_or_default().to_owned();
            }
            Some(Address::YWebsocket(asked))
        }
    }
}

#[cfg(test)]
mod tests {
    use http::header::SEC_WEBSOCKET_ACCEPT;
    use http::{Request, StatusCode};

    use super::*;

    fn head(uri: &str, headers: &[(&str, &str)]) -> request::Parts {
        let mut request = Request::get(uri);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(()).unwrap().into_parts().0
    }

    const GOOD: [(&str, &str); 4] = [
        ("upgrade", "WebSocket"),
        ("connection", "keep-alive, Upgrade"),
        ("sec-websocket-version", "13"),
        ("sec-websocket-key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ];

    #[test]
    fn rfc_6455_sample_handshake_gets_the_expected_accept_key() {
        let (response, address) = answer(&head("/hocuspocus/my%20room", &GOOD)).unwrap();
        assert_eq!(response.status(), StatusCode::SWITCHING_PROTOCOLS);
        assert_eq!(response.headers()[SEC_WEBSOCKET_ACCEPT], "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
        assert_eq!(address, Address::Hocuspocus { room: "my room".to_owned() });
    }

    #[test]
    fn invalid_websocket_handshake_is_rejected() {
        assert_eq!(answer(&head("/yjs/r/d", &[])).unwrap_err().status, StatusCode::UPGRADE_REQUIRED);
        for missing in 1..GOOD.len() {
            let mut headers = GOOD.to_vec();
            headers.remove(missing);
            assert_eq!(answer(&head("/yjs/r/d", &headers)).unwrap_err().status, StatusCode::BAD_REQUEST, "{missing}");
        }
        assert_eq!(answer(&head("/yjs/r/%ff", &GOOD)).unwrap_err().status, StatusCode::BAD_REQUEST);
        assert_eq!((protocol("/"), protocol("/yjs")), (None, None));
    }

    #[test]
    fn room_document_and_token_are_parsed_from_the_url() {
        let asked =
            |uri: &str, extra: &[(&str, &str)]| match answer(&head(uri, &[&GOOD[..], extra].concat())).unwrap().1 {
                Address::YWebsocket(asked) => asked,
                other => panic!("{other:?}"),
            };
        let whole = asked("/yjs/team/notes/a%2Fb%20c?token=x.y.z&create=false&other=1", &[]);
        let expected = Asked {
            room: "team".to_owned(),
            document: "notes/a/b c".to_owned(),
            token: "x.y.z".to_owned(),
            create: Some(false),
        };
        assert_eq!(whole, expected);
        assert_eq!(asked("/yjs/team", &[]), Asked { room: "team".to_owned(), ..Asked::default() });
        let in_protocol = asked("/yjs/r/d", &[("sec-websocket-protocol", "conclave, bearer.x.y")]);
        assert_eq!(in_protocol.token, "x.y");
        assert_eq!(asked("/yjs/r/d", &[("authorization", "Bearer x.y")]).token, "x.y");
    }
}
