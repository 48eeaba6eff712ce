//! Opens a task's sink writer for the table's connector, adding the `NOT NULL` check if needed.

use arrow::datatypes::SchemaRef;
use datafusion::config::ConfigOptions;
use thalweg_graph::{
    Attempt,
    table::{Committable, SinkDescriptor},
    task::Written,
};
use thalweg_plan::connect::Connectors as _;

pub use crate::writer::{Prepared, SinkOutcome, SinkWriter, StreamSink};
use crate::{
    blackhole::Blackhole,
    builtin::{BuiltinConnectors, unknown_connector},
    error::Result,
    filesystem::sink::{committable::StagedFiles, target::Target, writer::FilesystemWriter},
    format::options::with_session_zone,
    jdbc, kafka,
    mutation::MutationSink,
    not_null::{NotNullColumns, NotNullWriter},
    options::TableOptions,
    print::Print,
};

/// Returns the sink with the session's time zone, in which Parquet files may store timestamps.
pub fn in_session(sink: &SinkDescriptor, session: &ConfigOptions) -> SinkDescriptor {
    match sink.table.connector() {
        "filesystem" => SinkDescriptor { table: with_session_zone(&sink.table, session), ..sink.clone() },
        _ => sink.clone(),
    }
}

/// Returns what a batch task has written, whose writers took `rows` and handed over `committables`. Returns
/// `None` for a mutation, whose rows are not the table's.
pub fn written(sink: &SinkDescriptor, rows: u64, committables: &[Committable]) -> Result<Option<Written>> {
    if MutationSink::of(sink).is_some() {
        return Ok(None);
    }
    let mut written = Written { rows, ..Written::default() };
    if sink.table.connector() == "filesystem" {
        for committable in committables {
            let StagedFiles { files, .. } = StagedFiles::decode(committable)?;
            written.files += files.len() as u64;
            written.bytes += files.iter().map(|file| file.bytes).sum::<u64>();
        }
    }
    Ok(Some(written))
}

/// Opens a writer for rows with `schema`. A task opens one for each plan partition it runs.
pub async fn open(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    schema: SchemaRef,
    attempt: Attempt,
    partition: u32,
) -> Result<Box<dyn SinkWriter>> {
    open_in_stream(connectors, sink, schema, attempt, partition, None).await
}

/// Opens a writer like [`open`], with the checkpoint directory and restored state of a streaming job.
pub async fn open_in_stream(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    schema: SchemaRef,
    attempt: Attempt,
    partition: u32,
    stream: Option<StreamSink>,
) -> Result<Box<dyn SinkWriter>> {
    let not_null = NotNullColumns::of(&sink.table, &schema);
    let writer = match MutationSink::of(sink) {
        Some(mutation) => mutation.open(connectors, attempt.job, &schema).await?,
        None => open_for_insert(connectors, sink, schema, attempt, partition, stream).await?,
    };
    Ok(match not_null.is_empty() {
        true => writer,
        false => Box::new(NotNullWriter { columns: not_null, writer }),
    })
}

async fn open_for_insert(
    connectors: &BuiltinConnectors,
    sink: &SinkDescriptor,
    schema: SchemaRef,
    attempt: Attempt,
    partition: u32,
    stream: Option<StreamSink>,
) -> Result<Box<dyn SinkWriter>> {
    let options = TableOptions(&sink.table.options);
    Ok(match sink.table.connector() {
        "print" => Box::new(Print::new(options, partition)),
        "blackhole" => Box::new(Blackhole::new(options)),
        "filesystem" => {
            let file_systems = connectors.file_systems();
            let target = Target::of(file_systems, sink, &schema)?;
            let mut writer =
                FilesystemWriter::open_in(target, attempt, partition, connectors.runtime_env()).await?;
            if let Some(stream) = stream {
                writer.go_on(file_systems, stream).await?;
            }
            Box::new(writer)
        }
        "kafka" | "upsert-kafka" => {
            kafka::sink::open(&connectors.keyring().revealed_sink(sink)?, attempt, partition).await?
        }
        "jdbc" => jdbc::sink::open(&connectors.keyring().revealed_sink(sink)?, &schema).await?,
        other => return Err(unknown_connector(other)),
    })
}
