//! The page on which a visitor signs in.

use conclave_edge::{Body, last_path_segment};
use conclave_proto::v1::IdentityProvider;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE};
use http::{HeaderValue, Response, StatusCode};

use super::{PREFIX, encode, own_path, provider};
use crate::serve::visit::Visit;

pub const INVALID: &str = "This token is not valid, or has ended.";
pub const NO_ACCESS: &str = "You have no access to this site's room.";
pub const TOO_WIDE: &str = "This credential opens other rooms too. Use a token for this room only.";
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

pub async fn show(visit: &Visit, status: StatusCode, problem: &'static str, next: &str) -> Response<Body> {
    let next = own_path(next);
    let link = |provider: &IdentityProvider| {
        let name = last_path_segment(&provider.name);
        let title = escape(if provider.display_name.is_empty() { &name } else { &provider.display_name });
        format!(
            r#"<p><a href="{PREFIX}provider?{}">Continue with {title}</a></p>"#,
            escape(&encode(&[("name", &name), ("next", next)]))
        )
    };
    let links: String = Box::pin(provider::offered(visit)).await.unwrap_or_default().iter().map(link).collect();
    let html = include_str!("page.html").replace("{domain}", &visit.route.domain).replace("{problem}", problem);
    let mut response = Response::new(Body::new(html.replace("{providers}", &links).replace("{next}", &escape(next))));
    *response.status_mut() = status;
    let headers =
        [(CONTENT_TYPE, "text/html; charset=utf-8"), (CONTENT_SECURITY_POLICY, POLICY), (CACHE_CONTROL, "no-store")];
    response.headers_mut().extend(headers.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}

fn escape(text: &str) -> String {
    text.chars()
        .map(|sign| if "&<>\"'{".contains(sign) { format!("&#{};", u32::from(sign)) } else { sign.into() })
        .collect()
}
