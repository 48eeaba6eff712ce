//! The connector of the tables in a program's script, which reads the program's own sources.
//!
//! A source is an operator without state. Each call names a split and a position in it, and the operator answers
//! with rows and then with the next position. Checkpoints store the positions as they do for any source.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use arrow::{array::RecordBatch, datatypes::SchemaRef};
use async_trait::async_trait;
use bytes::Bytes;
use datafusion::{
    catalog::{Session, TableProvider},
    datasource::TableType,
    error::DataFusionError,
    execution::{SendableRecordBatchStream, memory_pool::MemoryConsumer},
    logical_expr::Expr,
    physical_plan::{ExecutionPlan, stream::RecordBatchStreamAdapter},
};
use futures::{TryStreamExt as _, stream};
use thalweg_connector_core::{
    Connector, Environment,
    connector::{Capabilities, TableSource},
    error::{Error, Result},
    guarantees::{Resume, SourceGuarantees},
    options::{DeclaredOptions, TableOptions},
    source::{OpenReader, OpenScan, SourceEvent, SourceReader, SplitPosition},
};
use thalweg_graph::{Failure, Options, source::Split, table::TableDescriptor};
use thalweg_plan::{
    exec::{ConnectorScan, ConnectorSourceExec},
    program::{OperatorDefinition, OperatorWork, ProgramSpec},
};
use thalweg_row::{from_array, to_array};
use tokio::time::{Instant, sleep_until};

use super::{
    adapter::with_schema,
    code::ProgramCode,
    failure,
    user_operator::{Input, Resources, UserOperator},
};
use crate::operator::Element;
use crate::runtime::blocking;

/// How long a split rests after a read that has found nothing.
const IDLE_PAUSE: Duration = Duration::from_millis(20);

/// One call to a source, or its answer.
#[derive(Debug, Clone)]
pub struct SplitRead {
    pub split: String,
    /// Empty at the split's start.
    pub position: Bytes,
    /// The number of rows that the reader would like.
    pub batch_rows: usize,
    pub status: SplitStatus,
}

/// What a split has after the rows that were just read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SplitStatus {
    /// It may have more rows at once.
    More,
    /// It has no rows for now, and watermarks do not wait for it.
    Idle,
    /// It will have no more rows.
    Finished,
}

impl SplitRead {
    /// Returns the call or the answer as a batch of one row.
    pub fn encode(self) -> anyhow::Result<RecordBatch> {
        let row = (self.split, self.position, self.batch_rows, self.status as u8);
        Ok(RecordBatch::try_from_iter([("read", to_array([&row])?)])?)
    }

    /// Reads the result of [`Self::encode`].
    pub fn decode(batch: &RecordBatch) -> anyhow::Result<Self> {
        let rows = from_array::<(String, Bytes, usize, u8)>(Arc::clone(batch.column(0)))?;
        let Ok([(split, position, batch_rows, status)]) = <[_; 1]>::try_from(rows) else {
            anyhow::bail!("a call to a source has one row");
        };
        let status = [SplitStatus::More, SplitStatus::Idle].into_iter().find(|known| *known as u8 == status);
        Ok(Self { split, position, batch_rows, status: status.unwrap_or(SplitStatus::Finished) })
    }
}

/// The connector `program`.
#[derive(Debug)]
pub struct ProgramConnector;

impl Connector for ProgramConnector {
    fn capabilities(&self) -> Capabilities<'_> {
        Capabilities { source: Some(self), ..Capabilities::default() }
    }

    fn options(&self, _given: TableOptions<'_>, _columns: &[String]) -> DeclaredOptions {
        DeclaredOptions::of(&[])
    }

    fn validate(&self, env: &Environment, table: &TableDescriptor) -> Result<()> {
        let OperatorDefinition { program, executable, .. } = definition(table)?;
        executable.map_or(Ok(()), |_| env.user_code.check(&format!("program `{program}`")))
    }
}

