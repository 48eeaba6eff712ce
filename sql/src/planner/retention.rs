//! Protects the checkpoints of a job whose source cannot send its rows again.

use thalweg_graph::{
    Options,
    options::{
        CHECKPOINT_INTERVAL, CHECKPOINT_RETENTION, CHECKPOINTS_RETAINED, CheckpointRetention, RECOVERY_PATH,
    },
    sql_error::SqlErrorCode,
    table::TableDescriptor,
};

use crate::error::PlanError;

const RETAIN: &str = "RETAIN_ON_CANCELLATION";

/// Makes the job retain its newest checkpoint however it ends, and refuses the options that would delete the
/// checkpoint or go back behind it.
pub(super) fn keep_newest_checkpoint(
    options: &mut Options,
    table: &TableDescriptor,
) -> Result<(), PlanError> {
    if options.get(&CHECKPOINT_INTERVAL)?.is_zero() {
        return Ok(());
    }
    if !options.get(&RECOVERY_PATH)?.is_empty() {
        thalweg_plan::guarantees::warn(&format!(
            "table `{}` cannot read its rows again: if a job has read from it after the state in `{}` was taken, \
             this job lacks those rows; resume from the newest checkpoint, or from the savepoint of `thalweg stop`",
            table.path, RECOVERY_PATH.name
        ));
    }
    options.0.entry(CHECKPOINT_RETENTION.name.to_owned()).or_insert_with(|| RETAIN.to_owned());
    let (risk, option, value) = if options.choice::<CheckpointRetention>()? != CheckpointRetention::Always {
        ("delete that checkpoint when it is cancelled", CHECKPOINT_RETENTION.name, RETAIN)
    } else if options.get(&CHECKPOINTS_RETAINED)? > 1 {
        ("fall back to an older checkpoint", CHECKPOINTS_RETAINED.name, "1")
    } else {
        return Ok(());
    };
    let message = format!(
        "table `{}` cannot read its rows again, so the newest checkpoint may have their only copy, and this job \
         would {risk}: set `{option}` to `{value}`",
        table.path
    );
    Err(PlanError::new(SqlErrorCode::InvalidOption, message).about(table.path.to_string()))
}
