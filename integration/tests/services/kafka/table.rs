//! A test harness that drives the Kafka connector directly, without running a job.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use arrow::{array::RecordBatch, datatypes::SchemaRef, util::display::array_value_to_string};
use thalweg_connectors::{
    ConnectorRegistry, ConnectorsConfig, Error, commit,
    sink::{self, SinkWriter},
    source::{OpenReader, SourceEvent, SourceReader, SplitPosition, Subtask},
};
use thalweg_graph::{
    Attempt, JobId, SubtaskId, VertexId,
    table::{Column, Committable, MetadataColumn, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_plan::{Connectors as _, exec::ConnectorScan, sql_type};

/// How long a reader may take to produce its next event.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The assignment of a reader at parallelism 1.
pub const ONLY_SUBTASK: Subtask = Subtask { index: 0, parallelism: 1 };

/// A Kafka table on which tests open readers and writers.
#[derive(Debug, Clone)]
pub struct Table {
    connectors: Arc<ConnectorRegistry>,
    pub descriptor: TableDescriptor,
    /// The job that writes and commits.
    pub job: JobId,
}

impl Table {
    /// Describes a table on `topic`, in JSON format by default. Write each column as `name TYPE`, or as
    /// `name TYPE <- key` for metadata.
    pub fn new(bootstrap: &str, topic: &str, columns: &[&str], options: &[(&str, &str)]) -> Self {
        let text = |text: &str| text.to_owned();
        let column = |declared: &str| {
            let (name, data_type) = declared.split_once(' ').unwrap();
            Column { name: text(name), data_type: text(data_type), nullable: true }
        };
        let physical =
            columns.iter().filter(|declared| !declared.contains("<-")).map(|declared| column(declared));
        let metadata = columns.iter().filter_map(|declared| declared.split_once(" <- "));
        let metadata =
            metadata.map(|(declared, key)| MetadataColumn { column: column(declared), key: text(key) });
        let mut all = BTreeMap::from([
            (text("connector"), text("kafka")),
            (text("topic"), text(topic)),
            (text("properties.bootstrap.servers"), text(bootstrap)),
            (text("scan.startup.mode"), text("earliest-offset")),
        ]);
        all.extend(options.iter().map(|(name, value)| (text(name), text(value))));
        if !all.contains_key("value.format") {
            all.entry(text("format")).or_insert_with(|| text("json"));
        }
        Self {
            connectors: thalweg_connectors::registry(ConnectorsConfig::default()).unwrap(),
            job: JobId(7),
            descriptor: TableDescriptor {
                path: TablePath { catalog: text("c"), database: text("d"), table: text("t") },
                columns: physical.collect(),
                metadata: metadata.collect(),
                partition_keys: Vec::new(),
                primary_key: Vec::new(),
                options: all,
            },
        }
    }

    /// Converts the table to `upsert-kafka` with the given primary key.
    pub fn upsert(mut self, key: &str) -> Self {
        self.descriptor.primary_key = vec![key.to_owned()];
        let options = &mut self.descriptor.options;
        options.remove("scan.startup.mode");
        options.remove("format");
        options.insert("connector".to_owned(), "upsert-kafka".to_owned());
        for side in ["key.format", "value.format"] {
            options.entry(side.to_owned()).or_insert_with(|| "json".to_owned());
        }
        self
    }

    /// Adds or replaces a table option.
    pub fn with(mut self, name: &str, value: &str) -> Self {
        self.descriptor.options.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Returns the schema of the physical and metadata columns.
    pub fn schema(&self) -> SchemaRef {
        let columns: Vec<Column> = self.descriptor.readable_columns().cloned().collect();
        Arc::new(sql_type::schema(&columns).unwrap())
    }

    /// Validates the table and opens a reader, optionally at restored positions.
    pub async fn reader(
        &self,
        subtask: Subtask,
        restored: Option<&[SplitPosition]>,
    ) -> Result<Box<dyn SourceReader>, Error> {
        self.connectors.validate(&self.descriptor).map_err(|error| Error::Invalid(error.message))?;
        let scan = ConnectorScan::new(self.descriptor.clone(), None, None);
        let request = OpenReader {
            scan: &scan,
            schema: self.schema(),
            batch_rows: 100,
            subtask,
            splits: &[],
            restored,
        };
        Ok(self.connectors.open_reader(request).await?.expect("Kafka has a reader of its own"))
    }

    /// Reads a bounded table to its end and returns the sorted rows.
    pub async fn rows(&self) -> Result<Vec<String>, Error> {
        let mut rows = drain(self.reader(ONLY_SUBTASK, None).await?.as_mut()).await?;
        rows.sort();
        Ok(rows)
    }

    /// Returns the descriptor of a sink that appends to the table.
    pub fn sink(&self) -> SinkDescriptor {
        SinkDescriptor { table: self.descriptor.clone(), overwrite: false, static_partition: BTreeMap::new() }
    }

    /// Opens a writer for the given attempt of vertex 3, subtask 0.
    pub async fn writer(&self, schema: SchemaRef, attempt: u32) -> Result<Box<dyn SinkWriter>, Error> {
        let sink = self.sink();
        self.connectors.validate_sink(&sink, &schema).map_err(|error| Error::Invalid(error.message))?;
        let subtask = SubtaskId { vertex: VertexId(3), index: 0 };
        let attempt = Attempt { job: self.job, subtask, number: attempt };
        sink::open(&self.connectors, &sink, schema, attempt, 0).await
    }

    /// Commits prepared transactions and returns their row count.
    pub async fn commit(&self, committables: &[Committable]) -> Result<u64, Error> {
        commit::commit(&self.connectors, self.job, &self.sink(), committables)
            .await
            .map(|outcome| outcome.rows)
    }

    /// Aborts all open transactions of the job.
    pub async fn abort(&self) -> Result<(), Error> {
        commit::abort(&self.connectors, self.job, &self.sink()).await
    }
}

/// Returns the reader's next event, and panics on timeout.
pub async fn next(reader: &mut dyn SourceReader) -> Result<Option<SourceEvent>, Error> {
    tokio::time::timeout(TIMEOUT, reader.next()).await.expect("timed out waiting for a reader event")
}

/// Reads a bounded reader to its end.
pub async fn drain(reader: &mut dyn SourceReader) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    while let Some(event) = next(reader).await? {
        if let SourceEvent::Rows { batch, .. } = event {
            all.extend(rows(&batch));
        }
    }
    Ok(all)
}

/// Reads whole batches until there are at least `count` rows or the reader ends.
pub async fn take(reader: &mut dyn SourceReader, count: usize) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    while all.len() < count {
        match next(reader).await? {
            Some(SourceEvent::Rows { batch, .. }) => all.extend(rows(&batch)),
            Some(_) => {}
            None => break,
        }
    }
    Ok(all)
}

/// Formats each row as comma-separated values, with NULL as an empty string.
pub fn rows(batch: &RecordBatch) -> Vec<String> {
    let cell = |row: usize| {
        let cells = batch.columns().iter().map(|column| array_value_to_string(column, row).unwrap());
        cells.collect::<Vec<_>>().join(",")
    };
    (0..batch.num_rows()).map(cell).collect()
}