#[async_trait]
impl TableSource for ProgramConnector {
    fn source_guarantees(&self, _table: &TableDescriptor) -> SourceGuarantees {
        SourceGuarantees::changing(Resume::Exact)
    }

    fn is_bounded(&self, table: &TableDescriptor) -> bool {
        !matches!(definition(table).map(|it| it.work), Ok(OperatorWork::Source { is_bounded: false, .. }))
    }

    async fn table_provider(
        &self,
        _env: &Environment,
        table: &TableDescriptor,
        schema: SchemaRef,
    ) -> Result<Arc<dyn TableProvider>> {
        let OperatorWork::Source { splits, .. } = definition(table)?.work else {
            return Err(Error::Unsupported(format!(
                "`{}` is an operator, which only a query can read",
                table.path
            )));
        };
        Ok(Arc::new(SourceTable { table: table.clone(), schema, splits }))
    }

    fn open_scan(&self, env: &Environment, request: OpenScan<'_>) -> Result<SendableRecordBatchStream> {
        let (env, scan, splits) = (env.clone(), request.scan.clone(), request.splits.to_vec());
        let (schema, batch_rows) =
            (Arc::clone(&request.schema), request.context.session_config().batch_size());
        let opened = async move {
            let reader = Reader::open(&env, &scan, schema, &splits, &[], batch_rows, true).await?;
            Result::<_>::Ok(stream::try_unfold(reader, |mut reader| async {
                while let Some(event) = reader.next().await? {
                    if let SourceEvent::Rows { batch, .. } = event {
                        return Ok(Some((batch, reader)));
                    }
                }
                Result::<_>::Ok(None)
            }))
        };
        let rows =
            stream::once(opened).try_flatten().map_err(|error| DataFusionError::External(error.into()));
        Ok(Box::pin(RecordBatchStreamAdapter::new(request.schema, rows)))
    }

    async fn open_reader(
        &self,
        env: &Environment,
        request: OpenReader<'_>,
    ) -> Result<Option<Box<dyn SourceReader>>> {
        let OpenReader { scan, schema, batch_rows, splits, restored, .. } = request;
        let reader = Reader::open(env, scan, schema, splits, restored.unwrap_or_default(), batch_rows, false);
        Ok(Some(Box::new(reader.await?)))
    }
}

fn definition(table: &TableDescriptor) -> Result<OperatorDefinition> {
    OperatorDefinition::of(table).map_err(Error::InvalidOption)
}

#[derive(Debug)]
struct SourceTable {
    table: TableDescriptor,
    schema: SchemaRef,
    splits: Vec<String>,
}

#[async_trait]
impl TableProvider for SourceTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Base
    }

    async fn scan(
        &self,
        _state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> datafusion::error::Result<Arc<dyn ExecutionPlan>> {
        let split = |name: &String| Split {
            display: name.clone(),
            descriptor: Bytes::new(),
            size_bytes: 1,
            hosts: Vec::new(),
        };
        let schema = datafusion::common::project_schema(&self.schema, projection)?;
        let scan = ConnectorScan::new(self.table.clone(), projection.cloned(), None);
        Ok(Arc::new(ConnectorSourceExec::new(scan, schema, vec![self.splits.iter().map(split).collect()])))
    }
}

/// Reads one subtask's splits in turn. Every read asks for the same number of rows, because a program's position
/// may count pages of that size.
struct Reader {
    source: Box<dyn UserOperator>,
    schema: SchemaRef,
    splits: Vec<SplitRead>,
    /// The indexes of the unfinished splits, with the time of each one's next read, earliest first.
    turns: VecDeque<(Instant, usize)>,
    events: VecDeque<SourceEvent>,
}

