//! Signs in with the form at one gateway, and redeems the code at another.

use anyhow::{Context, Result};
use conclave_tests::mesh::Answer;
use conclave_tests::web::Web;
use serde_json::{Value, json};

use super::{Fixture, all_apis, project, refused, text};

/// The example of RFC 7636.
const VERIFIER: &str = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
const CHALLENGE: &str = "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM";
const CLIENT: &str = "client_id=cli&redirect_uri=http://localhost:8765/callback";

pub async fn check(fixture: &Fixture, second: &str) -> Result<()> {
    let browser = Web::new(&format!("{}/meshagent/oauth", fixture.cluster.address()), "");
    let program = Web::new(&format!("{second}/meshagent/oauth"), "");
    let page = browser.send(browser.request("GET", &authorize()), Default::default()).await?;
    assert!(page.text.contains("<form") && !page.text.contains("<b>"), "{}", page.text);
    for (part, wrong, words) in [("localhost", "other.test", "redirect_uri"), ("S256", "plain", "code_challenge")] {
        refused(&browser, &format!("GET {}", authorize().replace(part, wrong)), Value::Null, 400, words).await?;
    }
    for key in [String::new(), "wrong".into(), fixture.token("ann", all_apis())?] {
        post(&browser, &authorize(), format!("key={key}")).await?.expect_status(403)?;
    }

    redeem(&program, &code(&browser, &fixture.key).await?, "another").await?.expect_status(400)?;
    let once = code(&browser, &fixture.key).await?;
    refused(&project(second, "default", &once), "GET /rooms", Value::Null, 401, "token").await?;
    let tokens = redeem(&program, &once, VERIFIER).await?.expect_status(200)?;
    redeem(&program, &once, VERIFIER).await?.expect_status(400)?;
    let api = project(second, "default", &text(&tokens["access_token"])?);
    Box::pin(login_ends_with_its_key(second, &api, &program)).await
}

async fn login_ends_with_its_key(address: &str, api: &Web, oauth: &Web) -> Result<()> {
    let key = api.call("POST", "/api-keys", &json!({"name": "laptop"})).await?;
    let tokens = redeem(oauth, &code(oauth, &text(&key["value"])?).await?, VERIFIER).await?.expect_status(200)?;
    let refresh = format!("grant_type=refresh_token&client_id=cli&refresh_token={}", text(&tokens["refresh_token"])?);
    let renewed = post(oauth, "/token", refresh.clone()).await?.expect_status(200)?;
    let laptop = project(address, "default", &text(&renewed["access_token"])?);
    laptop.get("/rooms").await?;
    api.call("DELETE", &format!("/api-keys/{}", text(&key["id"])?), &Value::Null).await?;
    assert_eq!(post(oauth, "/token", refresh).await?.expect_status(400)?["error"], "invalid_grant");
    refused(&laptop, "GET /rooms", Value::Null, 401, "key").await
}

fn authorize() -> String {
    format!(
        "/authorize?response_type=code&{CLIENT}&code_challenge_method=S256&code_challenge={CHALLENGE}&state=%3Cb%3E"
    )
}

async fn code(oauth: &Web, key: &str) -> Result<String> {
    let answer = post(oauth, &authorize(), format!("key={key}")).await?;
    let target = answer.headers.get("location").with_context(|| answer.text.clone())?.to_str()?;
    let query = target.strip_prefix("http://localhost:8765/callback?code=").context("another target")?;
    Ok(query.strip_suffix("&state=%3Cb%3E").context("another state")?.to_owned())
}

async fn redeem(oauth: &Web, code: &str, verifier: &str) -> Result<Answer> {
    post(oauth, "/token", format!("grant_type=authorization_code&{CLIENT}&code={code}&code_verifier={verifier}")).await
}

async fn post(oauth: &Web, path: &str, form: String) -> Result<Answer> {
    oauth.send(oauth.request("POST", path), form.into()).await
}
