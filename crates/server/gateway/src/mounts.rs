//! Finds the service that is mounted at a request's host name or path.

use std::convert::Infallible;

use http::{Request, Response};
use tonic::body::Body;
use tower::util::BoxCloneSyncService;

/// An HTTP service that never returns an error. It refuses a request by answering with an HTTP error response.
pub type HttpService = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Returns true for a request whose host name is not the gateway's own.
pub type HostFilter = Box<dyn Fn(&Request<Body>) -> bool + Send + Sync>;

/// Services by path prefix and by host name; see [`Gateway::mount`](crate::Gateway::mount).
#[derive(Default)]
pub struct Mounts {
    paths: Vec<(&'static str, HttpService)>,
    pub other_hosts: Option<(HostFilter, HttpService)>,
}

impl Mounts {
    pub fn add(&mut self, prefix: &'static str, service: HttpService) {
        self.paths.push((prefix, service));
        self.paths.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
    }

    pub fn find_by_host(&self, request: &Request<Body>) -> Option<&HttpService> {
        self.other_hosts.as_ref().filter(|(selects, _)| selects(request)).map(|(_, service)| service)
    }

    /// Returns the service with the longest prefix that matches `path`.
    pub fn find(&self, path: &str) -> Option<&HttpService> {
        self.paths.iter().find(|(prefix, _)| starts_with_segments(path, prefix)).map(|(_, service)| service)
    }
}

fn starts_with_segments(path: &str, prefix: &str) -> bool {
    path.strip_prefix(prefix).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn longer_prefix_wins_although_it_was_mounted_later() {
        let mut mounts = Mounts::default();
        for (prefix, status) in [("/.well-known", 404), ("/.well-known/agent", 200)] {
            let answer = move |_| async move { Ok(Response::builder().status(status).body(Body::empty()).unwrap()) };
            mounts.add(prefix, HttpService::new(tower::service_fn(answer)));
        }
        for (path, status) in [("/.well-known/other", 404), ("/.well-known/agent", 200)] {
            let answer = tower::ServiceExt::oneshot(mounts.find(path).unwrap().clone(), Request::default()).await;
            assert_eq!(answer.unwrap().status(), status);
        }
    }

    #[test]
    fn prefix_matches_only_whole_path_segments() {
        for path in ["/mesh", "/mesh/", "/mesh/v1/me"] {
            assert!(starts_with_segments(path, "/mesh"), "{path}");
        }
        for path in ["", "/", "/mes", "/meshagent", "/mesh.json", "/Mesh", "/v1/mesh", "//mesh"] {
            assert!(!starts_with_segments(path, "/mesh"), "{path}");
        }
    }
}
