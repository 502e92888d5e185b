//! Extracts the caller's details from a request's URL and headers: the meshwork, the agent, the id of the window, and
//! the client's name.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{ACCEPT, USER_AGENT};
use http::request::Parts;
use http::{HeaderMap, HeaderValue};

use crate::error::{Code, Error};
use crate::limits::AnswerSize;
use crate::session::Opening;
use crate::{names, web};

pub(super) const SESSION_ID: &str = "mcp-session-id";
pub(super) const CALL: &str = "Conclave-Call";
const WINDOW: &str = "Conclave-Window";
const CLIENT: &str = "Conclave-Client";

const MAX_WINDOW_CHARS: usize = 128;
const MAX_CALL_CHARS: usize = 64;
const MAX_CLIENT_CHARS: usize = 64;
/// Number of hexadecimal digits that `names::random_id` returns.
const RANDOM_DIGITS: usize = 32;
/// Default for the parameter `hold`, the longest time that a call may wait. The value is ten seconds below the shortest
/// call timeout of any known editor.
const DEFAULT_HOLD: Duration = Duration::from_secs(50);
const MAX_HOLD_SECONDS: u64 = 3600;

/// Value of the header `Mcp-Session-Id`. It consists of a random id for the editor window, a dot, and the MCP client's
/// name in base64.
///
/// No gateway stores session ids. An id needs no signature, because a guessed id is useless to another caller: the
/// gateway identifies a window by the window's name and the authenticated caller together.
pub(super) struct SessionId {
    window: String,
    client: Option<String>,
}

impl SessionId {
    pub(super) fn new(client: Option<&str>) -> SessionId {
        SessionId { window: names::random_id(), client: client.and_then(clean_client_name) }
    }

    /// Reads the session id of a request, if it has one.
    pub(super) fn read(headers: &HeaderMap) -> Result<Option<SessionId>, Error> {
        let unknown = || Error::new(Code::NotFound, "this server did not issue the session id; send initialize again");
        headers.get(SESSION_ID).map(|value| SessionId::parse(value).ok_or_else(unknown)).transpose()
    }

    pub(super) fn to_header(&self) -> Option<HeaderValue> {
        let client = URL_SAFE_NO_PAD.encode(self.client.as_deref().unwrap_or_default());
        HeaderValue::try_from(format!("{}.{client}", self.window)).ok()
    }

    fn parse(value: &HeaderValue) -> Option<SessionId> {
        let (window, client) = value.to_str().ok()?.split_once('.')?;
        let client = String::from_utf8(URL_SAFE_NO_PAD.decode(client).ok()?).ok()?;
        (window.len() == RANDOM_DIGITS && window.bytes().all(|byte| byte.is_ascii_hexdigit()))
            .then(|| SessionId { window: window.to_owned(), client: clean_client_name(&client) })
    }
}

/// Reads the values for opening an MCP session. They come from the request's URL, its headers and its session id.
/// `client_in_body` is the client name given in the JSON-RPC message.
pub(super) fn opening(
    request: &Parts,
    key: String,
    session_id: Option<&SessionId>,
    client_in_body: Option<&str>,
) -> Result<Opening, Error> {
    let window = read_visible_ascii_header(&request.headers, WINDOW, MAX_WINDOW_CHARS)?;
    let name_in = |value: &HeaderValue| clean_client_name(&String::from_utf8_lossy(value.as_bytes()));
    let client = (request.headers.get(CLIENT).and_then(name_in))
        .or_else(|| clean_client_name(client_in_body?))
        .or_else(|| session_id?.client.clone())
        .or_else(|| name_in(request.headers.get(USER_AGENT)?));
    Ok(Opening {
        key,
        trace: conclave_edge::web::trace_context(&request.headers),
        mesh: web::query(&request.uri, "mesh"),
        agent: web::query(&request.uri, "agent"),
        window: window.or_else(|| Some(session_id?.window.clone())).unwrap_or_default(),
        client: client.unwrap_or_else(|| "unknown".to_owned()),
        hold: hold(request)?,
        size: answer_size(request)?,
    })
}

/// Returns the value of the `Conclave-Call` header, an id that lets the gateway recognize a retry of a call.
pub(crate) fn call_id(request: &Parts) -> Result<Option<String>, Error> {
    read_visible_ascii_header(&request.headers, CALL, MAX_CALL_CHARS)
}

/// Returns true if `Accept` names server-sent events. A wildcard does not count, so that curl gets plain JSON.
pub(super) fn accepts_server_sent_events(headers: &HeaderMap) -> bool {
    let values = headers.get_all(ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).any(|range| {
        let mut parts = range.split(';').map(str::trim);
        parts.next().is_some_and(|kind| kind.eq_ignore_ascii_case("text/event-stream"))
            && !parts.any(|part| part.strip_prefix("q=").is_some_and(|weight| weight.parse::<f32>() == Ok(0.0)))
    })
}

fn hold(request: &Parts) -> Result<Duration, Error> {
    match web::query(&request.uri, "hold").map(|text| text.parse::<u64>()) {
        None => Ok(DEFAULT_HOLD),
        Some(Ok(seconds @ 1..=MAX_HOLD_SECONDS)) => Ok(Duration::from_secs(seconds)),
        Some(_) => Err(Error::invalid("hold", format!("must be a number of seconds from 1 to {MAX_HOLD_SECONDS}"))),
    }
}

