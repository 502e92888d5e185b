//! Reads the records with which a stream begins, one page at a time.

use conclave_proto::v1::{Entry, ListEntriesRequest, ListPastEntriesRequest};

use crate::error::Result;
use crate::records::BOARD;
use crate::room::Room;

/// Notes, prompts and the scratchpad are left out: they are large, and have their own routes.
const PREFIXES: &[&str] = &[BOARD, "tasks/"];
const PAGE_SIZE: u32 = 1_000;

/// The default has no pages.
#[derive(Default)]
pub(super) struct Snapshot {
    prefixes: &'static [&'static str],
    page_token: String,
    /// 0 for the present.
    revision: u64,
}

impl Snapshot {
    pub fn at(revision: u64) -> Snapshot {
        Snapshot { prefixes: PREFIXES, page_token: String::new(), revision }
    }

    pub async fn next_page(&mut self, room: &Room) -> Result<Option<Vec<Entry>>> {
        while let [prefix, rest @ ..] = self.prefixes {
            match read_page(room, prefix, std::mem::take(&mut self.page_token), self.revision).await {
                // The room may no longer have that revision. Newer records lead to the same end state, because all
                // changes after the revision follow.
                Err(_) if self.revision > 0 => self.revision = 0,
                Err(error) => return Err(error),
                Ok((entries, page_token)) => {
                    if page_token.is_empty() {
                        self.prefixes = rest;
                    }
                    self.page_token = page_token;
                    return Ok(Some(entries));
                }
            }
        }
        Ok(None)
    }
}

/// Returns the entries and the next page's token. A record whose old value is lost first appears with its next change.
async fn read_page(room: &Room, prefix: &str, page_token: String, at_revision: u64) -> Result<(Vec<Entry>, String)> {
    let (parent, prefix, page_size) = (room.path(), prefix.to_owned(), PAGE_SIZE);
    if at_revision == 0 {
        let page =
            room.call(ListEntriesRequest { parent, prefix, page_size, page_token, ..Default::default() }).await?;
        return Ok((page.entries, page.next_page_token));
    }
    let request = ListPastEntriesRequest { parent, prefix, page_size, page_token, at_revision, ..Default::default() };
    let page = room.call(request).await?;
    Ok((page.entries, page.next_page_token))
}
