//! Runs the commands of `docs/access.md` and `docs/state.md`.

use std::net::TcpListener;

use anyhow::{Context, Result};
use conclave_tests::cluster::Cluster;
use jsonwebtoken::{EncodingKey, Header};
use serde_json::{Value, json};

use crate::secrets::shell::Shell;

#[tokio::test]
async fn documented_commands_create_use_and_revoke_each_kind_of_credential() -> Result<()> {
    let cluster = Cluster::start(1, 1).await?;
    let operator = Shell::with_cluster_token(&cluster).await?;
    let guest = Shell::without_credential(&cluster);

    let key = create_project_with_key(&operator, &guest)?;
    let owner = guest.with("CONCLAVE_API_KEY", &key).with("CONCLAVE_TOKEN", &key);
    owner.run_until_success("rooms create lab").await?;
    owner.run_until_success("room secrets list lab").await?;

    create_and_revoke_tokens(&owner, &key)?;
    revoke_and_restore_participant(&owner, &key)?;
    revoke_and_restore_token_by_id(&owner, &key)?;
    put_and_delete_provider(&operator, &owner)?;
    put_and_delete_secret(&owner)?;
    create_and_revoke_room_keys(&owner)?;
    redeem_invite(&owner, &guest)?;
    check_notices_for_misleading_input(&operator, &owner)?;
    rotate_and_revoke_key(&operator, &key)?;
    assert_eq!(cluster.panics(), Vec::<String>::new());
    Ok(())
}

fn create_project_with_key(operator: &Shell, guest: &Shell) -> Result<String> {
    assert_eq!(operator.json("projects create shop")?["existed"], false);
    assert_eq!(column(&operator.json("projects list")?, "name"), json!(["default", "shop"]));

    let key = operator.run("keys create --project shop --display-name backend")?;
    assert!(key.starts_with("ck_") && !key.contains(char::is_whitespace), "{key}");
    let table = guest.run(&format!("keys list --api-key {key}"))?;
    assert!(table.contains("backend") && !table.contains(id_and_secret(&key)?.1), "{table}");
    assert_eq!(guest.run(&format!("keys list --token {key}"))?, table);
    assert_eq!(operator.refusal(&format!("projects list --api-key {key}"))?, "SCOPE_MISSING");

    let meshagent = operator.run("keys create --format meshagent --expires 2160h")?;
    assert!(meshagent.starts_with("ma-"), "{meshagent}");
    let caller = guest.json(&format!("token inspect {meshagent}"))?;
    assert_eq!([&caller["credential"], &caller["project"]], ["api_key", "default"]);

    // `token create` prefers an API key in the environment to the cluster token, and signs for the key's project.
    let token = operator.with("CONCLAVE_API_KEY", &key).run("token create --name me")?;
    let caller = guest.json(&format!("token inspect {token}"))?;
    assert_eq!([&caller["project"], &caller["scopes"]], [&json!("shop"), &json!(["admin"])]);
    assert_eq!(guest.refusal(&format!("keys list --token {token}"))?, "SCOPE_MISSING");
    Ok(key)
}

fn create_and_revoke_tokens(owner: &Shell, key: &str) -> Result<()> {
    let create = format!("token create --api-key {key} --name ada --room lab --scope rooms.read --scope sync=notes/*");
    let token = owner.run(&create)?;
    let caller = owner.json(&format!("token inspect --token {token}"))?;
    assert_eq!([&caller["project"], &caller["participant"], &caller["room"]], ["shop", "ada", "lab"]);
    assert_eq!(caller["scopes"], json!(["rooms.read", "sync=notes/*"]));
    owner.pipe("token revoke --file -", format!("{token}\n").as_bytes())?;
    assert_eq!(owner.refusal(&format!("rooms get lab --token {token}"))?, "TOKEN_REVOKED");
    assert_eq!(column(&owner.json("revocations")?, "id"), json!([caller["token_id"]]));

    let token = sign_token_as_documented(key)?;
    let caller = owner.json(&format!("token inspect {token}"))?;
    assert_eq!(caller["scopes"], json!(["sync=notes/*"]));
    owner.run(&format!("token revoke --id {}", caller["token_id"].as_str().context("no token id")?))?;
    assert_eq!(owner.refusal(&format!("token inspect {token}"))?, "TOKEN_REVOKED");
    Ok(())
}

