//! Opens connections and performs the client's side of the TLS handshake.
//!
//! In TLS 1.3 the client's handshake ends before the server has checked the client's certificate. A rejected
//! certificate would therefore look like a connection that broke during the first request. The caller could not tell
//! that the server never saw that request. So if the server asks for a certificate, the dialer sends the HTTP/2
//! connection preface itself, and waits for the server's answer before any request is sent. This costs one round trip
//! for each connection.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use conclave_network::{Connection, Dial, Dialing, Network, WarningRateLimiter};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::pki_types::ServerName;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::credentials::PROVIDER;
use crate::explain::{explain_failed_handshake, underlying_tls_error};
use crate::names::split_address;
use crate::reload::Reloading;
use crate::{Destination, READ_BUFFER_BYTES};

/// The bytes with which every HTTP/2 client starts.
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HTTPS_PORT: u16 = 443;

pub(crate) fn network(credentials: Arc<Reloading>, destination: Destination) -> Network {
    Network::Tls(Arc::new(Dialer { credentials, destination, warnings: Arc::default() }))
}

#[derive(Clone)]
struct Dialer {
    credentials: Arc<Reloading>,
    destination: Destination,
    warnings: Arc<WarningRateLimiter>,
}

impl Dial for Dialer {
    fn dial(&self, address: &str) -> Dialing {
        let (dialer, address) = (self.clone(), address.to_owned());
        Box::pin(async move { Ok(Box::new(dialer.connect(&address).await?) as Box<dyn Connection>) })
    }
}

impl Dialer {
    async fn connect(&self, address: &str) -> io::Result<PrefaceSkippingStream> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidInput, format!("{address} is not host:port"));
        let (host, port) = split_address(address);
        let port = port.map_or(Ok(HTTPS_PORT), str::parse).map_err(|_| invalid())?;
        let name = ServerName::try_from(host.to_owned()).map_err(|_| invalid())?;
        let connection = TcpStream::connect((host, port)).await?;
        connection.set_nodelay(true)?;
        self.handshake(name, connection).await.map_err(|error| {
            let explained = explain_failed_handshake(&error, self.destination);
            if underlying_tls_error(&error).is_some() {
                self.credentials.count_failed_handshake();
                if self.destination == Destination::Host && self.warnings.allows_warning() {
                    tracing::warn!(address, error = %explained, "cannot connect to a host");
                }
            }
            explained
        })
    }

    async fn handshake(&self, name: ServerName<'static>, connection: TcpStream) -> io::Result<PrefaceSkippingStream> {
        let credentials = self.credentials.current();
        let certificate = Arc::new(ClientCertificate { identity: credentials.identity, was_requested: false.into() });
        let mut config = ClientConfig::builder_with_provider(PROVIDER.clone())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_root_certificates(credentials.roots)
            .with_client_cert_resolver(certificate.clone());
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        let connection = BufReader::with_capacity(READ_BUFFER_BYTES, connection);
        let mut stream = TlsConnector::from(Arc::new(config)).connect(name, connection).await?;
        if !certificate.was_requested.load(Ordering::Relaxed) {
            return Ok(PrefaceSkippingStream { stream, bytes_to_skip: 0 });
        }
        // If the server has already refused the certificate, a write may fail. The read below then returns the reason.
        let _ = stream.write_all(HTTP2_PREFACE).await;
        let _ = stream.flush().await;
        if stream.fill_buf().await?.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(PrefaceSkippingStream { stream, bytes_to_skip: HTTP2_PREFACE.len() })
    }
}

/// Supplies the client's certificate for one handshake, and records whether the server asked for it.
#[derive(Debug)]
struct ClientCertificate {
    identity: Option<Arc<CertifiedKey>>,
    was_requested: AtomicBool,
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_requested.store(true, Ordering::Relaxed);
        self.identity.clone()
    }

    fn has_certs(&self) -> bool {
        self.identity.is_some()
    }
}

/// A TLS connection on which the dialer may have already sent the HTTP/2 preface. The HTTP/2 client later writes a
/// preface of its own. If the dialer has sent one, the stream discards the client's preface, so that the server gets
/// only one.
struct PrefaceSkippingStream {
    stream: TlsStream<BufReader<TcpStream>>,
    bytes_to_skip: usize,
}

impl AsyncRead for PrefaceSkippingStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, into)
    }
}

impl AsyncWrite for PrefaceSkippingStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if self.bytes_to_skip == 0 {
            return Pin::new(&mut self.stream).poll_write_vectored(cx, slices);
        }
        let skipped = self.bytes_to_skip.min(slices.iter().map(|slice| slice.len()).sum());
        self.bytes_to_skip -= skipped;
        Poll::Ready(Ok(skipped))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
