//! Runs Flink SQL from a Rust program, in the same process or on a cluster. Start with [`Client`].
//! For the DataStream API, start with [`stream::Env`].
//!
//! ```no_run
//! # async fn example() -> anyhow::Result<()> {
//! use thalweg::{Client, Options};
//!
//! let mut client = Client::embedded(Options::default()).await?;
//! let batches = client.sql("SELECT id, id * 2 FROM (VALUES (1), (2)) AS t (id)").await?;
//! assert_eq!(batches.iter().map(|batch| batch.num_rows()).sum::<usize>(), 2);
//! # Ok(())
//! # }
//! ```
//!
//! All features are on by default. A program that only runs SQL may turn them off:
//!
//! | Feature | Adds |
//! | --- | --- |
//! | `cli` | The `thalweg` binary, and the modules of its commands, configuration, logging and shell |
//! | `kubernetes` | Clusters on Kubernetes, for those commands |
//! | `kafka`, `jdbc`, `mongodb` | The connectors of these names |
//! | `oracle` | Oracle's driver for `jdbc` |
//! | `elasticsearch` | The sink for Elasticsearch and OpenSearch |
//!
//! The `thalweg-*` crates are internal. This crate exports what a program needs of them.

// Modules are listed lowest first; a module uses only those above it.
mod external_systems;
pub mod yarn;
#[cfg(feature = "cli")]
mod hosted;
#[cfg(feature = "cli")]
mod migrate;
#[cfg(feature = "cli")]
pub mod command;
#[cfg(feature = "cli")]
mod program;
pub mod testing;
pub mod connector;

pub use arrow;
pub use chrono;
#[cfg(feature = "cli")]
pub use program::{main, program};
pub use thalweg_adapters::{
    checkpoint_files, connectors, job_id, script_planner, shared_files, table_committer,
};
pub use thalweg_client::{
    backend,
    client::{self, Client, Execution},
    embedded, rows,
};
pub use thalweg_connectors::ConnectorRegistry;
#[cfg(feature = "cli")]
pub use thalweg_console::{output, progress, report, runner, shell, terminal};
pub use thalweg_graph::{Failure, FailureKind, JobId, JobStatus, Options, SqlError, options};
#[cfg(feature = "cli")]
pub use thalweg_local::{config, logging};
pub use thalweg_plan::functions::zone::Zone;
pub use thalweg_process::{interrupt, large_buffers, memory, resident};
#[doc(hidden)]
pub use thalweg_row as row;
pub use thalweg_scheduler::{JobProgress, LogRing, diagnosis::Diagnosis, view::VertexEventTime};
pub use thalweg_sql::{Session, Statement, StatementKind};
pub use thalweg_table as table;
pub use thalweg_worker::WorkerConfig;

/// The DataStream API. Start with [`program`] and [`stream::Env`].
pub mod stream {
    pub use thalweg_program::{
        AfterMatchSkip, Aggregate, AsyncOptions, Broadcast, Change, ComputeFunction, Context, Decimal,
        Either, Env, Function, Key, KeyedContext, KeyedProcess, KeyedStream, Match, OutputTag, Pattern,
        PatternStream, Row, Sink, Source, SplitStatus, Stream, Timer, Timestamp, Trigger, Vertex,
        WatermarkStrategy, Window, Windowed, WindowedStream, Windows, from_batch, to_batch,
    };
}

/// Runs a client's jobs on a cluster, and administers the cluster, through its REST API.
pub mod remote {
    pub use http::Method;
    pub use thalweg_client::remote::{AdminClient, Remote, Rest, ScriptJob};

    pub use thalweg_scheduler::{MemberAddress, QuorumStatus, log_ring::MergedLog};

    /// The earlier name of [`AdminClient`].
    pub type Operator = AdminClient;
}

/// Makes the manual's Rust example a test.
#[cfg(doctest)]
#[doc = include_str!("../../docs/getting-started.md")]
struct GettingStarted;

#[cfg(doctest)]
#[doc = include_str!("../../docs/connectors/your-own.md")]
struct YourOwnConnector;

#[cfg(doctest)]
#[doc = include_str!("../../docs/programs/table-api.md")]
struct TableApi;

#[cfg(doctest)]
#[doc = include_str!("../../docs/programs/README.md")]
#[doc = include_str!("../../docs/programs/datastream.md")]
#[doc = include_str!("../../docs/programs/state.md")]
#[doc = include_str!("../../docs/programs/patterns.md")]
#[doc = include_str!("../../docs/programs/pregel.md")]
#[doc = include_str!("../../docs/programs/testing.md")]
struct Programs;