fn sign_token_as_documented(key: &str) -> Result<String> {
    let (id, secret) = id_and_secret(key)?;
    let grants = json!([
        {"name": "room", "scope": "lab"},
        {"name": "api", "scope": {"sync": {"paths": [{"path": "notes/*"}]}}},
    ]);
    let expires = jsonwebtoken::get_current_timestamp() + 3_600;
    let claims = json!({"sub": "shop", "name": "ada", "exp": expires, "grants": grants});
    let header = Header { kid: Some(id.to_owned()), ..Header::default() };
    Ok(jsonwebtoken::encode(&header, &claims, &EncodingKey::from_secret(secret.as_bytes())?)?)
}

fn revoke_and_restore_participant(owner: &Shell, key: &str) -> Result<()> {
    let created = owner.json(&format!("token create --api-key {key} --name bob"))?;
    let bob = owner.with("CONCLAVE_TOKEN", created["token"].as_str().context("no token")?);
    owner.run("participants revoke bob")?;
    assert_eq!(bob.refusal("rooms get lab")?, "TOKEN_REVOKED");
    assert!(owner.run("revocations")?.contains("participant  bob"));
    owner.run("participants restore bob")?;
    assert_eq!(bob.json("token inspect")?["token_id"], created["token_id"]);
    Ok(())
}

fn revoke_and_restore_token_by_id(owner: &Shell, key: &str) -> Result<()> {
    let created = owner.json(&format!("token create --api-key {key} --name cleo"))?;
    let cleo = owner.with("CONCLAVE_TOKEN", created["token"].as_str().context("no token")?);
    let id = created["token_id"].as_str().context("no token id")?;
    assert_notice(owner, &format!("token revoke --id {id}"), b"", "--expire-time")?;
    assert_eq!(cleo.refusal("rooms get lab")?, "TOKEN_REVOKED");
    for restored in [true, false] {
        assert_eq!(owner.json(&format!("token restore --id {id}"))?["restored"], restored);
    }
    assert!(!owner.run("revocations")?.contains(id));
    assert_eq!(cleo.json("token inspect")?["token_id"], id);
    assert_eq!(owner.refusal("token restore --id abc")?, "FIELD_INVALID");
    Ok(())
}

fn check_notices_for_misleading_input(operator: &Shell, owner: &Shell) -> Result<()> {
    assert_notice(operator, "participants revoke eve", b"", "project default")?;
    assert_notice(owner, "participants restore eve", b"", "project shop")?;
    assert_notice(operator, "token create --name bot --scope state=users/*/name", b"", "users/*/name")?;
    assert_notice(owner, "room keys create lab --name eve --scope sync --scope sync.read=a", b"", "no effect")?;
    let commit = json!({
        "conditions": [{"unchanged": {"prefix": "state/stock/", "sinceRevision": 1}}],
        "writes": [{"putEntry": {"name": "state/stock/tea", "text": "4"}}],
    });
    assert_notice(owner, "room commit lab --file -", commit.to_string().as_bytes(), "unchanged.prefix")
}

fn assert_notice(shell: &Shell, arguments: &str, input: &[u8], expected: &str) -> Result<()> {
    let errors = String::from_utf8(shell.output(arguments, input)?.stderr)?;
    let is_expected = |line: &str| line.starts_with("notice: ") && line.contains(expected);
    assert!(errors.lines().any(is_expected), "{arguments}: {errors}");
    Ok(())
}

fn put_and_delete_provider(operator: &Shell, owner: &Shell) -> Result<()> {
    // The test binds the port in the issuer's URL itself. If a gateway tries to fetch the issuer's public keys, it then
    // cannot reach an unrelated program.
    let port = TcpListener::bind("127.0.0.1:0")?;
    let issuer = format!("http://{}", port.local_addr()?);
    let file = format!("\u{feff}issuer = '{issuer}'\naudience = 'conclave'\n[[rules]]\nscopes = ['rooms.read']\n");
    let put = "providers put login --project shop --file -";
    operator.pipe(put, file.as_bytes())?;
    assert!(owner.run("providers list")?.contains(&issuer));

    let mut provider = owner.json("providers list")?[0].take();
    provider["rules"][0]["conditions"] = json!([{"claim": "groups", "value": "editors"}]);
    operator.pipe(put, provider.to_string().as_bytes())?;
    assert_eq!(owner.json("providers list")?, json!([provider]));

    assert_eq!(owner.json("providers delete login")?["deleted"], true);
    assert_eq!(owner.json("providers list")?, json!([]));
    Ok(())
}

