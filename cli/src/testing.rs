//! Tests for programs. A [`Harness`] drives some steps row by row, and a [`TestRun`] runs a whole program.

use std::{
    fmt::Write as _,
    fs::{self, File},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

use anyhow::{Context as _, Result};
use parquet::arrow::ArrowWriter;
use tempfile::TempDir;
use thalweg_client::client::Client;
use thalweg_graph::{Options, options, parameters};
use thalweg_program::{Env, Program, Row, column_list, from_batch, literal, table_name, to_batch};
pub use thalweg_program::{Harness, HarnessSnapshot};
use tokio::runtime::{Builder, Runtime};

/// Runs a program to its end in this process, with some of its tables replaced by rows.
///
/// With bounded inputs the program runs as a batch job, unless [`Self::streaming`] is called. Use it in a plain
/// `#[test]`, since it has its own Tokio runtime.
#[must_use = "call `run`"]
pub struct TestRun {
    program: Program,
    options: Options,
    /// Creates the temporary tables that hide the program's own, or is the first error.
    tables: Result<(TempDir, String)>,
}

/// The tables of a [`TestRun`] that has finished.
pub struct TestResult {
    client: Client,
    runtime: Runtime,
    _folder: TempDir,
}

impl TestRun {
    /// Prepares a run of the function that the program gives to [`program`](crate::program()).
    pub fn new(build: impl Fn(&Env) -> Result<()> + Send + Sync + 'static) -> Self {
        // Tests run side by side, and a worker finds a program by its name.
        static RUNS: AtomicU64 = AtomicU64::new(1);
        let program = Program::new(&format!("test {}", RUNS.fetch_add(1, Relaxed)), build);
        let options = Options::from_iter([(options::RESTART_STRATEGY.name, "none")]);
        Self {
            program,
            options,
            tables: tempfile::tempdir().map(|folder| (folder, String::new())).map_err(Into::into),
        }
    }

    /// Sets an option, like `-D`.
    pub fn option(mut self, name: &str, value: &str) -> Self {
        self.options.0.insert(name.to_owned(), value.to_owned());
        self
    }

    /// Sets a parameter, like `-P`.
    pub fn parameter(self, name: &str, value: &str) -> Self {
        self.option(&format!("{}{name}", parameters::PREFIX), value)
    }

    /// Runs the program as a streaming job.
    pub fn streaming(self) -> Self {
        self.option(options::RUNTIME_MODE.name, "STREAMING")
    }

    /// Replaces a table with these rows. If `T` has an event time, the table has a watermark just behind it.
    pub fn input<T: Row>(self, table: &str, rows: impl IntoIterator<Item = T>) -> Self {
        let mut columns = column_list::<T>();
        if let Some(time) = T::event_time_field().map(|name| table_name(&format!("`{name}`"))) {
            // A time attribute has at most three digits after the second.
            for kind in ["TIMESTAMP", "TIMESTAMP_LTZ"] {
                columns = columns.replace(&format!("{time} {kind}(6)"), &format!("{time} {kind}(3)"));
            }
            let _ = write!(columns, ", WATERMARK FOR {time} AS {time} - INTERVAL '0.001' SECOND");
        }
        self.with_table(table, &columns, Vec::from_iter(rows))
    }

    /// Replaces a table with an empty one that the program can insert into.
    pub fn output<T: Row>(self, table: &str) -> Self {
        self.with_table::<T>(table, &column_list::<T>(), Vec::new())
    }

    /// Runs the program until its job ends.
    pub fn run(self) -> Result<TestResult> {
        let (folder, tables) = self.tables?;
        let (_registration, script) = (self.program.register(), self.program.script(&self.options, None)?);
        let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let mut client = runtime.block_on(Client::embedded(self.options.overridden_by(&script.options)))?;
        runtime.block_on(client.sql(&format!("{tables}{script}")))?;
        Ok(TestResult { client, runtime, _folder: folder })
    }

    fn with_table<T: Row>(mut self, table: &str, columns: &str, rows: Vec<T>) -> Self {
        self.tables = self.tables.and_then(|(folder, mut tables)| {
            let path = folder.path().join(format!("table-{}", tables.len()));
            fs::create_dir(&path)?;
            if !rows.is_empty() {
                let batch = to_batch(&rows).with_context(|| format!("the rows of `{table}` are invalid"))?;
                let mut writer =
                    ArrowWriter::try_new(File::create(path.join("rows.parquet"))?, batch.schema(), None)?;
                writer.write(&batch)?;
                writer.close()?;
            }
            let options = format!(
                "'connector' = 'filesystem', 'format' = 'parquet', 'path' = {}",
                literal(&path.to_string_lossy())
            );
            writeln!(tables, "CREATE TEMPORARY TABLE {} ({columns}) WITH ({options});", table_name(table))?;
            Ok((folder, tables))
        });
        self
    }
}

impl TestResult {
    /// Returns the rows of a table, in no particular order.
    pub fn rows<T: Row>(&mut self, table: &str) -> Result<Vec<T>> {
        self.query(&format!("SELECT * FROM {}", table_name(table)))
    }

    /// Returns the result of a query over the program's tables, as a batch job gives it.
    pub fn query<T: Row>(&mut self, query: &str) -> Result<Vec<T>> {
        let script = format!("SET '{}' = 'BATCH';\n{query}", options::RUNTIME_MODE.name);
        let batches = self.runtime.block_on(self.client.sql(&script))?;
        Ok(batches.iter().map(from_batch).collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
    }
}
