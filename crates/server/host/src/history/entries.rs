//! Lists the entries at a revision.

use conclave_proto::v1;
use conclave_room::Entry;
use conclave_room::read::{ReadLimits, skipped_revisions};
use conclave_room_wire::entries;
use conclave_types::KeySelector;

use super::{Past, invalid_page_token, requested_revision};
use crate::faults::Fault;
use crate::fields;
use crate::shard::broken;
use crate::state::requests::optional_key;

/// Size of the entries at which a page is full.
const PAGE_BYTES: usize = 1 << 20;

impl Past {
    pub fn list_entries(
        &self,
        selector: &KeySelector,
        request: &v1::ListPastEntriesRequest,
    ) -> Result<v1::ListPastEntriesResponse, Fault> {
        let limits = ReadLimits { count: fields::page_size(request.page_size)?, bytes: PAGE_BYTES };
        let start = optional_key(&request.start_key, "start_key")?;
        let after = optional_key(&request.page_token, "page_token").map_err(|_| invalid_page_token())?;
        let revision = requested_revision(request.at_revision, self.revision)?;
        let history = self.history();
        let skipped = skipped_revisions(&self.tables, history.shard, self.room).map_err(broken)?;
        let oldest =
            history.entry_log().map_err(broken)?.trimmed_to.max(skipped.end_after(revision).unwrap_or_default());
        if revision < oldest {
            return Err(Fault::revision_too_old("at_revision", oldest.0));
        }
        let page = history.entries_at(revision, selector, start.as_ref(), after.as_ref(), limits).map_err(broken)?;
        let mut response = v1::ListPastEntriesResponse {
            next_page_token: page.continue_after.map(|key| key.to_string()).unwrap_or_default(),
            revision: self.revision.0,
            ..Default::default()
        };
        for (key, entry) in page.entries {
            match entry {
                Some(entry) if request.keys_only => {
                    let bare = Entry { value: Default::default(), headers: Default::default(), ..entry };
                    response.entries.push(entries::entry(&key, bare));
                }
                Some(entry) => response.entries.push(entries::entry(&key, entry)),
                None => response.unknown_keys.push(key.to_string()),
            }
        }
        Ok(response)
    }
}
