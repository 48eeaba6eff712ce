//! The `print` connector: a sink that writes rows to the worker's standard output, in Flink's format.
//!
//! An insertion prints as `+I[a, b]`, or as `name:1> +I[a, b]` with a `print-identifier`. A deletion is
//! `-D[..]`, and an update is `-U[..]` followed by `+U[..]`.

mod value;

use std::{
    borrow::Cow,
    io::{self, Write},
};

use arrow::{
    array::{AsArray as _, RecordBatch},
    datatypes::{Int64Type, Schema},
};
use async_trait::async_trait;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableSink, refuse_overwrite},
    error::{Error, Result},
    guarantees::SinkGuarantees,
    options::{self, DeclaredOptions, NO_EFFECT, OptionSpec, TableOptions, ValueType, option},
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId,
    change_kind::{ChangeKind, changes},
    escape,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::{changelog_mode::ChangelogMode, stream::changelog::is_updating};

use self::value::Formatter;

/// The options that a `print` table accepts.
const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("print-identifier", ValueType::Text, "A name to print before each row"),
    option("standard-error", ValueType::Bool, "Write to standard error instead"),
    option("sink.parallelism", ValueType::Number, NO_EFFECT),
];

/// The `print` connector.
#[derive(Debug)]
pub struct PrintConnector;

impl Connector for PrintConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { sink: Some(self), ..Capabilities::default() }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[OPTIONS])
    }

    fn validate(&self, _env: &Environment, table: &TableDescriptor) -> Result<()> {
        options::check(table.connector(), &table.options, OPTIONS)
    }
}

#[async_trait]
impl TableSink for PrintConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::IMMEDIATE
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        refuse_overwrite(sink)
    }

    fn sink_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::All)
    }

    async fn open_writer(&self, _env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(Print::new(TableOptions(&request.sink.table.options), request.partition)))
    }
}

/// A sink writer that prints one line per row.
#[derive(Debug)]
struct Print {
    prefix: String,
    to_stderr: bool,
    bytes_written: u64,
}

impl Print {
    /// Creates the writer. The prefix shows `partition` counted from 1.
    fn new(options: TableOptions<'_>, partition: u32) -> Self {
        let prefix = match options.text("print-identifier") {
            Some(identifier) if !identifier.is_empty() => format!("{identifier}:{}> ", partition + 1),
            _ => String::new(),
        };
        Self { prefix, to_stderr: options.is_set("standard-error"), bytes_written: 0 }
    }
}

/// Formats a batch with one line per change.
fn lines(prefix: &str, batch: &RecordBatch) -> Result<String> {
    let failed = |error: arrow::error::ArrowError| Error::Rows(error.into());
    let weights = match is_updating(batch.schema_ref()) {
        true => batch.columns().last().and_then(|weights| weights.as_primitive_opt::<Int64Type>()),
        false => None,
    };
    let shown = batch.num_columns() - usize::from(weights.is_some());
    let columns = batch.columns()[..shown].iter().map(|column| Formatter::new(column.as_ref()));
    let columns = columns.collect::<std::result::Result<Vec<_>, _>>().map_err(failed)?;
    let mut text = String::new();
    match weights {
        Some(weights) => {
            for (row, kind) in changes(weights.values()) {
                line(prefix, kind, &columns, row, &mut text)?;
            }
        }
        None => {
            for row in 0..batch.num_rows() {
                line(prefix, ChangeKind::Insert, &columns, row, &mut text)?;
            }
        }
    }
    Ok(text)
}

fn line(
    prefix: &str,
    kind: ChangeKind,
    columns: &[Formatter<'_>],
    row: usize,
    text: &mut String,
) -> Result<()> {
    text.push_str(prefix);
    text.push_str(kind.short());
    text.push('[');
    let start = text.len();
    for (position, column) in columns.iter().enumerate() {
        if position > 0 {
            text.push_str(", ");
        }
        column.write(row, text).map_err(|_| Error::Internal("cannot format a value".to_owned()))?;
    }
    // The row goes to a terminal or to a worker's log.
    if let Cow::Owned(escaped) = escape::line(&text[start..]) {
        text.replace_range(start.., &escaped);
    }
    text.push_str("]\n");
    Ok(())
}

#[async_trait]
impl SinkWriter for Print {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let text = lines(&self.prefix, &batch)?;
        let written = if self.to_stderr {
            io::stderr().lock().write_all(text.as_bytes())
        } else {
            let mut out = io::stdout().lock();
            out.write_all(text.as_bytes()).and_then(|()| out.flush())
        };
        self.bytes_written += text.len() as u64;
        written.map_err(|error| Error::from_io("write", "the standard output", error))
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome { committable: None, bytes_written: self.bytes_written })
    }

    async fn abort(self: Box<Self>) {}
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int32Array, Int64Array, StringArray, TimestampMillisecondArray};
    use thalweg_plan::stream::changelog::WEIGHT;

    use super::*;

    #[test]
    fn rows_look_like_flinks() {
        let columns: [(&str, ArrayRef); 3] = [
            ("a", Arc::new(Int32Array::from(vec![Some(1), None]))),
            ("b", Arc::new(StringArray::from(vec!["x, y", ""]))),
            ("c", Arc::new(TimestampMillisecondArray::from(vec![0, 1500]))),
        ];
        let batch =
            RecordBatch::try_from_iter_with_nullable(columns.map(|(name, column)| (name, column, true)))
                .unwrap();
        assert_eq!(
            lines("p:1> ", &batch).unwrap(),
            "p:1> +I[1, x, y, 1970-01-01T00:00:00]\np:1> +I[null, , 1970-01-01T00:00:01.500]\n"
        );
    }

    #[test]
    fn changes_look_like_flinks() {
        let columns: [(&str, ArrayRef); 2] = [
            ("a", Arc::new(Int32Array::from(vec![1, 1, 2, 3]))),
            (WEIGHT, Arc::new(Int64Array::from(vec![-1, 1, 2, -1]))),
        ];
        let batch = RecordBatch::try_from_iter(columns).unwrap();
        assert_eq!(lines("", &batch).unwrap(), "-U[1]\n+U[1]\n+I[2]\n+I[2]\n-D[3]\n");
    }
}
