//! Finds the service that is mounted at a request's path.

use std::convert::Infallible;

use http::{Request, Response};
use tonic::body::Body;
use tower::util::BoxCloneSyncService;

/// An HTTP service that never returns an error. It refuses a request by answering with an HTTP error response.
pub type HttpService = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Services by path prefix; see [`Gateway::mount`](crate::Gateway::mount).
#[derive(Default)]
pub struct Mounts(Vec<(&'static str, HttpService)>);

impl Mounts {
    pub fn add(&mut self, prefix: &'static str, service: HttpService) {
        self.0.push((prefix, service));
        self.0.sort_by_key(|(prefix, _)| std::cmp::Reverse(prefix.len()));
    }

    /// Returns the service with the longest prefix that matches `path`.
    pub fn find(&self, path: &str) -> Option<&HttpService> {
        self.0.iter().find(|(prefix, _)| starts_with_segments(path, prefix)).map(|(_, service)| service)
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
