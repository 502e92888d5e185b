//! Commands that read state entries and their changes: `get`, `list`, `watch` and `history`.

use std::io::IsTerminal;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;

use super::entry_resource_name;
use super::format::{self, Listing};
use crate::flags::{EntryOutputField, FollowArgs, GetEntryArgs, KeySelectionArgs, ListEntriesArgs, Output};
use crate::verbs::events::{self, RECONNECT_FOR};
use crate::verbs::{body, print, rooms};

pub async fn get(client: &Client, output: Output, get: &GetEntryArgs) -> Result<()> {
    let request = v1::GetEntryRequest {
        name: entry_resource_name(&get.target),
        for_update: get.for_update,
        ..Default::default()
    };
    let entry = client.get_entry(request).await?.entry.context("the answer has no entry")?;
    match get.field {
        None => print::text(&format::entry(output, &entry)?),
        // Replace control characters in the value, because a terminal would interpret them as commands.
        Some(EntryOutputField::Value) if std::io::stdout().is_terminal() => print::line(&body::line(&entry.value)),
        Some(EntryOutputField::Value) => print::bytes(&entry.value),
        Some(EntryOutputField::Revision) => print::line(&entry.revision.to_string()),
        Some(EntryOutputField::CreateRevision) => print::line(&entry.create_revision.to_string()),
    }
}

pub async fn list(client: &Client, output: Output, list: &ListEntriesArgs) -> Result<()> {
    let request = v1::ListEntriesRequest {
        parent: rooms::name(&list.room),
        prefix: text_or_empty(list.prefix.as_ref()),
        page_size: MAX_PAGE_SIZE,
        keys_only: list.keys_only,
        ..Default::default()
    };
    let listing = read_all_pages(request, async |request| Ok(client.list_entries(request).await?)).await?;
    print::text(&format::listing(output, &listing)?)?;
    if listing.changed {
        eprintln!(
            "notice: entries may have changed while they were listed; \
             `conclave room state watch --until-live` prints the entries of a single revision"
        );
    }
    Ok(())
}

async fn read_all_pages(
    request: v1::ListEntriesRequest,
    mut read_page: impl AsyncFnMut(v1::ListEntriesRequest) -> Result<v1::ListEntriesResponse>,
) -> Result<Listing> {
    let mut page = read_page(request.clone()).await?;
    let mut listing =
        Listing { entries: Vec::new(), revision: page.revision, changed: false, keys_only: request.keys_only };
    loop {
        listing.entries.extend(page.entries);
        listing.changed |= page.changed;
        if page.next_page_token.is_empty() {
            return Ok(listing);
        }
        page = read_page(v1::ListEntriesRequest { page_token: page.next_page_token, ..request.clone() }).await?;
    }
}

pub async fn watch(client: &Client, output: Output, selection: &KeySelectionArgs, follow: &FollowArgs) -> Result<()> {
    let request = v1::WatchEntriesRequest {
        parent: rooms::name(&selection.room),
        after_revision: follow.after_revision,
        prefix: text_or_empty(selection.prefix.as_ref()),
        key: text_or_empty(selection.key.as_ref()),
        progress: false,
    };
    let mut stream = client.watch_entries(request).await?.reconnecting(RECONNECT_FOR);
    events::print_event_stream(output, &follow.end, async || stream.next().await).await
}

pub async fn history(client: &Client, output: Output, selection: &KeySelectionArgs, after_revision: u64) -> Result<()> {
    let mut request = v1::ListEntryChangesRequest {
        parent: rooms::name(&selection.room),
        after_revision,
        prefix: text_or_empty(selection.prefix.as_ref()),
        key: text_or_empty(selection.key.as_ref()),
        page_size: MAX_PAGE_SIZE,
        page_token: String::new(),
    };
    let mut changes = Vec::new();
    loop {
        let page = client.list_entry_changes(request.clone()).await?;
        if request.page_token.is_empty() && page.kept_after_revision > after_revision {
            eprintln!("notice: the room keeps only the changes after revision {}", page.kept_after_revision);
        }
        changes.extend(page.events);
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return print::text(&events::rendered(output, changes)?);
        }
    }
}

fn text_or_empty(name: Option<&impl ToString>) -> String {
    name.map(ToString::to_string).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn list_reads_past_an_empty_page_and_reports_the_revision_of_the_first_page() {
        let page = |keys: &[&str], next_page_token: &str, revision, changed| v1::ListEntriesResponse {
            entries: keys.iter().map(|key| v1::Entry { key: (*key).into(), ..Default::default() }).collect(),
            next_page_token: next_page_token.into(),
            revision,
            changed,
            range_applied: false,
        };
        let mut pages = [page(&["a"], "x", 5, false), page(&[], "y", 6, false), page(&["b"], "", 7, true)].into_iter();
        let mut page_tokens = Vec::new();
        let read_page = async |request: v1::ListEntriesRequest| {
            page_tokens.push(request.page_token);
            pages.next().context("no further page")
        };
        let listing = read_all_pages(v1::ListEntriesRequest::default(), read_page).await.expect("a listing");
        assert_eq!(page_tokens, ["", "x", "y"]);
        assert_eq!(listing.entries.iter().map(|entry| entry.key.as_str()).collect::<Vec<_>>(), ["a", "b"]);
        assert_eq!((listing.revision, listing.changed), (5, true));
    }
}
