//! Runs SQL. DataFusion only ever reads: a statement that writes is run as a query for the rows to write.

use std::collections::HashSet;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_schema::{Field, Schema, SchemaRef};
use conclave_proto::status::ApiError;
use conclave_proto::v1::create_table_request::Mode;
use conclave_proto::v1::{QueryTablesRequest, QueryTablesResponse, TableGrant};
use datafusion::common::{ScalarValue, TableReference};
use datafusion::config::Dialect;
use datafusion::execution::context::{SessionContext, SessionState};
use datafusion::logical_expr::dml::InsertOp;
use datafusion::logical_expr::{CreateMemoryTable, DdlStatement, DmlStatement, DropTable, LogicalPlan, WriteOp};
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast;

use super::change::Change;
use super::keys::{self, Address};
use super::provider::Provider;
use super::schema::ROW_ID;
use super::session::{self, Execution};
use super::table::Table;
use super::{catalog, data, dialect, values};
use crate::{Error, Family, Need, Result, Store};

/// Maximum number of tables in a statement. All of them are open at once.
const MAX_TABLES: usize = 32;

#[derive(Clone, Copy)]
enum Use {
    Read,
    Write,
    Alter,
}

struct Query<'a> {
    store: &'a mut Store,
    request: QueryTablesRequest,
    state: SessionState,
}

pub fn query(store: &mut Store, request: QueryTablesRequest) -> Result<QueryTablesResponse> {
    session::check_length("sql", &request.sql)?;
    let context = session::context()?;
    let mut query = Query { store, request, state: context.state() };
    let row_count = match query.plan(&context)? {
        LogicalPlan::Dml(statement) => query.write(&statement)?,
        LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(statement)) => query.create(&statement)?,
        LogicalPlan::Ddl(DdlStatement::DropTable(statement)) => query.drop_table(&statement)?,
        LogicalPlan::Ddl(_) | LogicalPlan::Statement(_) => return Err(unsupported()),
        plan => return query.read(&plan),
    };
    Ok(QueryTablesResponse { row_count, ..Default::default() })
}

