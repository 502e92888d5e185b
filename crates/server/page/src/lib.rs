//! Turns the console's files into HTTP responses.
//!
//! The source is in `web`. `cargo xtask page` builds it into `assets`, which is committed so that the product builds
//! without Node. This crate knows neither sockets nor rooms, and never sees a secret. A link carries its credential in
//! the URL fragment, which browsers do not send to the server.

use std::io::Write;
use std::sync::OnceLock;

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::header::{
    ACCEPT_ENCODING, ALLOW, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION,
    REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::response::Builder;
use http::{HeaderMap, Method, Request, Response, StatusCode};

/// The paths below which the console is served.
pub const PATHS: [&str; 3] = ["/", "/console", "/assets"];

/// Ends with `connect-src`, so that origins can be appended. Style attributes carry the colours of other users' cursors.
const CONTENT_POLICY: &str = include_str!("../web/content-policy.txt");
const INDEX: &str = include_str!("../assets/index.html");
const ICON: &[u8] = include_bytes!("../web/icon.svg");
/// Name and content of each asset. All names but [`LICENCES`] contain a hash of the content.
const FILES: &[(&str, &[u8])] = include!("../assets/files.in");
const LICENCES: &str = "licences.txt";
const TEXT: &str = "text/plain; charset=utf-8";

/// The files are compressed at their first use, because git stores changes of compressed files badly.
static COMPRESSED: [OnceLock<Option<Bytes>>; FILES.len()] = [const { OnceLock::new() }; FILES.len()];

/// The identity providers with which people can sign in.
pub trait SignIn {
    /// Returns the providers' origins, which the console may call.
    fn origins(&self) -> Vec<String>;
    /// Returns the providers' public settings, or `None` while they are unknown.
    fn settings_json(&self) -> Option<String>;
}

/// Answers a request below one of [`PATHS`]. The first request for a file blocks while the file is compressed.
pub fn answer(request: &Request<()>, sign_in: &dyn SignIn) -> Response<Bytes> {
    let path = request.uri().path();
    let response = if !matches!(*request.method(), Method::GET | Method::HEAD) {
        head(TEXT, "no-store").status(StatusCode::METHOD_NOT_ALLOWED).header(ALLOW, "GET, HEAD").body(Bytes::new())
    } else if path == "/assets/icon.svg" {
        head("image/svg+xml", "no-cache").body(Bytes::from_static(ICON))
    } else if let Some(name) = path.strip_prefix("/console/assets/").or_else(|| path.strip_prefix("/assets/")) {
        file(name, request.headers())
    } else if path == "/console/sign-in.json" {
        match sign_in.settings_json() {
            Some(settings) => head("application/json", "no-store").body(settings.into()),
            None => Ok(failure(StatusCode::SERVICE_UNAVAILABLE)),
        }
    } else if path == "/console" {
        head(TEXT, "no-cache").status(StatusCode::FOUND).header(LOCATION, "console/").body(Bytes::new())
    } else if path == "/" || path.starts_with("/console/") {
        index(path, sign_in.origins())
    } else {
        Ok(failure(StatusCode::NOT_FOUND))
    };
    response.unwrap_or_else(|_| failure(StatusCode::INTERNAL_SERVER_ERROR))
}

/// Returns a response that only states an error status.
pub fn failure(status: StatusCode) -> Response<Bytes> {
    head(TEXT, "no-store").status(status).body(format!("{status}\n").into()).expect("constant headers")
}

/// Returns the HTML of every screen. It names the assets by relative paths, so that it works below a proxy's prefix.
fn index(path: &str, origins: Vec<String>) -> http::Result<Response<Bytes>> {
    /// Far deeper than any screen. Each level lengthens every link in the HTML.
    const MAX_DEPTH: usize = 32;
    let depth = path.matches('/').count() - 1;
    if depth > MAX_DEPTH {
        return Ok(failure(StatusCode::NOT_FOUND));
    }
    let html = INDEX.replace("{assets}", &format!("{}console/assets", "../".repeat(depth)));
    let policy: Vec<String> = CONTENT_POLICY.lines().map(str::to_owned).chain(origins).collect();
    head("text/html; charset=utf-8", "no-cache").header(CONTENT_SECURITY_POLICY, policy.join(" ")).body(html.into())
}

fn file(name: &str, headers: &HeaderMap) -> http::Result<Response<Bytes>> {
    let Some(index) = FILES.iter().position(|file| file.0 == name) else { return Ok(failure(StatusCode::NOT_FOUND)) };
    let content = FILES[index].1;
    let content_type = match name.rsplit('.').next() {
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("woff2") => "font/woff2",
        _ => TEXT,
    };
    let caching = if name == LICENCES { "no-cache" } else { "public, max-age=31536000, immutable" };
    let response = head(content_type, caching).header(VARY, "accept-encoding");
    if content_type.starts_with("text/")
        && accepts_gzip(headers)
        && let Some(compressed) = COMPRESSED[index].get_or_init(|| gzip(content).ok())
    {
        return response.header(CONTENT_ENCODING, "gzip").body(compressed.clone());
    }
    response.body(Bytes::from_static(content))
}

fn head(content_type: &str, caching: &str) -> Builder {
    Response::builder()
        .header(CONTENT_TYPE, content_type)
        .header(CACHE_CONTROL, caching)
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(X_FRAME_OPTIONS, "DENY")
        .header(REFERRER_POLICY, "no-referrer")
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let lists = headers.get_all(ACCEPT_ENCODING).into_iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, "q=1"));
        name.trim().eq_ignore_ascii_case("gzip") && weight.contains(|digit| matches!(digit, '1'..='9'))
    })
}

fn gzip(content: &[u8]) -> std::io::Result<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    Ok(encoder.finish()?.into())
}
