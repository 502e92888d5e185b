//! Changes the columns of a table. Earlier versions keep theirs.

use std::sync::Arc;

use arrow_schema::Field;
use conclave_proto::v1::{AlterTableRequest, AlterTableResponse, TableAssignment, TableIndex};

use super::change::Change;
use super::expression::Expression;
use super::scan::{Among, Scan};
use super::table::{Column, Table, position};
use super::{indexes, schema, values};
use crate::{Result, Store};

pub fn alter(store: &mut Store, request: AlterTableRequest) -> Result<AlterTableResponse> {
    let table = Table::named(store, &request.name, &request.branch)?;
    let mut change = Change::begin(store, &table);
    let mut columns = table.columns.clone();
    for name in &request.drop_columns {
        columns.remove(position(&columns, "drop_columns", name)?);
    }
    // All names are looked up first, so that two columns can swap theirs.
    let renamed = request
        .rename_columns
        .keys()
        .map(|old| position(&columns, "rename_columns", old))
        .collect::<Result<Vec<_>>>()?;
    for (position, name) in renamed.into_iter().zip(request.rename_columns.values()) {
        columns[position].field = Arc::new(Field::clone(&columns[position].field).with_name(name));
    }
    let old_indexes = indexes::all(&table)?;
    let mut carried = Vec::new();
    for wanted in &request.change_columns {
        let position = position(&columns, "change_columns", &wanted.name)?;
        let converted = change.new_column(schema::parse(wanted)?)?;
        for rows in Scan::new(&table, &columns[position..=position], Among::ALL) {
            let rows = rows?;
            change.fill(&converted, &rows.ids, rows.batch.column(0))?;
        }
        let own = old_indexes.iter().filter(|index| index.column.id == columns[position].id);
        carried.extend(own.map(|index| TableIndex { column: wanted.name.clone(), ..index.description.clone() }));
        columns[position] = converted;
    }
    for field in schema::of_request(&request.add_columns, &request.add_arrow_schema)?.fields() {
        if !field.is_nullable() && table.version.row_count > 0 {
            return Err(schema::value_required(field));
        }
        columns.push(change.new_column(schema::storable(field)?)?);
    }
    for assignment in &request.compute_columns {
        columns.push(compute(&table, &change, assignment)?);
    }
    change.set_schema(columns, table.metadata.clone())?;
    let version = change.finish(store, "alter")?;
    let altered = Table::named(store, &request.name, &request.branch)?;
    indexes::carry(store, &altered, carried)?;
    Ok(AlterTableResponse { version })
}

fn compute(table: &Table, change: &Change, assignment: &TableAssignment) -> Result<Column> {
    let field = values::infer(&assignment.column, values::cell(&assignment.value).as_slice());
    let expression = Expression::of_assignment(table, assignment, &field)?;
    let column = change.new_column(schema::storable(&field.with_data_type(expression.data_type.clone()))?)?;
    for rows in Scan::new(table, &expression.inputs, Among::ALL) {
        let rows = rows?;
        change.fill(&column, &rows.ids, &expression.evaluate(&rows.batch)?)?;
    }
    Ok(column)
}
