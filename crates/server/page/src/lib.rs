//! Serves the gateway's web page for viewing a room, a quick demo of Conclave in two browser windows.
//!
//! The source is in `web`. `cargo xtask page` builds it into `assets`, which is committed so that the product builds
//! without Node. This crate only turns those files into HTTP responses: it knows neither sockets nor rooms, and never
//! sees a secret. The token reaches the page in the URL fragment, which browsers do not send to the server.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use http::header::{
    ALLOW, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, REFERRER_POLICY,
    X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS,
};
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode};

/// The Content-Security-Policy header. It allows only the page's own files, and nothing from other hosts. Inline style
/// attributes are allowed because they carry the colours of other users' cursors.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; style-src-attr 'unsafe-inline'; \
                              img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
                              frame-ancestors 'none'";

/// Headers of every response. Browsers may cache a file but must revalidate it each time, because file URLs contain no
/// version.
const HEADERS: [(HeaderName, &str); 5] = [
    (CONTENT_SECURITY_POLICY, CONTENT_POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (X_FRAME_OPTIONS, "DENY"),
    (REFERRER_POLICY, "no-referrer"),
    (CACHE_CONTROL, "no-cache"),
];

/// One file of the web page that the gateway serves.
struct Asset {
    path: &'static str,
    content_type: &'static str,
    bytes: &'static [u8],
}

const ASSETS: [Asset; 5] = [
    Asset { path: "/", content_type: "text/html; charset=utf-8", bytes: include_bytes!("../assets/index.html") },
    Asset {
        path: "/assets/page.js",
        content_type: "text/javascript; charset=utf-8",
        bytes: include_bytes!("../assets/page.js"),
    },
    Asset {
        path: "/assets/page.css",
        content_type: "text/css; charset=utf-8",
        bytes: include_bytes!("../assets/page.css"),
    },
    Asset { path: "/assets/icon.svg", content_type: "image/svg+xml", bytes: include_bytes!("../assets/icon.svg") },
    Asset {
        path: "/assets/licences.txt",
        content_type: "text/plain; charset=utf-8",
        bytes: include_bytes!("../assets/licences.txt"),
    },
];

/// Returns the response for a file of the page, or `None` if the request is for another path.
pub fn answer<B>(request: &Request<B>) -> Option<Response<Bytes>> {
    let asset = ASSETS.iter().find(|asset| asset.path == request.uri().path())?;
    Some(match *request.method() {
        Method::GET | Method::HEAD => asset.answer(request),
        _ => refused(),
    })
}

impl Asset {
    /// Builds the same response for GET and HEAD; the HTTP server omits the body for HEAD.
    fn answer<B>(&self, request: &Request<B>) -> Response<Bytes> {
        let etag = self.etag();
        let mut response = empty_response_with_standard_headers();
        response.headers_mut().insert(ETAG, etag.clone());
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(self.content_type));
        if request.headers().get_all(IF_NONE_MATCH).iter().any(|known| holds(known, &etag)) {
            *response.status_mut() = StatusCode::NOT_MODIFIED;
        } else {
            *response.body_mut() = Bytes::from_static(self.bytes);
        }
        response
    }

    /// Returns a hash of the file's bytes, for the `ETag` header. The hash function may change between builds of the
    /// program, which is harmless.
    fn etag(&self) -> HeaderValue {
        let mut hasher = DefaultHasher::new();
        self.bytes.hash(&mut hasher);
        HeaderValue::try_from(format!("\"{:016x}\"", hasher.finish())).expect("hexadecimal digits")
    }
}

fn refused() -> Response<Bytes> {
    let mut response = empty_response_with_standard_headers();
    *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    response
}

fn empty_response_with_standard_headers() -> Response<Bytes> {
    let mut response = Response::new(Bytes::new());
    response.headers_mut().extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

/// True if an `If-None-Match` header value matches `etag`.
fn holds(known: &HeaderValue, etag: &HeaderValue) -> bool {
    let (Ok(known), Ok(etag)) = (known.to_str(), etag.to_str()) else { return false };
    known.split(',').map(|tag| tag.trim().trim_start_matches("W/")).any(|tag| tag == etag || tag == "*")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ask(method: Method, path: &str, known: Option<&HeaderValue>) -> Option<Response<Bytes>> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(known) = known {
            request = request.header(IF_NONE_MATCH, known);
        }
        answer(&request.body(()).unwrap())
    }

    #[test]
    fn every_file_is_served_and_revalidated_by_etag() {
        for asset in &ASSETS {
            let answer = ask(Method::GET, asset.path, None).unwrap();
            assert_eq!((answer.status(), &answer.body()[..]), (StatusCode::OK, asset.bytes));
            assert_eq!(answer.headers()[CONTENT_TYPE], asset.content_type);
            let again = ask(Method::GET, asset.path, Some(&answer.headers()[ETAG])).unwrap();
            assert_eq!((again.status(), again.body().len()), (StatusCode::NOT_MODIFIED, 0));
            let other = HeaderValue::from_static("W/\"0\", \"1\"");
            assert_eq!(ask(Method::GET, asset.path, Some(&other)).unwrap().status(), StatusCode::OK);
        }
    }

    #[test]
    fn unknown_paths_are_not_handled_by_the_page_and_a_post_to_the_page_gets_405() {
        for path in ["/conclave.v1.RoomService/GetRoom", "/yjs/r/d", "/assets", "/assets/", "/assets/../page.js", "//"]
        {
            assert!(ask(Method::GET, path, None).is_none(), "{path}");
        }
        assert_eq!(ask(Method::POST, "/", None).unwrap().status(), StatusCode::METHOD_NOT_ALLOWED);
    }

    #[test]
    fn page_assets_contain_no_external_urls() {
        let page = std::str::from_utf8(ASSETS[0].bytes).unwrap();
        let style = std::str::from_utf8(ASSETS[2].bytes).unwrap();
        assert!(!page.contains("://") && !style.contains("://"));
        assert!(!CONTENT_POLICY.contains("://") && CONTENT_POLICY.starts_with("default-src 'none'"));
    }

    #[test]
    fn web_page_assets_total_less_than_640_kib() {
        let total: usize = ASSETS.iter().map(|asset| asset.bytes.len()).sum();
        assert!(total < 640 << 10, "{total} bytes");
    }
}
