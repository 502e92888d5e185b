//! Transfers files over HTTP: ranges, conditions, signed URLs, scripts, and bodies that end early.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::*;
use conclave_tests::mesh::Answer;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use super::fixture::{MIB, User, reason, whole_content};

const FILES: &str = "/v1/rooms/web/files";

pub async fn check(user: &User) -> Result<()> {
    let web = Web::new(&user.address, &user.token);
    ranges_and_conditions(&web).await?;
    scripts_cannot_run(&web).await?;
    Box::pin(signed_urls(user)).await?;
    body_that_ends_early_changes_nothing(user).await?;
    download_keeps_its_version(user).await?;
    for path in ["", "a//b", "a/../b", "%2e%2e%2fb", "a/", "a%00", "%ff"] {
        for method in ["GET", "PUT"] {
            send(&web, method, path, &[], "").await?.expect_status(400).with_context(|| format!("{method} {path}"))?;
        }
    }
    send(&web, "POST", "a", &[], "").await?.expect_status(405)?;
    send(&web, "PUT", "a", &[("content-range", "bytes 0-0/2")], "x").await?.expect_status(400)?;
    let edit = serde_json::json!({"root": "text", "edits": [{"insert": "hello"}]});
    web.call("POST", "/v1/rooms/web/documents/notes:edit", &edit).await?;
    assert_eq!(send(&web, "PUT", "notes", &[], "x").await?.expect_status(409)?["reason"], "PATH_CONFLICT");
    user.set_limits(FileLimits { max_embedded_bytes: 1, ..Default::default() }).await?;
    let full = send(&web, "PUT", "more", &[], &"x".repeat(2 << 20)).await?;
    assert_eq!(full.expect_status(429)?["reason"], "FILES_FULL");
    send(&web, "DELETE", "digits.txt", &[], "").await?.expect_status(200)?;
    send(&web, "GET", "digits.txt", &[], "").await?.expect_status(404).map(drop)
}

