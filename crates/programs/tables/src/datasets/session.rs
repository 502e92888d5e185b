//! Sets DataFusion up, and runs its plans within a call's time and memory.

use std::time::Instant;

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;
use conclave_proto::status::ApiError;
use datafusion::error::DataFusionError;
use datafusion::execution::context::{SQLOptions, SessionConfig, SessionContext, SessionState};
use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::RuntimeEnvBuilder;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::{SendableRecordBatchStream, execute_stream};
use futures::StreamExt;
use tokio::runtime::{Builder, Runtime};

use super::scan::MAX_BATCH_ROWS;
use super::{dialect, json, shortcuts};
use crate::{Error, Result};

const MAX_SQL_BYTES: usize = 256 << 10;
/// Memory for the sorts, joins and groups of a query. The limit of the process bounds everything else.
const POOL_MIB: usize = 256;
/// The part of a message of DataFusion that advises a setting, which clients cannot change.
const SETTING_ADVICE: &str = " or disable the datafusion.sql_parser.enable_ident_normalization configuration";

/// Returns a context without tables, which can reach no file.
pub fn context() -> Result<SessionContext> {
    let environment = RuntimeEnvBuilder::new()
        .with_memory_limit(POOL_MIB << 20, 1.0)
        .with_disk_manager_builder(DiskManagerBuilder::default().with_mode(DiskManagerMode::Disabled))
        .build_arc()?;
    environment.deregister_object_store(ObjectStoreUrl::local_filesystem().as_ref())?;
    let mut config = SessionConfig::new().with_target_partitions(1).with_batch_size(MAX_BATCH_ROWS);
    // Many Arrow libraries cannot read views.
    config.options_mut().sql_parser.map_string_types_to_utf8view = false;
    config.options_mut().optimizer.expand_views_at_output = true;
    // Without a zone, `now()` would count as a local time of the column that it meets.
    config.options_mut().execution.time_zone = Some("+00:00".parse()?);
    let mut context = SessionContext::new_with_config_rt(config, environment);
    json::register(&context);
    dialect::register(&mut context)?;
    Ok(context)
}

pub fn check_length(field: &str, sql: &str) -> Result<()> {
    if sql.len() > MAX_SQL_BYTES { Err(ApiError::too_large(field, MAX_SQL_BYTES, sql.len()).into()) } else { Ok(()) }
}

/// The batches of a running query. Dropping it ends all of the query's tasks.
pub struct Execution {
    stream: SendableRecordBatchStream,
    runtime: Runtime,
    deadline: Instant,
}

impl Execution {
    /// Starts a plan that only reads.
    pub fn start(state: &SessionState, plan: &LogicalPlan, deadline: Instant) -> Result<Execution> {
        SQLOptions::new().with_allow_ddl(false).with_allow_dml(false).with_allow_statements(false).verify_plan(plan)?;
        let runtime = Builder::new_current_thread().enable_time().build()?;
        let plan = shortcuts::apply(state.optimize(plan)?)?;
        let plan = runtime.block_on(state.query_planner().create_physical_plan(&plan, state))?;
        let stream = runtime.block_on(async { execute_stream(plan, state.task_ctx()) })?;
        Ok(Execution { stream, runtime, deadline })
    }

    pub fn schema(&self) -> SchemaRef {
        self.stream.schema()
    }
}

impl Iterator for Execution {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Result<RecordBatch>> {
        let (deadline, next) = (self.deadline, self.stream.next());
        match self.runtime.block_on(async { tokio::time::timeout_at(deadline.into(), next).await }) {
            Ok(batch) if Instant::now() < deadline => Some(batch?.map_err(Error::from)),
            _ => Some(Err(Error::limit(
                "time",
                "the query ran longer than tables.time_limit; add an index, or ask for less",
            ))),
        }
    }
}

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Error {
        match error.find_root() {
            DataFusionError::External(cause) => {
                cause.downcast_ref::<Error>().cloned().unwrap_or_else(|| Error::sql(cause))
            }
            DataFusionError::ResourcesExhausted(_) => Error::limit(
                "memory",
                format!("the query needs more than {POOL_MIB} MiB; sort, join or group fewer rows"),
            ),
            root => Error::sql(root.strip_backtrace().replace(SETTING_ADVICE, "")),
        }
    }
}
