//! A table `db.t (id BIGINT, part STRING, v BIGINT)` that the tests write as tasks and the JobManager do.

use std::{collections::BTreeMap, fs, path::PathBuf, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch, StringViewArray},
    datatypes::Int64Type,
};
use datafusion::prelude::{SessionConfig, SessionContext};
use tempfile::TempDir;
use thalweg_connector_core::{
    ConnectorList, ConnectorRegistry, ConnectorsConfig, Entry, Environment,
    connector::{Committer as _, TableSink as _, TableSource as _},
    error::Result,
    writer::{OpenWriter, SinkWriter, StreamSink},
};
use thalweg_graph::{
    Attempt, JobId, SubtaskId, VertexId,
    table::{Column, Committable, MetadataColumn, SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_plan::{
    exec::ConnectorReader,
    external_catalog::{ExternalTable, ProcedureJob},
    locality::BatchJob,
    row_changes, sql_type,
};

use crate::{IcebergConnector, options::TableName, procedures, table::Table};

const CONNECTORS: ConnectorList = ConnectorList(&[("iceberg", Entry::Included(&IcebergConnector))]);

/// A row's `id` and `v`. Its `part` is `even` or `odd`.
pub type Row = (i64, i64);

pub struct Lake {
    folder: TempDir,
    pub env: Environment,
    pub descriptor: TableDescriptor,
}

/// A job whose output is staged.
pub struct StagedJob {
    pub id: JobId,
    pub sink: SinkDescriptor,
    pub committables: Vec<Committable>,
}

pub fn options(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn column(name: &str, data_type: &str) -> Column {
    Column { name: name.to_owned(), data_type: data_type.to_owned(), nullable: true }
}

pub fn batch(rows: &[Row]) -> RecordBatch {
    let parts = rows.iter().map(|(id, _)| if id % 2 == 0 { "even" } else { "odd" });
    let columns: [(&str, ArrayRef); 3] = [
        ("id", Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.0)))),
        ("part", Arc::new(StringViewArray::from_iter_values(parts))),
        ("v", Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.1)))),
    ];
    RecordBatch::try_from_iter(columns).unwrap()
}

pub fn with_columns(batch: &RecordBatch, more: Vec<(&str, ArrayRef)>) -> RecordBatch {
    let names = batch.schema_ref().fields().iter().map(|field| field.name().as_str());
    RecordBatch::try_from_iter(names.zip(batch.columns().to_vec()).chain(more)).unwrap()
}

pub fn rows_of(batch: &RecordBatch) -> Vec<Row> {
    let values = |name: &str| batch[name].as_primitive::<Int64Type>().values().to_vec();
    values("id").into_iter().zip(values("v")).collect()
}

impl Lake {
    /// Creates the table, partitioned by `part`, with the key `(id, part)`.
    pub async fn new(properties: &[(&str, &str)]) -> Self {
        let (folder, env) = (TempDir::new().unwrap(), Environment::new(ConnectorsConfig::default()).unwrap());
        let descriptor = TableDescriptor {
            path: TablePath { catalog: "c".to_owned(), database: "db".to_owned(), table: "t".to_owned() },
            columns: vec![column("id", "BIGINT"), column("part", "STRING"), column("v", "BIGINT")],
            metadata: Vec::new(),
            partition_keys: vec!["part".to_owned()],
            primary_key: vec!["id".to_owned(), "part".to_owned()],
            options: options(&[
                ("connector", "iceberg"),
                ("catalog-type", "hadoop"),
                ("warehouse", folder.path().to_str().unwrap()),
            ]),
        };
        let table =
            ExternalTable::new(TableDescriptor { options: options(properties), ..descriptor.clone() });
        let table = crate::definition::new_table(&crate::storage::Storage::of(&env), &table).unwrap();
        let catalog = crate::table::catalog_of(&env, &descriptor).unwrap();
        assert!(catalog.create(&TableName::of(&descriptor).unwrap(), &table).await.unwrap());
        Self { folder, env, descriptor }
    }

    pub async fn table(&self) -> Table {
        Table::load(&self.env, &self.descriptor).await.unwrap()
    }

    /// Returns the files below the table's directory whose names end so.
    pub fn files(&self, suffix: &str) -> Vec<PathBuf> {
        let (mut pending, mut files) = (vec![self.folder.path().to_owned()], Vec::new());
        while let Some(path) = pending.pop() {
            match fs::read_dir(&path) {
                Ok(entries) => pending.extend(entries.map(|entry| entry.unwrap().path())),
                Err(_) => files.extend(path.to_str().unwrap().ends_with(suffix).then_some(path)),
            }
        }
        files
    }

    pub fn job(&self) -> StagedJob {
        let sink = SinkDescriptor {
            table: self.descriptor.clone(),
            overwrite: false,
            static_partition: BTreeMap::new(),
        };
        StagedJob { id: JobId(rand::random()), sink, committables: Vec::new() }
    }

    pub async fn pinned_job(&self) -> StagedJob {
        let mut job = self.job();
        job.sink.table =
            IcebergConnector.pin_snapshot(&self.env, &self.descriptor, None).await.unwrap().unwrap();
        job
    }

