//! Turns errors into task failures: a `FailureKind` for the scheduler's restart decision, and a one-line
//! message for the user.

use std::{error::Error, io, path::PathBuf};

use arrow::error::ArrowError;
use datafusion::{error::DataFusionError, parquet::errors::ParquetError};
use thalweg_graph::{FailureKind, options};
use thalweg_plan::error_text::reworded;

use super::disk_failure::marked;
use crate::{
    exchange::{fetch_failed::FetchFailed, partition_store, shuffle_file},
    state::spill_file,
};

/// The error type of tasks: the task was cancelled or failed before it finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TaskError {
    Canceled,
    Failed { kind: FailureKind, message: String },
}

impl TaskError {
    /// Creates a failure of the given kind.
    pub fn failed(kind: FailureKind, message: impl Into<String>) -> Self {
        TaskError::Failed { kind, message: message.into() }
    }

    /// Creates the failure for a task whose operators this worker cannot build.
    pub fn rejected(error: &DataFusionError) -> Self {
        TaskError::failed(
            FailureKind::PlanRejected,
            marked(error, format!("cannot build the task's operators: {}", message(error))),
        )
    }

    /// Converts an operator error. If the disk is full, the message names the spill directories, which the
    /// operating system's error does not.
    pub fn of_operators(error: DataFusionError, dirs: &[PathBuf]) -> Self {
        if !is_disk_full(&error) {
            return TaskError::from(error);
        }
        let dirs: Vec<String> = dirs.iter().map(|dir| format!("`{}`", dir.display())).collect();
        let (dirs, option) = (dirs.join(", "), options::TMP_DIRS.name);
        let message = format!(
            "no space is left in {dirs} for spilled data; free some or set `{option}` to a larger disk"
        );
        TaskError::failed(FailureKind::ResourceExhausted, marked(&error, message))
    }
}

impl From<DataFusionError> for TaskError {
    fn from(error: DataFusionError) -> Self {
        TaskError::failed(kind(&error), marked(&error, message(&error)))
    }
}

impl From<thalweg_connector_core::Error> for TaskError {
    fn from(error: thalweg_connector_core::Error) -> Self {
        TaskError::failed(error.kind(), marked(&error, error.chain()))
    }
}

fn kind(error: &DataFusionError) -> FailureKind {
    match error {
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => kind(inner),
        DataFusionError::Shared(inner) => kind(inner),
        DataFusionError::Collection(inner) => inner.first().map_or(FailureKind::Internal, kind),
        DataFusionError::External(inner) => kind_of_any(inner.as_ref()),
        DataFusionError::ArrowError(inner, _) => kind_of_arrow(inner),
        DataFusionError::ParquetError(inner) => kind_of_parquet(inner),
        DataFusionError::ObjectStore(inner) => kind_of_store(inner),
        DataFusionError::IoError(inner) => kind_of_io(inner),
        DataFusionError::ResourcesExhausted(_) => FailureKind::ResourceExhausted,
        DataFusionError::Internal(_) | DataFusionError::ExecutionJoin(_) => FailureKind::Internal,
        _ => FailureKind::Deterministic,
    }
}