fn put_and_delete_secret(owner: &Shell) -> Result<()> {
    let value = b"\xff\0 not text\n";
    owner.pipe("room secrets put lab db/password --file -", value)?;
    assert_eq!(owner.pipe("room secrets get lab db/password", b"")?, value);
    let overwrite = owner.output("room secrets put lab db/password other --if-version 0", b"")?;
    assert_eq!(overwrite.status.code(), Some(3));

    let listed = owner.json("room secrets list lab")?;
    assert_eq!(column(&listed, "name"), json!(["db/password"]));
    owner.run(&format!("room secrets put lab db/password other --if-version {}", listed[0]["version"]))?;
    assert_eq!(owner.json("room secrets get lab db/password")?["value"], "other");

    assert_eq!(owner.json("room secrets delete lab db/password")?["deleted"], true);
    assert_eq!(owner.refusal("room secrets get lab db/password")?, "SECRET_NOT_FOUND");
    Ok(())
}

fn create_and_revoke_room_keys(owner: &Shell) -> Result<()> {
    let create = "room keys create lab --name bot --role agent --scope rooms.read --prefix as_ --short --replace";
    let (replaced, key) = (owner.run(create)?, owner.run(create)?);
    assert!(key.starts_with("as_") && key.len() == "as_".len() + 48, "{key}");
    assert_eq!(owner.refusal(&format!("rooms get lab --token {replaced}"))?, "TOKEN_REVOKED");
    owner.run(&format!("rooms get lab --token {key}"))?;

    let listed = owner.json("room keys list lab")?;
    assert_eq!(column(&listed, "participant"), json!(["bot"]));
    assert_eq!(owner.json(&format!("room keys revoke lab {}", listed[0]["number"]))?["revoked"], true);
    assert_eq!(owner.refusal(&format!("rooms get lab --token {key}"))?, "TOKEN_REVOKED");
    Ok(())
}

fn redeem_invite(owner: &Shell, guest: &Shell) -> Result<()> {
    let create = "room keys create lab --name guest --scope rooms.read --prefix mc_ --invite --invite-prefix mc_inv_";
    let invite = owner.run(create)?;
    assert!(invite.starts_with("mc_inv_"), "{invite}");
    let key = guest.run(&format!("room keys redeem {invite}"))?;
    let caller = guest.json(&format!("token inspect {key}"))?;
    assert_eq!([&caller["credential"], &caller["participant"], &caller["room"]], ["room_key", "guest", "lab"]);
    assert_eq!(guest.refusal(&format!("room keys redeem {invite}"))?, "INVITE_USED");
    Ok(())
}

fn rotate_and_revoke_key(operator: &Shell, old_key: &str) -> Result<()> {
    let (id, _) = id_and_secret(old_key)?;
    let token = operator.run(&format!("token create --api-key {old_key} --name carol"))?;
    let new_key = operator.run(&format!("keys rotate {id} --project shop --overlap 1h"))?;
    for credential in [old_key, &token, &new_key] {
        operator.run(&format!("rooms get lab --token {credential}"))?;
    }

    assert_eq!(operator.json(&format!("keys revoke {id} --project shop"))?["ended"], true);
    for credential in [old_key, &token] {
        assert_eq!(operator.refusal(&format!("rooms get lab --token {credential}"))?, "TOKEN_REVOKED");
    }
    assert_eq!(column(&operator.json(&format!("keys list --api-key {new_key}"))?, "ended"), json!([true, false]));
    Ok(())
}

/// Returns one field of each record in a JSON array.
fn column(records: &Value, field: &str) -> Value {
    records.as_array().into_iter().flatten().map(|record| record[field].clone()).collect()
}

fn id_and_secret(key: &str) -> Result<(&str, &str)> {
    key.strip_prefix("ck_").and_then(|rest| rest.split_once('_')).context("not an API key")
}