async fn send(web: &Web, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Result<Answer> {
    let request = web.request(method, &format!("{FILES}/{path}"));
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    web.send(request, Bytes::from(body.to_owned())).await
}

async fn ranges_and_conditions(web: &Web) -> Result<()> {
    let digits = "0123456789".repeat(300_000);
    let written = send(web, "PUT", "digits.txt", &[("if-none-match", "*")], &digits).await?;
    ensure!(written.json["file"]["contentType"] == "text/plain", "{written:?}");
    let tag = written.headers["etag"].to_str()?;
    ensure!(send(web, "GET", "digits.txt", &[], "").await?.text == digits, "the content differs");
    assert_eq!(send(web, "HEAD", "digits.txt", &[], "").await?.headers["content-length"], "3000000");
    let part = send(web, "GET", "digits.txt", &[("range", "bytes=2097150-2097154"), ("if-range", tag)], "").await?;
    assert_eq!((part.status, part.text.as_str()), (206, "01234"));
    assert_eq!(part.headers["content-range"], "bytes 2097150-2097154/3000000");
    for (method, header, status) in [
        ("GET", ("range", "bytes=3000000-"), 416),
        ("GET", ("if-none-match", tag), 304),
        ("PUT", ("if-none-match", "*"), 412),
        ("PUT", ("if-match", tag), 200),
        ("PUT", ("if-match", tag), 412),
        ("GET", ("if-none-match", tag), 200),
    ] {
        assert_eq!(send(web, method, "digits.txt", &[header], "").await?.status, status, "{method} {header:?}");
    }
    Ok(())
}

async fn scripts_cannot_run(web: &Web) -> Result<()> {
    let content = r#"<svg xmlns="http://www.w3.org/2000/svg"><script>document.title = "ran"</script></svg>"#;
    for (path, kind) in [("a.html", "text/html"), ("a.svg", "image/svg+xml"), ("a.js", "text/plain; charset=utf-8")] {
        send(web, "PUT", path, &[], content).await?.expect_status(200)?;
        let Answer { headers, text, .. } = send(web, "GET", path, &[], "").await?;
        assert_eq!((text.as_str(), headers["content-type"].to_str()?), (content, kind));
        assert_eq!(headers["x-content-type-options"], "nosniff");
        assert!(headers["content-security-policy"].to_str()?.starts_with("sandbox; default-src 'none';"));
    }
    Ok(())
}

async fn signed_urls(user: &User) -> Result<()> {
    let scopes = vec!["files=shared/*".to_owned()];
    let create =
        CreateRoomKeyRequest { parent: user.parent(), participant: "bob".into(), scopes, ..Default::default() };
    let key = user.call(create).await?;
    let bob = user.client.with_token(&key.key)?;
    let request = |path: &str| SignFileUrlRequest { name: user.name(path), ..Default::default() };
    assert_eq!(reason(bob.sign_file_url(request("a.html")).await), Some(ErrorReason::ScopeMissing));
    assert_eq!(reason(bob.sign_file_url(request("shared/*")).await), Some(ErrorReason::FieldInvalid));

    let path = "shared/é 100%?#:read";
    let read = bob.sign_file_url(request(path)).await?;
    let write = bob.sign_file_url(SignFileUrlRequest { write: true, ..request(path) }).await?;
    let stranger = Web::new(&user.address, "");
    let ask = async |method: &str, url: &str| stranger.send(stranger.request(method, url), Bytes::new()).await;
    let written = stranger.send(stranger.request("PUT", &write.path), "x".repeat(300_000).into()).await?;
    assert_eq!(written.expect_status(200)?["file"]["writer"], "bob");
    assert_eq!(ask("GET", &read.path).await?.text.len(), 300_000);
    for (method, url, status) in [
        ("PUT", read.path.clone(), 403),
        ("GET", write.path.clone(), 403),
        ("GET", format!("{FILES}/shared/other?signature={}", read.signature), 403),
        ("GET", read.path.replace("rooms/web", "rooms/lab"), 403),
        ("GET", format!("{}AAAA", read.path), 401),
        ("GET", format!("{FILES}/a.html"), 401),
    ] {
        assert_eq!(ask(method, &url).await?.status, status, "{method} {url}");
    }
    let holder = user.client.with_token(&read.signature)?;
    assert_eq!(reason(holder.sign_file_url(request(path)).await), Some(ErrorReason::ScopeMissing));
    assert_eq!(reason(holder.get_caller(GetCallerRequest {}).await), Some(ErrorReason::ScopeMissing));

    user.call(RevokeRoomKeyRequest { name: key.name, ..Default::default() }).await?;
    assert_eq!(ask("GET", &read.path).await?.expect_status(401)?["reason"], "TOKEN_REVOKED");
    let brief = user.call(SignFileUrlRequest { ttl: Some(duration_of_ms(1)), ..request(path) }).await?;
    let expired = eventually("an expired URL", || async { ask("GET", &brief.path).await?.expect_status(401) }).await?;
    assert_eq!(expired["reason"], "TOKEN_EXPIRED");
    Ok(())
}

async fn body_that_ends_early_changes_nothing(user: &User) -> Result<()> {
    user.put("kept", 9).await?;
    let has_uploads = async |count: u64| {
        ensure!(user.usage().await?.upload_count == count, "there are not {count} uploads");
        Ok(())
    };
    for framing in ["content-length: 9000000\r\n\r\n", "transfer-encoding: chunked\r\n\r\nffffff\r\n"] {
        let mut socket = TcpStream::connect(user.address.trim_start_matches("http://")).await?;
        let head = format!("PUT {FILES}/kept HTTP/1.1\r\nhost: a\r\nauthorization: Bearer {}\r\n{framing}", user.token);
        socket.write_all(&[head.as_bytes(), &whole_content(2 * MIB)[..]].concat()).await?;
        eventually("an upload", || has_uploads(1)).await?;
        drop(socket);
        eventually("no upload", || has_uploads(0)).await?;
    }
    assert_eq!(reason(user.writer("kept", Some(5)).finish().await), Some(ErrorReason::UploadMismatch));
    user.verify("kept", 9).await
}

async fn download_keeps_its_version(user: &User) -> Result<()> {
    user.put("replaced", 3 * MIB).await?;
    let mut reader = user.client.download(user.name("replaced"), 0..u64::MAX).await?;
    user.put("replaced", 1).await?;
    let mut read = Vec::<u8>::new();
    while let Some(chunk) = reader.next().await? {
        read.extend_from_slice(&chunk);
    }
    ensure!(whole_content(3 * MIB) == read, "the download mixed two versions");
    Ok(())
}
