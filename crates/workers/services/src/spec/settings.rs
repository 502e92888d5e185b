//! Reads the settings that are annotations. MeshAgent's clients refuse a spec with a field that they do not know.

use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use conclave_types::QueueName;

use super::{MAX_PARTS, Spec};

pub const MEMORY: &str = "conclave.memory_mib";
pub const CPU: &str = "conclave.cpu_millis";
pub const STOP_TIME: &str = "conclave.stop_seconds";
const UPDATE: &str = "conclave.update";
/// Starts the annotations by which an agent names the queue for an event.
pub const EVENT_PREFIX: &str = "meshagent.events.";

impl Spec {
    /// Returns 0 for a missing setting.
    pub fn number(&self, setting: &str) -> u32 {
        self.setting(setting).and_then(|text| text.parse().ok()).unwrap_or(0)
    }

    pub fn is_published(&self) -> bool {
        self.ports().iter().any(|(_, port)| port.published == Some(true))
    }

    /// True if the new container starts before the old one stops. Two programs that write the same files would
    /// each miss the other's changes.
    pub fn overlaps(&self) -> bool {
        let Some(container) = &self.container else { return false };
        let writes_files = container.storage.iter().any(|storage| {
            storage.room.iter().flatten().any(|mount| mount.read_only != Some(true))
                || storage.project.iter().flatten().any(|mount| mount.read_only == Some(false))
        });
        self.setting(UPDATE).map_or(!writes_files, |way| way == "overlap")
    }

    /// Returns each event that an agent wants, with its queue.
    pub fn subscriptions(&self) -> impl Iterator<Item = (&str, &String)> {
        let annotations = self.agents.iter().flatten().flat_map(|agent| agent.annotations.iter().flatten());
        annotations.filter_map(|(key, queue)| Some((key.strip_prefix(EVENT_PREFIX)?, queue)))
    }

    pub(super) fn check_settings(&self) -> Result<()> {
        if let Some(bad) =
            [MEMORY, CPU, STOP_TIME].into_iter().find(|key| self.setting(key).is_some() && self.number(key) == 0)
        {
            return Err(invalid(bad, "must be a whole number above 0, without a unit"));
        }
        if !matches!(self.setting(UPDATE), None | Some("overlap" | "stop_first")) {
            return Err(invalid(UPDATE, "must be overlap or stop_first"));
        }
        for (event, queue) in self.subscriptions() {
            queue.parse::<QueueName>().map_err(|error| invalid(&format!("{EVENT_PREFIX}{event:.64}"), error.rule))?;
        }
        check_size("meshagent.events", MAX_PARTS, self.subscriptions().count())
    }

    fn setting(&self, key: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(key).map(|text| text.trim())
    }
}