/// Returns whether the root cause is a full disk. Ignores connector and shuffle errors, which already name
/// their paths.
fn is_disk_full(error: &DataFusionError) -> bool {
    let mut next = Some(error as &(dyn Error + 'static));
    while let Some(error) = next {
        if error.is::<thalweg_connector_core::Error>() || error.is::<shuffle_file::Error>() {
            return false;
        }
        let io = error.downcast_ref::<io::Error>();
        if io.is_some_and(|error| kind_of_io(error) == FailureKind::ResourceExhausted) {
            return true;
        }
        next = error.source();
    }
    false
}

/// Classifies an error by the first known error type in its source chain.
fn kind_of_any(error: &(dyn Error + 'static)) -> FailureKind {
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(known) = kind_of_known(error) {
            return known;
        }
        next = error.source();
    }
    FailureKind::Internal
}

fn kind_of_known(error: &(dyn Error + 'static)) -> Option<FailureKind> {
    if let Some(failure) = error.downcast_ref::<thalweg_graph::Failure>() {
        return Some(failure.kind.clone());
    }
    if let Some(error) = error.downcast_ref::<FetchFailed>() {
        return Some(error.kind());
    }
    if let Some(error) = error.downcast_ref::<thalweg_connector_core::Error>() {
        return Some(error.kind());
    }
    if let Some(error) = error.downcast_ref::<shuffle_file::Error>() {
        return Some(match error {
            shuffle_file::Error::DiskFull { .. } => FailureKind::ResourceExhausted,
            shuffle_file::Error::Encode(error) => kind_of_arrow(error),
            shuffle_file::Error::Io { .. } | shuffle_file::Error::Corrupt { .. } => FailureKind::Io,
        });
    }
    if let Some(error) = error.downcast_ref::<DataFusionError>() {
        return Some(kind(error));
    }
    if let Some(error) = error.downcast_ref::<ArrowError>() {
        return Some(kind_of_arrow(error));
    }
    if let Some(error) = error.downcast_ref::<object_store::Error>() {
        return Some(kind_of_store(error));
    }
    error.downcast_ref::<io::Error>().map(kind_of_io)
}

fn kind_of_arrow(error: &ArrowError) -> FailureKind {
    match error {
        ArrowError::ExternalError(inner) => kind_of_any(inner.as_ref()),
        ArrowError::IoError(_, inner) => kind_of_io(inner),
        ArrowError::MemoryError(_) => FailureKind::ResourceExhausted,
        _ => FailureKind::Deterministic,
    }
}

fn kind_of_parquet(error: &ParquetError) -> FailureKind {
    match error {
        ParquetError::External(inner) => match kind_of_any(inner.as_ref()) {
            FailureKind::Internal => FailureKind::Deterministic,
            known => known,
        },
        _ => FailureKind::Deterministic,
    }
}

fn kind_of_store(error: &object_store::Error) -> FailureKind {
    let own = error.source().and_then(|cause| cause.downcast_ref::<thalweg_connector_core::Error>());
    match (own, error) {
        (Some(own), _) => own.kind(),
        (None, object_store::Error::NotFound { .. } | object_store::Error::PermissionDenied { .. }) => {
            FailureKind::Deterministic
        }
        _ => FailureKind::Io,
    }
}

fn kind_of_io(error: &io::Error) -> FailureKind {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FailureKind::ResourceExhausted,
        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData => {
            FailureKind::Deterministic
        }
        _ => FailureKind::Io,
    }
}

/// Formats an error and its causes as one line, without the prefixes that wrapping error types add.
pub fn message(error: &DataFusionError) -> String {
    let text = match error {
        DataFusionError::Context(file, inner) if spill_file::is_failure(error) => {
            format!("{file}: {}", message(inner))
        }
        DataFusionError::Context(_, inner) | DataFusionError::Diagnostic(_, inner) => message(inner),
        DataFusionError::Shared(inner) => message(inner),
        DataFusionError::Collection(inner) => inner.first().map(message).unwrap_or_default(),
        DataFusionError::External(inner) => message_of_any(inner.as_ref()),
        DataFusionError::ArrowError(inner, _) => match inner.as_ref() {
            ArrowError::ExternalError(inner) => message_of_any(inner.as_ref()),
            inner => reworded(&inner.to_string()),
        },
        DataFusionError::ParquetError(inner) => match inner.as_ref() {
            ParquetError::External(inner) => message_of_any(inner.as_ref()),
            inner => inner.to_string(),
        },
        DataFusionError::ObjectStore(inner) => message_of_any(inner.as_ref()),
        DataFusionError::ResourcesExhausted(text) => {
            format!(
                "{}; raise `{}` or the parallelism",
                allocation_failure(text),
                options::PROCESS_MEMORY.name
            )
        }
        error => reworded(&error.message()),
    };
    match text.split_once(DataFusionError::BACK_TRACE_SEP) {
        Some((text, _)) => text.to_owned(),
        None => text,
    }
}

/// DataFusion lists the largest consumers in lines of their own, before the reason.
fn allocation_failure(text: &str) -> String {
    let Some((list, reason)) = text.split_once("\nError: ") else { return text.to_owned() };
    let consumers = Vec::from_iter(list.lines().filter_map(|line| {
        let (name, rest) = line.trim().rsplit_once('#')?;
        let size = rest.split_once(" consumed ")?.1.split(',').next()?;
        Some(format!("{name} holds {size}"))
    }));
    format!("memory allocation failed: {reason} ({})", consumers.join(", "))
}

fn message_of_any(error: &(dyn Error + 'static)) -> String {
    if let Some(error) = error.downcast_ref::<DataFusionError>() {
        return message(error);
    }
    if let Some(error) = error.downcast_ref::<thalweg_connector_core::Error>() {
        return error.chain();
    }
    if let Some(own) = error.source().and_then(|cause| cause.downcast_ref::<thalweg_connector_core::Error>())
    {
        return own.chain();
    }
    partition_store::chain(error)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use thalweg_graph::{Attempt, EdgeId, JobId, SubtaskId, VertexId, exchange::ResultPartitionId};

    use super::*;

    fn failed(error: DataFusionError) -> (FailureKind, String) {
        match TaskError::from(error) {
            TaskError::Failed { kind, message } => (kind, message),
            TaskError::Canceled => panic!("an error is not a cancellation"),
        }
    }

    #[test]
    fn a_lost_producer_is_found_under_everything_that_wraps_it() {
        let producer =
            Attempt { job: JobId(1), subtask: SubtaskId { vertex: VertexId(2), index: 3 }, number: 4 };
        let partition = ResultPartitionId { producer, edge: EdgeId(5) };
        let lost = FetchFailed { partition, why: "gone".to_owned() };
        let external = DataFusionError::External(Box::new(lost.clone()));
        let arrow = ArrowError::ExternalError(Box::new(external));
        let wrapped = DataFusionError::Shared(Arc::new(DataFusionError::from(arrow).context("in a join")));
        let (kind, message) = failed(wrapped);
        assert_eq!(kind, FailureKind::FetchFailed { edge: EdgeId(5), producer });
        assert_eq!(message, lost.to_string());
    }

    #[test]
    fn a_full_disk_names_the_spill_directories() {
        let full = io::Error::from(io::ErrorKind::StorageFull);
        // This is how DataFusion's spill writer wraps it.
        let full = io::Error::other(DataFusionError::from(full));
        let error = DataFusionError::from(ArrowError::from(full)).context("in a sort");
        let dirs = [PathBuf::from("/a"), PathBuf::from("/b")];
        assert_eq!(
            TaskError::of_operators(error, &dirs),
            TaskError::failed(
                FailureKind::ResourceExhausted,
                "the worker's local disk failed: no space is left in `/a`, `/b` for spilled data; free some or \
                 set `io.tmp.dirs` to a larger disk"
            )
        );
        let other = DataFusionError::from(io::Error::from(io::ErrorKind::ConnectionReset));
        assert!(matches!(
            TaskError::of_operators(other, &dirs),
            TaskError::Failed { kind: FailureKind::Io, .. }
        ));
    }

    #[test]
    fn a_failed_allocation_is_one_line() {
        let pool = crate::spill_pool::SpillPool::new(1 << 20).handle(None);
        let memory = datafusion::execution::memory_pool::MemoryConsumer::new("Join").register(&pool);
        memory.try_grow(4096).unwrap();
        let message = message(&memory.try_grow(4 << 20).unwrap_err());
        assert!(message.starts_with("memory allocation failed: Join needs 4.0 MB more"), "{message}");
        assert!(message.contains("(Join holds 4.0 KB); raise") && !message.contains('\n'), "{message}");
    }

    #[test]
    fn values_that_cannot_be_computed_are_deterministic_and_memory_is_not() {
        assert_eq!(
            failed(ArrowError::DivideByZero.into()),
            (FailureKind::Deterministic, "Divide by zero error".to_owned())
        );
        assert_eq!(failed(DataFusionError::Execution("bad value".into())).1, "bad value");
        let (kind, message) = failed(DataFusionError::ResourcesExhausted("no more memory".into()));
        assert_eq!(kind, FailureKind::ResourceExhausted);
        assert!(message.ends_with("raise `taskmanager.memory.process.size` or the parallelism"), "{message}");
        assert_eq!(failed(io::Error::from(io::ErrorKind::ConnectionReset).into()).0, FailureKind::Io);
        assert_eq!(
            failed(io::Error::from(io::ErrorKind::StorageFull).into()).0,
            FailureKind::ResourceExhausted
        );
    }
}
