//! Reports the expiry of certificates and the number of failed handshakes as metrics.

use std::sync::Arc;

use conclave_telemetry::figures::Figure;
use conclave_telemetry::metric::LabelValue;
use conclave_telemetry::metrics::{CERTIFICATE_EXPIRY, CERTIFICATE_LIFETIME, HANDSHAKES_FAILED};
use conclave_telemetry::{Figures, Source};
use conclave_tls::{FileKind, NodeTls, ServerTls, TlsStatus};

pub(super) fn for_nodes(tls: NodeTls) -> Arc<dyn Source> {
    Arc::new(move |figures: &mut Figures| add(figures, LabelValue::Name("node"), &tls.status()))
}

pub(super) fn for_clients(tls: ServerTls) -> Arc<dyn Source> {
    Arc::new(move |figures: &mut Figures| add(figures, LabelValue::Name("client"), &tls.status()))
}

fn add(figures: &mut Figures, port: LabelValue, status: &TlsStatus) {
    figures.set_with_label(&HANDSHAKES_FAILED, port, status.failed_handshakes);
    for expiry in &status.expiries {
        let labels = [port, LabelValue::Name(if expiry.kind == FileKind::Ca { "ca" } else { "certificate" })];
        figures.put(&CERTIFICATE_EXPIRY, &labels, Figure::Real(expiry.not_after.as_secs_f64()));
        figures.put(&CERTIFICATE_LIFETIME, &labels, Figure::Real(expiry.lifetime.as_secs_f64()));
    }
}