impl Reader {
    async fn open(
        env: &Environment,
        scan: &ConnectorScan,
        schema: SchemaRef,
        splits: &[Split],
        restored: &[SplitPosition],
        batch_rows: usize,
        is_batch: bool,
    ) -> Result<Self> {
        let spec = ProgramSpec { definition: definition(&scan.table)?, is_batch, has_event_time: false };
        let memory = MemoryConsumer::new(&spec.definition.name).register(&env.runtime.memory_pool);
        let resources =
            Resources { options: Options(scan.table.options.clone()), key_groups: 1, disk: None, memory };
        let code = ProgramCode::find(&spec.definition, &env.user_code).await.map_err(failed)?;
        let source = code.create(&spec, resources).map_err(failed)?;
        let mut reader =
            Self { source, schema, splits: Vec::new(), turns: VecDeque::new(), events: VecDeque::new() };
        for (index, split) in splits.iter().enumerate() {
            // A stored position starts with a byte that says whether the split has finished.
            let stored =
                restored.iter().find(|stored| stored.split == split.display).map(|stored| &stored.position);
            let (is_finished, position) = match stored.filter(|stored| !stored.is_empty()) {
                Some(stored) => (stored[0] != 0, stored.slice(1..)),
                None => (false, Bytes::new()),
            };
            let status = if is_finished { SplitStatus::Finished } else { SplitStatus::More };
            reader.splits.push(SplitRead { split: split.display.clone(), position, batch_rows, status });
            reader.events.push_back(SourceEvent::Begin { split: index as u32, name: split.display.clone() });
        }
        for (index, split) in reader.splits.iter().enumerate() {
            match split.status {
                SplitStatus::Finished => reader.events.push_back(SourceEvent::End { split: index as u32 }),
                _ => reader.turns.push_back((Instant::now(), index)),
            }
        }
        Ok(reader)
    }

    /// Reads from a split. Its rows are the first of the events, so that they are returned before a checkpoint
    /// can ask for the positions.
    fn read(&mut self, index: usize) -> Result<()> {
        let (split, was_idle) = (index as u32, self.splits[index].status == SplitStatus::Idle);
        let internal = |error: anyhow::Error| Error::Internal(format!("{error:#}"));
        let call = Input::Rows(self.splits[index].clone().encode().map_err(internal)?);
        let mut elements = blocking(|| self.source.call(call)).map_err(failed)?.elements;
        let (Some(Element::Rows(answer)), Some(Element::Rows(rows))) = (elements.pop(), elements.pop())
        else {
            return Err(Error::Internal("a source did not answer with rows and a position".to_owned()));
        };
        self.splits[index] = SplitRead::decode(&answer).map_err(internal)?;
        let has_rows = rows.num_rows() > 0;
        if has_rows {
            let batch = with_schema(&rows, &self.schema).map_err(Error::Rows)?;
            self.events.push_back(SourceEvent::Rows { split, batch });
        }
        let status = self.splits[index].status;
        if status == SplitStatus::Finished {
            self.events.push_back(SourceEvent::End { split });
            return Ok(());
        }
        if status == SplitStatus::Idle && (has_rows || !was_idle) {
            self.events.push_back(SourceEvent::Idle { split });
        }
        let pause = if has_rows && status == SplitStatus::More { Duration::ZERO } else { IDLE_PAUSE };
        let turn = (Instant::now() + pause, index);
        self.turns.insert(self.turns.partition_point(|earlier| earlier.0 <= turn.0), turn);
        Ok(())
    }
}

#[async_trait]
impl SourceReader for Reader {
    async fn next(&mut self) -> Result<Option<SourceEvent>> {
        while self.events.is_empty()
            && let Some(&(turn, index)) = self.turns.front()
        {
            if turn > Instant::now() {
                sleep_until(turn).await;
            }
            self.turns.pop_front();
            self.read(index)?;
        }
        Ok(self.events.pop_front())
    }

    fn positions(&self) -> Result<Vec<SplitPosition>> {
        let position = |read: &SplitRead| SplitPosition {
            split: read.split.clone(),
            position: [&[u8::from(read.status == SplitStatus::Finished)], &read.position[..]].concat().into(),
        };
        Ok(self.splits.iter().map(position).collect())
    }
}

fn failed(error: DataFusionError) -> Error {
    let (kind, message) = failure::classify(&error);
    Error::external(kind.clone(), Failure::new(kind, message))
}
