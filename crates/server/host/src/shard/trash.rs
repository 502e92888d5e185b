//! Takes the terms of a project's trash from the cluster table, and lets a fork read a room in the trash.

use std::sync::Arc;

use bytes::Bytes;
use conclave_room::{TrashTerms, read};
use conclave_storage::{EngineError, EngineView, Family, KeyRange, Pairs};
use conclave_types::trash::DEFAULT_MAX_TRASH_BYTES;
use conclave_types::{FeatureLevel, ParticipantName, ProjectId, RoomUid};

use super::tables::SnapshotTables;
use super::{Shard, broken};
use crate::faults::Fault;

const TRASH_LEVEL: FeatureLevel = FeatureLevel(5);

impl Shard {
    /// Returns the terms of a deletion that begins now, without its size. Returns `None` if the project keeps no trash,
    /// and while a disk is full.
    pub fn trash_terms(&self, project: &ProjectId, deleter: &ParticipantName) -> Option<TrashTerms> {
        let period_ms = self.parts.level.table()?.access.of(project).trash.period_ms();
        let is_full = self.group.fullest_disk().is_some_and(|disk| disk.space.is_below_reserve());
        let terms = self.terms_for_erasing(deleter).filter(|_| period_ms > 0 && !is_full)?;
        Some(TrashTerms { period_ms, max_bytes: self.max_trash_bytes(project), ..terms })
    }

    /// Returns terms with a period of 0, once all hosts know the trash.
    pub fn terms_for_erasing(&self, deleter: &ParticipantName) -> Option<TrashTerms> {
        (self.feature_level() >= TRASH_LEVEL).then(|| TrashTerms {
            deleter: deleter.clone(),
            wall_time: self.parts.clock.wall(),
            period_ms: 0,
            max_bytes: 0,
            size_bytes: 0,
        })
    }

    pub fn max_trash_bytes(&self, project: &ProjectId) -> u64 {
        let chosen = self.parts.level.table().and_then(|table| table.access.of(project).trash.max_bytes);
        chosen.unwrap_or(DEFAULT_MAX_TRASH_BYTES)
    }

    /// Returns a snapshot in which `room` can be read although it is in the trash.
    pub fn snapshot_with_trashed_room(&self, room: RoomUid) -> Result<SnapshotTables, Fault> {
        let tables = self.snapshot_tables();
        Ok(match read::header_for_reading_withdrawn_room(&tables, self.id(), room).map_err(broken)? {
            Some((key, value)) => SnapshotTables(Arc::new(WithRecord { view: tables.0, key, value })),
            None => tables,
        })
    }
}

/// A snapshot in which looking up one key gives another value.
struct WithRecord {
    view: Arc<dyn EngineView>,
    key: Vec<u8>,
    value: Bytes,
}

impl EngineView for WithRecord {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if key == self.key { Ok(Some(self.value.clone())) } else { self.view.get(family, key) }
    }

    fn scan(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.view.scan(family, range)
    }

    fn scan_back(&self, family: Family, range: KeyRange) -> Pairs<'_> {
        self.view.scan_back(family, range)
    }
}