    pub async fn writer(
        &self,
        job: &StagedJob,
        first: &RecordBatch,
        is_streaming: bool,
    ) -> Box<dyn SinkWriter> {
        let attempt =
            Attempt { job: job.id, subtask: SubtaskId { vertex: VertexId(1), index: 0 }, number: 0 };
        let stream =
            is_streaming.then(|| StreamSink { uid: String::new(), checkpoints: None, restored: Vec::new() });
        let request = OpenWriter { sink: &job.sink, schema: first.schema(), attempt, partition: 0, stream };
        let mut writer = IcebergConnector.open_writer(&self.env, request).await.unwrap();
        writer.write(first.clone()).await.unwrap();
        writer
    }

    /// Adds the output of one writer for each batch.
    pub async fn stage(&self, mut job: StagedJob, batches: &[RecordBatch]) -> StagedJob {
        for batch in batches {
            let outcome = self.writer(&job, batch, false).await.finish().await.unwrap();
            job.committables.extend(outcome.committable);
        }
        job
    }

    pub async fn commit(&self, job: &StagedJob) -> Result<()> {
        IcebergConnector.commit(&self.env, job.id, &job.sink, &job.committables).await.map(drop)
    }

    pub async fn commit_checkpoint(&self, job: &StagedJob, committables: &[Committable]) -> Result<()> {
        IcebergConnector.commit_checkpoint(&self.env, &job.sink, committables).await.map(drop)
    }

    pub async fn abort(&self, job: &StagedJob) {
        IcebergConnector.abort(&self.env, job.id, &job.sink).await.unwrap();
    }

    pub async fn insert(&self, rows: &[Row]) {
        self.commit(&self.stage(self.job(), &[batch(rows)]).await).await.unwrap();
    }

    pub async fn upsert(&self, rows: &[Row]) {
        let mut job = self.job();
        job.sink.table.options.extend(options(&[("write.upsert.enabled", "true")]));
        self.commit(&self.stage(job, &[batch(rows)]).await).await.unwrap();
    }

    /// Stages a `MERGE` that deletes the rows that match `condition`, and inserts others.
    pub async fn merge(&self, condition: &str, inserted: &[Row]) -> StagedJob {
        let mut job = self.pinned_job().await;
        let mut source = job.sink.table.clone();
        let metadata = |key: &str, data_type: &str| MetadataColumn {
            column: column(key, data_type),
            key: key.to_owned(),
        };
        source.metadata = vec![metadata("_file", "STRING"), metadata("_pos", "BIGINT")];
        let changes = |rows: &RecordBatch, file: ArrayRef, position: ArrayRef, inserts: bool| {
            let inserts: ArrayRef = Arc::new(BooleanArray::from(vec![inserts; rows.num_rows()]));
            let names = [row_changes::FILE_COLUMN, row_changes::POSITION_COLUMN, row_changes::INSERT_COLUMN];
            with_columns(rows, names.into_iter().zip([file, position, inserts]).collect())
        };
        let mut batches = Vec::new();
        for found in self.query(&source, &format!("SELECT * FROM t WHERE {condition}")).await {
            batches.push(changes(
                &found.project(&[0, 1, 2]).unwrap(),
                found["_file"].clone(),
                found["_pos"].clone(),
                false,
            ));
        }
        let (files, positions) =
            (StringViewArray::new_null(inserted.len()), Int64Array::new_null(inserted.len()));
        batches.push(changes(&batch(inserted), Arc::new(files), Arc::new(positions), true));
        row_changes::mark(&mut job.sink);
        self.stage(job, &batches).await
    }

    /// Stages the job of a procedure.
    pub async fn call(&self, procedure: &str, arguments: &[(&str, &str)]) -> StagedJob {
        let planned =
            procedures::plan(&self.env, procedure, self.descriptor.clone(), options(arguments)).await;
        let ProcedureJob { source, sink } = planned.unwrap();
        let job = StagedJob { sink, ..self.job() };
        let Some(source) = source else { return job };
        let mut writer = self.writer(&job, &batch(&[]), false).await;
        for batch in self.query(&source, "SELECT * FROM t").await {
            writer.write(batch).await.unwrap();
        }
        StagedJob { committables: Vec::from_iter(writer.finish().await.unwrap().committable), ..job }
    }

    pub async fn expire_all(&self) {
        let job = self.call("expire_snapshots", &[("older_than", &i64::MAX.to_string())]).await;
        self.commit(&job).await.unwrap();
    }

    pub async fn session(&self, table: &TableDescriptor) -> SessionContext {
        let registry = ConnectorRegistry::new(CONNECTORS, ConnectorsConfig::default()).unwrap();
        let config = SessionConfig::new()
            .with_target_partitions(2)
            .with_extension(Arc::new(BatchJob))
            .with_extension(Arc::new(ConnectorReader(registry)));
        let session = SessionContext::new_with_config_rt(config, Arc::clone(&self.env.runtime));
        let schema = sql_type::schema(&table.readable_columns().cloned().collect::<Vec<_>>()).unwrap();
        let provider = IcebergConnector.table_provider(&self.env, table, Arc::new(schema)).await.unwrap();
        session.register_table("t", provider).unwrap();
        session
    }

    async fn query(&self, table: &TableDescriptor, query: &str) -> Vec<RecordBatch> {
        self.session(table).await.sql(query).await.unwrap().collect().await.unwrap()
    }

    /// Returns the table's rows in order.
    pub async fn rows(&self) -> Vec<Row> {
        let mut rows: Vec<_> =
            self.query(&self.descriptor, "SELECT * FROM t").await.iter().flat_map(rows_of).collect();
        rows.sort_unstable();
        rows
    }
}
