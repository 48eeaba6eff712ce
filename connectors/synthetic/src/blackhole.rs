//! The `blackhole` connector: a sink that discards its rows. An optional rate limit simulates a slow sink.

use std::time::Duration;

use arrow::{array::RecordBatch, datatypes::Schema};
use async_trait::async_trait;
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableSink, refuse_overwrite},
    error::Result,
    guarantees::SinkGuarantees,
    options::{self, DeclaredOptions, OptionSpec, TableOptions, ValueType, option},
    writer::{OpenWriter, SinkOutcome, SinkWriter},
};
use thalweg_graph::{
    CheckpointId,
    table::{Committable, SinkDescriptor, TableDescriptor},
};
use thalweg_plan::changelog_mode::ChangelogMode;
use tokio::time::{Instant, sleep_until};

/// The options that a `blackhole` table accepts.
const OPTIONS: &[OptionSpec] = &[
    option("connector", ValueType::Text, "The name of the connector"),
    option("sink.rows-per-second", ValueType::Number, "The rate limit of each subtask; 0 means none"),
];

/// The `blackhole` connector.
#[derive(Debug)]
pub struct BlackholeConnector;

impl Connector for BlackholeConnector {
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
impl TableSink for BlackholeConnector {
    fn sink_guarantees(&self, _sink: &SinkDescriptor) -> SinkGuarantees {
        SinkGuarantees::ATOMIC.with_concurrent_attempts()
    }

    fn validate_sink(&self, _env: &Environment, sink: &SinkDescriptor, _schema: &Schema) -> Result<()> {
        refuse_overwrite(sink)
    }

    fn sink_changes(&self, _table: &TableDescriptor) -> Result<ChangelogMode> {
        Ok(ChangelogMode::All)
    }

    async fn open_writer(&self, _env: &Environment, request: OpenWriter<'_>) -> Result<Box<dyn SinkWriter>> {
        Ok(Box::new(Blackhole::new(TableOptions(&request.sink.table.options))))
    }
}

/// A sink writer that discards every row.
#[derive(Debug)]
struct Blackhole {
    /// Rows per second for this subtask. `None` means unlimited.
    rate: Option<u64>,
    /// When the rate limit admits the next batch.
    next_write_at: Instant,
}

impl Blackhole {
    /// Creates the writer. A `sink.rows-per-second` of 0 means unlimited.
    fn new(options: TableOptions<'_>) -> Self {
        Self {
            rate: options.value("sink.rows-per-second").filter(|rate| *rate > 0),
            next_write_at: Instant::now(),
        }
    }
}

#[async_trait]
impl SinkWriter for Blackhole {
    async fn write(&mut self, batch: RecordBatch) -> Result<()> {
        let Some(rate) = self.rate else { return Ok(()) };
        let delay = Duration::from_secs_f64(batch.num_rows() as f64 / rate as f64);
        self.next_write_at = self.next_write_at.max(Instant::now()) + delay;
        sleep_until(self.next_write_at).await;
        Ok(())
    }

    async fn prepare(&mut self, _checkpoint: CheckpointId) -> Result<Option<Committable>> {
        Ok(None)
    }

    async fn finish(self: Box<Self>) -> Result<SinkOutcome> {
        Ok(SinkOutcome::default())
    }

    async fn abort(self: Box<Self>) {}
}
