use std::io::{BufRead, BufReader, Read, Write};

use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt};

use super::*;

fn read_head(stream: impl Read) -> Vec<String> {
    BufReader::new(stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect()
}

fn tls_configs(host: &str) -> (ClientConfig, ServerConfig) {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = rcgen::CertificateParams::new(vec![host.to_owned()]).unwrap().self_signed(&key).unwrap();
    let mut roots = RootCertStore::empty();
    roots.add(certificate.der().clone()).unwrap();
    #[expect(deprecated, reason = "Cargo.toml says why TLS uses ring")]
    let crypto = Arc::new(rustls::crypto::ring::default_provider());
    let client = ClientConfig::builder_with_provider(crypto.clone()).with_safe_default_protocol_versions().unwrap();
    let server = ServerConfig::builder_with_provider(crypto).with_safe_default_protocol_versions().unwrap();
    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
    let server = server.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key).unwrap();
    (client.with_root_certificates(roots).with_no_client_auth(), server)
}

#[tokio::test]
async fn request_goes_through_the_proxy_and_only_the_proxy_sees_its_password() {
    let (client, server) = tls_configs("id.invalid");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://ada:pw@{}", listener.local_addr().unwrap());
    // The proxy also plays the server at the far end of the tunnel.
    let proxy = tokio::spawn(async move {
        let mut tcp = listener.accept().await.unwrap().0.into_std().unwrap();
        tcp.set_nonblocking(false).unwrap();
        let serve = move || {
            let connect = read_head(&mut tcp);
            tcp.write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
            let mut tls = StreamOwned::new(ServerConnection::new(Arc::new(server)).unwrap(), tcp);
            let request = read_head(&mut tls);
            tls.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\nkeys").unwrap();
            tls.flush().unwrap();
            (connect, request, tls)
        };
        tokio::task::spawn_blocking(serve).await.unwrap()
    });
    let proxies = ProxySettings { url, ..Default::default() };
    let outgoing = Outgoing { tls: OnceCell::from(client), proxies, ..Outgoing::unrestricted() };
    assert_eq!(outgoing.send(get("https://id.invalid/keys")).await.unwrap().body(), "keys");
    let (connect, request, _connection) = proxy.await.unwrap();
    assert_eq!(connect[0], "CONNECT id.invalid:443 HTTP/1.1");
    assert_eq!(request[0], "GET /keys HTTP/1.1");
    assert!(connect.concat().contains("YWRhOnB3") && !request.concat().contains("YWRhOnB3"));
}

#[tokio::test]
async fn failure_of_the_proxy_names_its_setting_and_not_its_address() {
    // This socket holds its port, and refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let proxies = ProxySettings { url: format!("http://{}", closed.local_addr().unwrap()), ..Default::default() };
    let outgoing = Outgoing { tls: OnceCell::from(tls_configs("id.invalid").0), proxies, ..Outgoing::unrestricted() };
    let error = outgoing.send(get("https://id.invalid/keys")).await.unwrap_err().to_string();
    assert!(error.contains("HTTPS_PROXY") && !error.contains("127.0.0.1"), "{error}");
}

fn get(url: &str) -> Request<Bytes> {
    Request::get(url).body(Bytes::new()).unwrap()
}

/// Starts a server that answers one request with `response` and keeps the connection open. Sends that request.
async fn fetch(response: &'static str, bounds: Bounds) -> Result<Response<Bytes>, OutgoingError> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://localhost:{}/", listener.local_addr().unwrap().port());
    let _server = tokio::spawn(async move {
        let mut lines = tokio::io::BufReader::new(listener.accept().await.unwrap().0).lines();
        while lines.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
        lines.get_mut().write_all(response.as_bytes()).await.unwrap();
        lines
    });
    Outgoing::new(AddressRule::allowing(&["127.0.0.1"]).unwrap()).send_within(get(&url), bounds).await
}

#[tokio::test]
async fn refused_address_gets_no_connection_however_the_url_spells_it() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let outgoing = Outgoing::new(AddressRule::default());
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        let error = outgoing.send(get(&format!("http://{host}:{port}/"))).await.unwrap_err();
        assert!(matches!(error, OutgoingError::AddressRefused { .. }), "{host}: {error}");
    }
    listener.set_nonblocking(true).unwrap();
    assert_eq!(listener.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}

#[tokio::test]
async fn redirect_is_returned_and_not_followed() {
    let redirect = "HTTP/1.1 302 Found\r\nlocation: /next\r\ncontent-length: 0\r\n\r\n";
    assert_eq!(fetch(redirect, Bounds::default()).await.unwrap().status(), 302);
}

#[tokio::test]
async fn response_over_the_size_or_time_limit_fails() {
    let unfinished = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n12345";
    let small = Bounds { max_response_bytes: 4, ..Bounds::default() };
    assert_eq!(fetch(unfinished, small).await.unwrap_err(), OutgoingError::TooLarge { limit: 4 });
    let short = Bounds { timeout: Duration::from_millis(50), ..Bounds::default() };
    assert_eq!(fetch(unfinished, short).await.unwrap_err(), OutgoingError::Timeout(short.timeout));
}

#[test]
fn url_needs_an_http_scheme_a_valid_port_and_no_user_name() {
    assert_eq!(host_and_port(&Uri::from_static("https://[::1]/a")), Some(("::1", 443)));
    for url in ["/a", "ftp://a.test", "http://ada@a.test", "http://a.test:99999"] {
        assert_eq!(host_and_port(&Uri::from_static(url)), None, "{url}");
    }
}

#[tokio::test]
async fn second_address_is_tried_if_the_first_is_silent() {
    let working = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let second = working.local_addr().unwrap();
    let first = SocketAddr::from(([127, 0, 0, 2], second.port()));
    // Linux ignores the connections that exceed a listener's backlog.
    let silent = tokio::net::TcpSocket::new_v4().unwrap();
    silent.bind(first).unwrap();
    let _full = (silent.listen(0).unwrap(), tokio::net::TcpStream::connect(first).await.unwrap());
    let request = Request::get(format!("http://two.test:{}/", second.port())).body(Full::default()).unwrap();
    tokio::spawn(Outgoing::unrestricted().start(request, vec![first, second], None).await.unwrap());
    assert!(tokio::time::timeout(CONNECT_TIMEOUT, working.accept()).await.is_ok());
}
