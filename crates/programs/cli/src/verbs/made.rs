//! Tells on standard error what a revocation has ended.

use conclave_client::{Client, ClientError};
use conclave_proto::v1::{self, ErrorReason};

/// Limits the time that a revocation in a large project spends on its list.
const MAX_PAGES: usize = 10;

/// Lists what `maker` has made, in one room or in all. The revocation has succeeded, so a failure is only a notice.
pub async fn report(client: &Client, project: &str, maker: String, room: Option<&str>) {
    let mut request = v1::ListMadeRequest { parent: project.into(), maker, ..Default::default() };
    let prefix = room.map(|room| format!("rooms/{room}/")).unwrap_or_default();
    for _ in 0..MAX_PAGES {
        let page = match client.call(request.clone()).await {
            Ok(page) => page,
            Err(error) if records_no_makers(&error) => return,
            Err(error) => return eprintln!("notice: what was made could not be listed: {}", error.message),
        };
        page.made.iter().filter(|made| made.name.starts_with(&prefix)).for_each(report_one);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return;
        }
    }
    eprintln!("notice: not all rooms were searched for room keys; `conclave participants records` searches all");
}

/// True if `ListMade` has failed because the cluster is not upgraded yet.
pub fn records_no_makers(error: &ClientError) -> bool {
    error.reason == Some(ErrorReason::NotYetAvailable) || error.code == tonic::Code::Unimplemented
}

pub fn report_one(made: &v1::Made) {
    let state = match (made.ended, made.name.contains("/webhooks/")) {
        (false, _) => "kept",
        (true, false) => "ended",
        (true, true) => "paused",
    };
    eprintln!("{state}: {} {:?}", made.name, made.description);
}
