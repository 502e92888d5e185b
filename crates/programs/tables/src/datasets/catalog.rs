//! Creates, describes, lists, renames and deletes tables.

use arrow_schema::{DataType, Schema};
use conclave_proto::internal::v1::Discard;
use conclave_proto::time::timestamp;
use conclave_proto::v1::create_table_request::Mode;
use conclave_proto::v1::table_index::Kind;
use conclave_proto::v1::{
    self, CreateTableRequest, CreateTableResponse, DeleteTableRequest, DeleteTableResponse, GetTableRequest,
    GetTableResponse, ImportReport, ListTablesRequest, ListTablesResponse, RenameTableRequest, RenameTableResponse,
};
use conclave_types::Timestamp;

use super::change::Change;
use super::data::{self, Batches};
use super::evolution::Evolution;
use super::keys::{self, Address};
use super::table::{Column, Table, uid};
use super::{branches, indexes, merge, schema, writes};
use crate::formats::Omitted;
use crate::{Error, Family, Head, Need, Result, Store};

pub fn create(store: &mut Store, request: CreateTableRequest) -> Result<CreateTableResponse> {
    let address = Address::of_resource(&request.name, &request.branch)?;
    let mode = Mode::try_from(request.mode).map_err(|_| Error::invalid("mode", "is unknown"))?;
    let mut schema = schema::of_request(&request.columns, &request.arrow_schema)?;
    if mode == Mode::Append && address.head(store).is_ok() {
        let table = Table::open(store, &address)?;
        let done = merge::write(store, &table, request.rows, &[], Evolution::Untyped)?;
        return Ok(CreateTableResponse { version: done.version, row_count: done.row_count, report: done.report });
    }
    let mut report = ImportReport::default();
    let (found, batches) = data::read(store, request.rows, &schema, Omitted::Null, &mut report)?;
    if schema.fields().is_empty() {
        schema = Schema::clone(&found);
        if mode == Mode::Replace && address.head(store).is_ok() {
            keep_sizes_of_vectors(&Table::open(store, &address)?, &mut schema)?;
        }
    }
    schema.metadata.extend(request.metadata);
    let created = create_with(store, &address, mode, &schema, batches)?;
    Ok(CreateTableResponse { report: data::with_types_of(&Table::open(store, &address)?, report), ..created })
}

pub fn create_with(
    store: &mut Store,
    address: &Address,
    mode: Mode,
    schema: &Schema,
    batches: Batches,
) -> Result<CreateTableResponse> {
    address.require_branch(store)?;
    let (table, operation) = match (address.head(store).is_ok(), mode) {
        (false, _) => (Table::create(store, address)?, "create"),
        (true, Mode::Unspecified | Mode::Append) => return Err(Error::exists(address)),
        (true, Mode::Replace) => (Table::open(store, address)?, "replace"),

        (true, Mode::Keep) => {
            return Ok(CreateTableResponse {
                version: Table::open(store, address)?.version.number as u64,
                ..Default::default()
            });
        }
    };
    let carried = indexes::all(&table)?.into_iter().map(|index| index.description);
    let mut change = Change::begin(store, &table);
    start_over(&table, &mut change, schema)?;
    let row_count = writes::each_batch(store, batches, &mut |batch| change.insert_all(batch))?;
    let version = change.finish(store, operation)?;
    let table = Table::open(store, address)?;
    indexes::carry(store, &table, carried)?;
    Ok(CreateTableResponse { version, row_count, report: None })
}

pub fn get(store: &mut Store, request: GetTableRequest) -> Result<GetTableResponse> {
    let address = Address::of_resource(&request.name, &request.branch)?;
    let table = Table::open(store, &address)?.at(request.version)?;
    let described = v1::Table {
        version: table.version.number as u64,
        row_count: table.version.row_count as u64,
        columns: table.columns.iter().map(|column| schema::describe(&column.field)).collect(),
        arrow_schema: data::to_ipc(&table.schema(), None)?.into(),
        metadata: table.metadata.clone().into(),
        indexes: indexes::all(&table)?.into_iter().map(|index| index.description).collect(),
        ..summary(request.name, address.head(store)?)
    };
    Ok(GetTableResponse { table: Some(described) })
}