impl Query<'_> {
    /// Registers the tables that the statement names, and plans it.
    fn plan(&mut self, context: &SessionContext) -> Result<LogicalPlan> {
        let statement = self.state.sql_to_statement(&self.request.sql, &Dialect::Generic)?;
        let provide = provider_for(&statement)?;
        let references = self.state.resolve_table_references(&statement)?;
        if references.len() > MAX_TABLES {
            return Err(Error::limit("tables", format!("a statement may name at most {MAX_TABLES} tables")));
        }
        for reference in references {
            let (address, version) = self.resolve(&reference)?;
            let exists = address.head(self.store).is_ok();
            if exists || !self.state.table_functions().contains_key(reference.table()) {
                self.authorize(&address, Use::Read)?;
            }
            if exists {
                context
                    .register_table(reference, Arc::new(provide(Table::open(self.store, &address)?.at(version)?)))?;
            }
        }
        let parameters = parameters(&self.request)?;
        let bind =
            |plan: LogicalPlan| if parameters.is_empty() { Ok(plan) } else { plan.with_param_values(parameters) };
        Ok(dialect::plan(&self.state, statement, bind)?)
    }

    fn read(&mut self, plan: &LogicalPlan) -> Result<QueryTablesResponse> {
        let execution = self.start(plan)?;
        let schema = with_distinct_names(&execution.schema(), plan);
        let mut batches = execution.map(|batch| {
            batch.and_then(|batch| data::batch(schema.clone(), batch.columns().to_vec(), batch.num_rows()))
        });
        let arrow_schema = if self.request.format == data::ARROW { data::to_ipc(&schema, None)? } else { Vec::new() };
        let rows = data::write(self.store, &self.request.format, schema.clone(), &mut batches)?;
        Ok(QueryTablesResponse { row_count: rows.row_count, rows: Some(rows), arrow_schema: arrow_schema.into() })
    }

    fn write(&mut self, statement: &DmlStatement) -> Result<u64> {
        let operation = match statement.op {
            WriteOp::Insert(InsertOp::Append) => "insert",
            WriteOp::Update => "update",
            WriteOp::Delete => "delete",
            _ => return Err(unsupported()),
        };
        let address = self.target(&statement.table_name, Use::Write)?;
        let table = Table::open(self.store, &address)?;
        let mut change = Change::begin(self.store, &table);
        let mut row_count = 0;
        for batch in self.start(&statement.input)? {
            let mut batch = batch?;
            row_count += batch.num_rows() as u64;
            if matches!(statement.op, WriteOp::Insert(_)) {
                change.insert_all(&batch)?;
                continue;
            }
            let ids = batch.remove_column(batch.schema().index_of(ROW_ID)?);
            let ids = ids.as_primitive::<Int64Type>().values();
            match statement.op {
                WriteOp::Update => change.update_all(ids, &batch)?,
                _ => ids.iter().try_for_each(|id| change.remove(*id).map(drop))?,
            }
        }
        change.finish(self.store, operation)?;
        Ok(row_count)
    }

    fn create(&mut self, statement: &CreateMemoryTable) -> Result<u64> {
        if !statement.constraints.is_empty() || !statement.column_defaults.is_empty() || statement.temporary {
            return Err(Error::sql(
                "tables have no keys or defaults and are never temporary; use an SQLite database for those",
            ));
        }
        let mode = match (statement.or_replace, statement.if_not_exists) {
            (true, _) => Mode::Replace,
            (false, true) => Mode::Keep,
            (false, false) => Mode::Unspecified,
        };
        let address = self.target(&statement.name, Use::Alter)?;
        let execution = self.start(&statement.input)?;
        let mut schema = Schema::clone(&execution.schema());
        // Only `NOT NULL` makes a column required, and not a query that happens to return no null.
        if !matches!(*statement.input, LogicalPlan::EmptyRelation(_)) {
            schema.fields = schema.fields.iter().map(|field| Field::clone(field).with_nullable(true)).collect();
        }
        Ok(catalog::create_with(self.store, &address, mode, &schema, Box::new(execution))?.row_count)
    }

    fn drop_table(&mut self, statement: &DropTable) -> Result<u64> {
        let address = self.target(&statement.name, Use::Alter)?;
        if !statement.if_exists || address.head(self.store).is_ok() {
            address.head(self.store)?;
            self.store.discard(&address.key(), address.discard())?;
        }
        Ok(0)
    }

    fn start(&self, plan: &LogicalPlan) -> Result<Execution> {
        Execution::start(&self.state, plan, self.store.deadline())
    }

    /// Returns the table that the statement changes.
    fn target(&self, reference: &TableReference, purpose: Use) -> Result<Address> {
        let (address, version) = self.resolve(reference)?;
        if self.request.read_only || version != 0 {
            return Err(Error::sql(
                "the statement writes, but the request is read-only or names a version of the table",
            ));
        }
        self.authorize(&address, purpose)?;
        Ok(address)
    }

    /// Finds a table and its version. Unquoted names arrive in lower case, so an exact match is only preferred.
    fn resolve(&self, reference: &TableReference) -> Result<(Address, u64)> {
        if reference.schema().is_some() {
            return Err(Error::sql(format!("{reference} is not a table; write \"namespace/table\" with the quotes")));
        }
        let (name, QueryTablesRequest { sources, namespace, branch, .. }) = (reference.table(), &self.request);
        let exact = sources.iter().find(|source| source.alias == name);
        if let Some(source) = exact.or_else(|| sources.iter().find(|source| source.alias.to_ascii_lowercase() == name))
        {
            return Ok((Address::new(&source.table, &source.branch)?, source.version));
        }
        let address = Address::new(&keys::qualified(namespace, name), branch)?;
        if address.head(self.store).is_ok() {
            return Ok((address, 0));
        }
        let mut members = keys::members(self.store, namespace, &address.branch).into_iter();
        Ok((members.find(|member| member.split().1.to_ascii_lowercase() == name).unwrap_or(address), 0))
    }

    fn authorize(&self, address: &Address, purpose: Use) -> Result<()> {
        let (need, word, allows): (_, _, fn(&TableGrant) -> bool) = match purpose {
            Use::Read => (Need::Read, "read", |grant| grant.read),
            Use::Write => (Need::Write, "write", |grant| grant.write),
            Use::Alter => (Need::Write, "alter", |grant| grant.alter),
        };
        let (namespace, table) = address.split();
        let covers =
            |grant: &&TableGrant| grant.table == table && grant.namespace.as_deref().is_none_or(|own| own == namespace);
        if self.request.restricted && !self.request.grants.iter().filter(covers).any(allows) {
            return Err(ApiError::scope_missing(&format!("{word} for {address}")).into());
        }
        self.store.require(Family::Tables, need, &address.table)
    }
}

