//! Serves a folder of a room as a web site. Its scripts may run, because the route's domain is not the gateway's.

use conclave_client::content_type_of;
use conclave_edge::Body;
use conclave_edge::files::{Disposition, respond};
use conclave_proto::v1::{File, GetFileRequest, RouteFiles, RouteRule};
use conclave_types::FilePath;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};
use tonic::Code;

use super::failure::{Failure, Result, empty, wrong_method};
use super::visit::{Audience, Visit};
use crate::cors;
use crate::rules::below;

pub async fn answer(mut visit: Box<Visit>, rule: &RouteRule, site: &RouteFiles) -> Result<Response<Body>> {
    let cors = cors::headers(site, &visit.head.headers);
    let private = if cors.contains_key(header::ACCESS_CONTROL_ALLOW_CREDENTIALS) {
        Audience::MembersOnOtherSite
    } else {
        Audience::Members
    };
    let mut response = match visit.head.method {
        Method::GET | Method::HEAD => {
            visit.admit(if rule.public { Audience::Public } else { private }).await?;
            let rest = below(&visit.path, &rule.path).unwrap_or_default();
            Box::pin(page(&visit, site, rest)).await.unwrap_or_else(Failure::response)
        }
        Method::OPTIONS if !cors.is_empty() => empty(StatusCode::NO_CONTENT),
        _ => wrong_method("GET, HEAD"),
    };
    response.headers_mut().extend(cors);
    Ok(visit.stream(response))
}

async fn page(visit: &Visit, site: &RouteFiles, rest: &str) -> Result<Response<Body>> {
    let uri = &visit.head.uri;
    let last_segment = uri.path().rsplit('/').next().unwrap_or_default();
    // Hidden folders, such as `.mail`, hold data that a site must not publish by accident.
    if !rest.split('/').any(|segment| segment.starts_with('.') && segment != ".well-known") {
        if !last_segment.is_empty()
            && let Some(file) = find(visit, site, rest).await?
        {
            return content(visit, &file, &visit.head.headers).await;
        }
        if let Some(index) = find(visit, site, &format!("{rest}/{}", site.index)).await? {
            if last_segment.is_empty() {
                return content(visit, &index, &visit.head.headers).await;
            }
            // The page's relative links need the final slash.
            let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            let location = HeaderValue::try_from(format!("./{last_segment}/{query}"));
            let mut response = empty(StatusCode::TEMPORARY_REDIRECT);
            response.headers_mut().extend(location.map(|location| (header::LOCATION, location)));
            return Ok(response);
        }
    }
    let file = find(visit, site, &site.not_found).await?;
    let file = file.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, "there is no such file"))?;
    let mut response = content(visit, &file, &HeaderMap::new()).await?;
    *response.status_mut() = StatusCode::NOT_FOUND;
    Ok(response)
}

async fn find(visit: &Visit, site: &RouteFiles, path: &str) -> Result<Option<File>> {
    let path = format!("{}/{}", site.folder, path.trim_start_matches('/'));
    let Ok(path) = path.trim_start_matches('/').parse::<FilePath>() else { return Ok(None) };
    let request = GetFileRequest { name: format!("rooms/{}/files/{path}", visit.route.room), ..Default::default() };
    match Box::pin(visit.actor().call(request)).await {
        Err(error) if error.code == Code::NotFound => Ok(None),
        found => Ok(found?.file),
    }
}

async fn content(visit: &Visit, file: &File, conditions: &HeaderMap) -> Result<Response<Body>> {
    let client = visit.actor().client()?;
    let name = format!("rooms/{}/files/{}", visit.route.room, file.path);
    let mut response = Box::pin(respond(&client, name, &visit.head.method, conditions, Disposition::Inline)).await?;
    let headers = response.headers_mut();
    for name in [header::CONTENT_SECURITY_POLICY, header::CONTENT_DISPOSITION, header::REFERRER_POLICY] {
        headers.remove(name);
    }
    let content_type = if file.content_type.is_empty() { content_type_of(&file.path) } else { &file.content_type };
    if let Ok(value) = HeaderValue::from_str(content_type) {
        headers.insert(header::CONTENT_TYPE, value);
    }
    Ok(response)
}