pub fn list(store: &mut Store, request: ListTablesRequest) -> Result<ListTablesResponse> {
    let branch = keys::branch_name(&request.branch)?;
    let start = keys::tables_of(branch);
    let heads = store.list(&format!("{start}{}", request.prefix));
    let readable = heads.filter(|head| {
        let address = Address { table: head.key[start.len()..].into(), branch: branch.into() };
        store.allows(Family::Tables, Need::Read, &address.table) && address.require_branch(store).is_ok()
    });
    let (page, next_page_token) = keys::page(readable, request.page_size, &request.page_token)?;
    let describe = |head: &Head| summary(format!("{}/tables/{}", request.parent, &head.key[start.len()..]), head);
    Ok(ListTablesResponse { tables: page.into_iter().map(describe).collect(), next_page_token })
}

pub fn delete(store: &mut Store, request: DeleteTableRequest) -> Result<DeleteTableResponse> {
    let address = Address::of_resource(&request.name, &request.branch)?;
    if !request.allow_missing || address.head(store).is_ok() {
        address.head(store)?;
        store.check_etag(&address.key(), &request.etag)?;
        store.discard(&address.key(), Discard { purge: request.purge, ..address.discard() })?;
    }
    Ok(DeleteTableResponse::default())
}

/// Returns the key for a table that comes back from the trash, and creates its branch if that is gone.
pub fn prepare_return(store: &mut Store, table: &str, branch: &str) -> Result<String> {
    let address = Address::new(table, branch)?;
    branches::ensure(store, address.split().0, &address.branch)?;
    Ok(address.key())
}

pub fn rename(store: &mut Store, request: RenameTableRequest) -> Result<RenameTableResponse> {
    let from = Address::of_resource(&request.name, &request.branch)?;
    let to = Address::new(&request.new_table, &request.branch)?;
    store.require(Family::Tables, Need::Write, &to.table)?;
    from.head(store)?;
    to.require_branch(store)?;
    if to.head(store).is_ok() {
        return Err(Error::exists(to));
    }
    store.rename(&from.key(), &to.key())?;
    Ok(RenameTableResponse {})
}

/// JSON has no lists of a fixed size, which a vector index needs.
fn keep_sizes_of_vectors(old: &Table, schema: &mut Schema) -> Result<()> {
    let indexed = indexes::of_kind(old, Kind::Vector)?;
    let fields = schema.fields.iter().map(|field| {
        let is_list = matches!(field.data_type(), DataType::List(item) if item.data_type().is_numeric());
        let index = indexed.iter().find(|index| is_list && index.column.name() == field.name());
        index.map_or(field, |index| &index.column.field).clone()
    });
    schema.fields = fields.collect();
    Ok(())
}

/// Removes all rows and sets the columns. One with the same name and type as before keeps its indexes.
fn start_over(table: &Table, change: &mut Change, schema: &Schema) -> Result<()> {
    schema::check(schema)?;
    change.remove_range(0, i64::MAX)?;
    let mut columns = Vec::new();
    for field in schema.fields() {
        let field = schema::storable(field)?;
        let same =
            table.columns.iter().find(|old| old.field.name() == field.name() && old.data_type() == field.data_type());
        columns.push(match same {
            Some(old) => Column { id: old.id, field },
            None => change.new_column(field)?,
        });
    }
    change.set_schema(columns, schema.metadata().clone())
}

fn summary(name: String, head: &Head) -> v1::Table {
    let create_time = Some(timestamp(Timestamp(head.create_time_ms)));
    let etag = crate::store::etag(head);
    v1::Table { name, uid: uid(head.id), etag, size_bytes: head.size_bytes, create_time, ..Default::default() }
}
