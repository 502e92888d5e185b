//! Feeds one version of a table to DataFusion's queries.

use std::sync::Arc;

use arrow_array::{Int64Array, RecordBatch};
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{Session, TableProvider};
use datafusion::error::DataFusionError;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{Expr, TableProviderFilterPushDown, TableType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::{ExecutionPlan, SendableRecordBatchStream};

use super::data;
use super::pushdown::Condition;
use super::scan::{Among, Rows, Scan};
use super::schema::ROW_ID;
use super::table::Table;
use crate::{Error, Result};

#[derive(Debug, Clone)]
pub struct Provider {
    table: Table,
    among: Among,
    schema: SchemaRef,
}

impl Provider {
    pub fn new(table: Table) -> Provider {
        Provider { schema: table.schema(), table, among: Among::ALL }
    }

    /// Adds the last column [`ROW_ID`].
    pub fn with_row_ids(table: Table) -> Provider {
        let mut fields = table.schema().fields().to_vec();
        fields.push(Arc::new(Field::new(ROW_ID, DataType::Int64, false)));
        Provider { schema: Arc::new(Schema::new(fields)), table, among: Among::ALL }
    }

    /// Leaves only the rows with these ids.
    pub fn among(self, ids: Vec<i64>) -> Provider {
        Provider { among: Among::Ids(ids.into()), ..self }
    }

    pub fn table(&self) -> &Table {
        &self.table
    }
}

#[async_trait::async_trait]
impl TableProvider for Provider {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>, DataFusionError> {
        Ok(vec![TableProviderFilterPushDown::Inexact; filters.len()])
    }

    async fn scan(
        &self,
        _: &dyn Session,
        projection: Option<&[usize]>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>, DataFusionError> {
        let positions = projection.map_or_else(|| (0..self.schema.fields().len()).collect(), <[usize]>::to_vec);
        let columns: Vec<_> =
            positions.iter().filter_map(|position| self.table.columns.get(*position)).cloned().collect();
        let scan = Scan::new(&self.table, &columns, self.among.clone())
            .meeting(Condition::of(&self.table, filters))
            .map_err(external)?;
        let schema = Arc::new(self.schema.project(&positions)?);
        let partition: Arc<dyn PartitionStream> = Arc::new(Partition { scan, schema: schema.clone() });
        Ok(Arc::new(StreamingTableExec::try_new(schema, vec![partition], None, [], false, limit)?))
    }
}

#[derive(Debug)]
struct Partition {
    scan: Scan,
    schema: SchemaRef,
}

impl PartitionStream for Partition {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let schema = self.schema.clone();
        let batches =
            self.scan.clone().map(move |rows| rows.and_then(|rows| to_batch(rows, &schema)).map_err(external));
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), futures::stream::iter(batches)))
    }
}

fn to_batch(Rows { ids, batch }: Rows, schema: &SchemaRef) -> Result<RecordBatch> {
    let mut arrays = batch.columns().to_vec();
    if let Some((position, _)) = schema.column_with_name(ROW_ID) {
        arrays.insert(position, Arc::new(Int64Array::from(ids)));
    }
    data::batch(schema.clone(), arrays, batch.num_rows())
}

fn external(error: Error) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
