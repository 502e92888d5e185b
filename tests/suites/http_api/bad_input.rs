//! Sends requests that the gateway must refuse.

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_tests::cluster::Cluster;
use conclave_tests::web::Web;
use serde_json::json;

const ENTRY: &str = "/v1/rooms/lab/state/k";

pub async fn check(cluster: &Cluster, web: &Web) -> Result<()> {
    let anonymous = Web::new(&cluster.address(), "");
    refusals_are_problem_details(cluster, web, &anonymous).await?;
    every_path_answers_preflights_and_wrong_methods_and_needs_a_token(&anonymous).await?;
    for (method, path) in [("GET", "/nothing"), ("POST", "/v2/rooms"), ("GET", "/v1rooms")] {
        let answer = anonymous.send(anonymous.request(method, path), Bytes::new()).await?;
        assert!(answer.status == 404 && !answer.headers.contains_key("grpc-status"), "{path}: {answer:?}");
    }
    Ok(())
}

async fn refusals_are_problem_details(cluster: &Cluster, web: &Web, anonymous: &Web) -> Result<()> {
    let key = json!({"participant": "bob", "scopes": ["messaging.read"]});
    let key = web.call("POST", "/v1/rooms/lab/keys", &key).await?;
    let reader = Web::new(&cluster.address(), key["key"].as_str().context("no key")?);
    let text_of = |bytes: usize| format!(r#"{{"text":"{}"}}"#, "x".repeat(bytes));
    for (web, method, path, body, status, reason) in [
        // The credential is checked before the body is parsed.
        (anonymous, "PUT", ENTRY, "{", 401, "TOKEN_MISSING"),
        (anonymous, "GET", "/v1/rooms/lab:watch?access_token=wrong", "", 401, "TOKEN_INVALID"),
        (&reader, "PUT", ENTRY, "{}", 403, "SCOPE_MISSING"),
        (web, "PUT", ENTRY, "{", 400, "MALFORMED"),
        (web, "PUT", ENTRY, &text_of(300 << 10), 413, "TOO_LARGE"),
        (web, "PUT", ENTRY, &text_of(5 << 20), 413, "TOO_LARGE"),
        (web, "PUT", ENTRY, &" ".repeat(7 << 20), 413, "TOO_LARGE"),
        (web, "PUT", ENTRY, r#"{"condition":{"revision":1}}"#, 409, "CONDITION_FAILED"),
        (web, "GET", ENTRY, "", 404, "ENTRY_NOT_FOUND"),
        (web, "GET", "/v1/rooms/Lab", "", 400, "NAME_INVALID"),
        (web, "GET", "/v1/rooms/absent:watch", "", 404, "ROOM_NOT_FOUND"),
        (web, "GET", "/v1/rooms/lab:watch?afterRevision=x", "", 400, "FIELD_INVALID"),
        (web, "GET", "/v1", "", 404, "PATH_NOT_FOUND"),
        (web, "POST", "/v1/SessionService/Connect", "{}", 404, "PATH_NOT_FOUND"),
        (web, "DELETE", "/v1/rooms/lab/state/k:add", "", 405, "METHOD_NOT_ALLOWED"),
    ] {
        let answer = web.send(web.request(method, path), body.to_owned().into()).await?;
        assert!(answer.status == status && answer.json["reason"] == reason, "{method} {path}: {answer:?}");
        assert_eq!(answer.headers["content-type"], "application/problem+json");
        assert_eq!(answer.headers["access-control-allow-origin"], "*");
        assert_eq!(status == 413, answer.json["metadata"]["limit"].is_string(), "{answer:?}");
    }
    Ok(())
}

async fn every_path_answers_preflights_and_wrong_methods_and_needs_a_token(anonymous: &Web) -> Result<()> {
    let document = anonymous.get("/v1/openapi.json").await?;
    for (path, operations) in document["paths"].as_object().context("no paths")? {
        let path = path.replace(['{', '}'], "");
        let preflight = anonymous.request("OPTIONS", &path).header("access-control-request-headers", "authorization");
        let preflight = anonymous.send(preflight, Bytes::new()).await?;
        let wrong = anonymous.send(anonymous.request("TRACE", &path), Bytes::new()).await?;
        assert_eq!((preflight.status, wrong.status), (204, 405), "{path}");
        assert_eq!(preflight.headers["access-control-allow-headers"], "authorization");
        for method in operations.as_object().context("no operations")?.keys().map(|method| method.to_uppercase()) {
            assert!(wrong.headers["allow"].to_str()?.contains(&method), "{method} {path}");
            assert!(preflight.headers["access-control-allow-methods"].to_str()?.contains(&method), "{method} {path}");
            anonymous.send(anonymous.request(&method, &path), Bytes::new()).await?.expect_status(401)?;
        }
    }
    Ok(())
}