/// Names columns of the same name after their tables, as in `a.id`. A JSON object would keep only one of them.
fn with_distinct_names(schema: &Schema, plan: &LogicalPlan) -> SchemaRef {
    let mut seen = HashSet::new();
    let repeated: HashSet<_> =
        schema.fields().iter().map(|field| field.name()).filter(|name| !seen.insert(*name)).collect();
    let fields = schema.fields().iter().zip(plan.schema().field_names()).map(|(field, qualified)| {
        if repeated.contains(field.name()) { Arc::new(Field::clone(field).with_name(qualified)) } else { field.clone() }
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), schema.metadata().clone()))
}

/// Chooses how a statement sees its tables, and refuses DataFusion's statements for files.
fn provider_for(statement: &Statement) -> Result<fn(Table) -> Provider> {
    match statement {
        Statement::Explain(explain) => provider_for(&explain.statement),
        Statement::Statement(standard) => match standard.as_ref() {
            ast::Statement::Update(update) if update.assignments.iter().any(sets_row_id) => {
                Err(Error::sql(format!("{ROW_ID} cannot be set")))
            }
            ast::Statement::Update(_) | ast::Statement::Delete(_) => Ok(Provider::with_row_ids),
            ast::Statement::Query(_)
            | ast::Statement::Insert(_)
            | ast::Statement::CreateTable(_)
            | ast::Statement::Drop { .. }
            | ast::Statement::ExplainTable { .. } => Ok(Provider::new),
            _ => Err(unsupported()),
        },
        _ => Err(unsupported()),
    }
}

fn sets_row_id(assignment: &ast::Assignment) -> bool {
    assignment.target.to_string().split(['.', '"', '`', '\'']).any(|part| part == ROW_ID)
}

/// Returns each parameter under its number and under its name.
fn parameters(request: &QueryTablesRequest) -> Result<Vec<(String, ScalarValue)>> {
    let mut named = Vec::new();
    for parameter in &request.parameters {
        let value = match values::cell(&parameter.value) {
            Some(kind) => {
                let array = values::to_array(&[Some(kind)], &values::infer(&parameter.name, &[kind]))?;
                ScalarValue::try_from_array(array.as_ref(), 0)?
            }
            None => ScalarValue::Null,
        };
        named.push((parameter.name.clone(), value));
    }
    if !request.arrow_parameters.is_empty() {
        let batch = data::from_ipc(&request.arrow_parameters)?;
        if batch.num_rows() != 1 && batch.num_columns() > 0 {
            return Err(Error::invalid("arrow_parameters", "must have exactly one row"));
        }
        for (field, array) in batch.schema_ref().fields().iter().zip(batch.columns()) {
            named.push((field.name().clone(), ScalarValue::try_from_array(array.as_ref(), 0)?));
        }
    }
    let mut all: Vec<_> =
        named.iter().enumerate().map(|(index, (_, value))| ((index + 1).to_string(), value.clone())).collect();
    all.extend(named);
    Ok(all)
}

fn unsupported() -> Error {
    Error::sql("only queries, INSERT INTO, UPDATE, DELETE, CREATE TABLE and DROP TABLE are allowed, and none on files")
}
