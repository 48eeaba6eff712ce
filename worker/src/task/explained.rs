//! Adds context to an operator error: which Parquet file is corrupt, or which disk is full.

use std::sync::Arc;

use datafusion::{error::DataFusionError, execution::TaskContext, physical_plan::ExecutionPlan};
use thalweg_formats::parquet_damage;

use super::ended::TaskError;

/// Converts an error into a task failure. `plan` is searched for the Parquet file that caused it.
pub async fn explained(
    plan: Option<&Arc<dyn ExecutionPlan>>,
    context: &TaskContext,
    error: DataFusionError,
) -> TaskError {
    let runtime = context.runtime_env();
    if let Some(plan) = plan
        && let Some(damage) = parquet_damage::explain(&error, plan, &runtime).await
    {
        return TaskError::from(damage);
    }
    TaskError::of_operators(error, &runtime.disk_manager.temp_dir_paths())
}