fn answer_size(request: &Parts) -> Result<AnswerSize, Error> {
    let (least, most) = (AnswerSize::MIN_BYTES, AnswerSize::API.bytes);
    match web::query(&request.uri, "answer_bytes").map(|text| text.parse::<usize>()) {
        None => Ok(AnswerSize::EDITOR),
        Some(Ok(bytes)) if (least..=most).contains(&bytes) => Ok(AnswerSize { bytes, splits_texts: true }),
        Some(_) => Err(Error::invalid("answer_bytes", format!("must be a number from {least} to {most}"))),
    }
}

fn read_visible_ascii_header(headers: &HeaderMap, name: &str, max_chars: usize) -> Result<Option<String>, Error> {
    let Some(bytes) = headers.get(name).map(HeaderValue::as_bytes) else { return Ok(None) };
    if !(1..=max_chars).contains(&bytes.len()) || !bytes.iter().all(u8::is_ascii_graphic) {
        return Err(Error::invalid(name, format!("must have 1 to {max_chars} visible ASCII characters")));
    }
    Ok(Some(String::from_utf8_lossy(bytes).into_owned()))
}

/// Shortens a client's name and removes control characters. Returns `None` if nothing is left.
fn clean_client_name(name: &str) -> Option<String> {
    let name: String = name.trim().chars().filter(|letter| !letter.is_control()).take(MAX_CLIENT_CHARS).collect();
    (!name.is_empty()).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mcp::tests::request;

    fn open(uri: &str, headers: &[(&str, &str)], client_in_body: Option<&str>) -> Result<Opening, Error> {
        let request = request(uri, headers);
        opening(&request, String::new(), SessionId::read(&request.headers)?.as_ref(), client_in_body)
    }

    #[test]
    fn editor_window_id_comes_from_the_window_header_or_else_from_the_session_id() {
        let issued = SessionId::new(None);
        let header = issued.to_header().unwrap();
        let session = (SESSION_ID, header.to_str().unwrap());
        assert_eq!(open("/mcp", &[session, (WINDOW, "w")], None).unwrap().window, "w");
        assert_eq!(open("/mcp", &[session], None).unwrap().window, issued.window);
        assert_eq!(open("/mcp", &[], None).unwrap().window, "");
    }

    #[test]
    fn client_name_comes_from_header_body_session_id_or_user_agent_in_this_order() {
        let header = SessionId::new(Some("Édi\ntor")).to_header().unwrap();
        let headers = [(CLIENT, "bridge"), (SESSION_ID, header.to_str().unwrap()), ("user-agent", "curl")];
        assert_eq!(open("/mcp", &headers, Some("body")).unwrap().client, "bridge");
        assert_eq!(open("/mcp", &headers[1..], Some("body")).unwrap().client, "body");
        assert_eq!(open("/mcp", &headers[1..], None).unwrap().client, "Éditor");
        assert_eq!(open("/mcp", &headers[2..], Some(" ")).unwrap().client, "curl");
        assert_eq!(open("/mcp", &[], Some(&"é".repeat(99))).unwrap().client, "é".repeat(MAX_CLIENT_CHARS));
    }

    #[test]
    fn malformed_session_id_gives_a_not_found_error() {
        for id in [String::new(), "abc.".to_owned(), "0".repeat(32), format!("{}.!", "0".repeat(32))] {
            assert_eq!(open("/mcp", &[(SESSION_ID, &id)], None).err().map(|error| error.code), Some(Code::NotFound));
        }
    }

    #[test]
    fn query_parameters_named_mesh_agent_and_hold_are_read_from_the_url() {
        let opening = open("/mcp?mesh=m&agent=a&hold=3600", &[], None).unwrap();
        assert_eq!((opening.mesh.as_deref(), opening.agent.as_deref()), (Some("m"), Some("a")));
        assert_eq!(opening.hold, Duration::from_secs(3600));
        assert_eq!(open("/mcp", &[], None).unwrap().hold, DEFAULT_HOLD);
    }

    #[test]
    fn out_of_range_hold_parameter_editor_window_name_or_call_id_is_refused() {
        for uri in ["/mcp?hold=0", "/mcp?hold=3601", "/mcp?hold=-1", "/mcp?hold=soon", "/mcp?answer_bytes=1999"] {
            assert!(open(uri, &[], None).is_err(), "{uri}");
        }
        for window in ["", "a b", &"w".repeat(129)] {
            assert!(open("/mcp", &[(WINDOW, window)], None).is_err(), "{window}");
        }
        assert!(call_id(&request("/mcp", &[(CALL, &"c".repeat(64))])).unwrap().is_some());
        assert!(call_id(&request("/mcp", &[(CALL, &"c".repeat(65))])).is_err());
    }

    #[test]
    fn event_stream_is_used_only_if_the_accept_header_lists_it_explicitly() {
        let accepts = |value: &str| accepts_server_sent_events(&request("/mcp", &[("accept", value)]).headers);
        assert!(accepts("application/json, text/event-stream"));
        assert!(accepts("Text/Event-Stream; q=0.5"));
        assert!(!accepts("*/*"));
        assert!(!accepts("application/json, text/event-stream;q=0"));
        assert!(!accepts_server_sent_events(&HeaderMap::new()));
    }
}
