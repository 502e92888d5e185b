//! Brings a database, table or memory back from the trash. The hosts list and erase its entries.

#[cfg(test)]
mod tests;

use conclave_proto::internal::v1::RestoreDatabase;
use conclave_proto::v1::TrashKind;

use crate::{Error, Family, Head, Need, Result, Store, datasets, name_of};

pub fn restore(store: &mut Store, request: RestoreDatabase) -> Result<()> {
    let RestoreDatabase { entry: Some(entry), head: Some(head), revision, new_path } = request else {
        return Err(Error::invalid("request", "must describe an entry of the trash"));
    };
    let family = match entry.kind() {
        TrashKind::Database => Family::Sql,
        TrashKind::Table => Family::Tables,
        TrashKind::Memory => Family::Memory,
        _ => return Err(Error::invalid("kind", "must be a database, a table or a memory")),
    };
    let path = if new_path.is_empty() { &entry.path } else { &new_path };
    let key = format!("{}/{path}", family.collection());
    name_of(family, &format!("rooms/-/{key}")).map_err(|error| error.0.with("field", "new_path"))?;
    store.require(family, Need::Write, &entry.path)?;
    store.require(family, Need::Write, path)?;
    let key = if family == Family::Tables { datasets::prepare_return(store, path, &entry.branch)? } else { key };
    store.restore(Head { key, ..head }, revision)
}
