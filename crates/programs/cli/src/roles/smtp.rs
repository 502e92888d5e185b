//! Opens and serves a gateway's SMTP port.

use std::sync::Arc;

use anyhow::{Context, Result};
use conclave_edge::{Edge, Environment, Limits};
use conclave_gateway::Gateway;
use conclave_mail::{Options, Server};
use conclave_tls::ServerTls;
use futures::future::BoxFuture;
use tokio::net::TcpListener;

use crate::config::{GatewayTlsConfig, MailConfig};

pub(super) struct Port {
    listener: TcpListener,
    tls: Option<ServerTls>,
    options: Arc<Options>,
}

impl Port {
    /// Returns `None` if no port is configured.
    pub async fn open(config: &MailConfig, client_tls: Option<&GatewayTlsConfig>) -> Result<Option<Port>> {
        let Some(address) = &config.listen else { return Ok(None) };
        let files = config.tls.clone().or_else(|| client_tls.map(|tls| (tls.cert.clone(), tls.key.clone())));
        // Other mail servers have no client certificate of the operator's CA.
        let tls = files.map(|(cert, key)| ServerTls::from_files(&cert, &key, None)).transpose();
        let tls = tls.context("gateway.smtp_tls_cert and gateway.smtp_tls_key")?;
        let listener = crate::listen::on(address).await;
        let listener = listener.with_context(|| format!("cannot listen on {address}. Choose another --smtp-listen"))?;
        Ok(Some(Port { listener, tls, options: config.options.clone() }))
    }

    /// Returns the future that serves clients. It ends soon after the gateway begins to stop.
    pub fn serve(self, gateway: &mut Gateway, environment: &Environment) -> BoxFuture<'static, ()> {
        let Port { listener, tls, options } = self;
        let edge = Edge::new("smtp", environment.clone(), Limits::default());
        gateway.add_figures(vec![Arc::new(edge.clone())]);
        Box::pin(Server { edge, options, tls, sign_in: conclave_meshagent::admit_sender }.serve(listener))
    }
}
