//! A stand-in for the SQL planner. Each line of a script, such as `batch 2 3 100`, becomes one job.
//!
//! Fragments have no plan. A task reads how much work to simulate from its fragment's `display` string.

use async_trait::async_trait;
use bytes::Bytes;
use thalweg_graph::{
    BUILD_ID, EdgeId, Fragment, JobEdge, JobGraph, JobId, JobVertex, Options, RuntimeMode, SqlError,
    VertexId, VertexOutput,
    adaptivity::Adaptivity,
    exchange::{ExchangeKind, Partitioning},
    options,
    sql_error::SqlErrorCode,
    table::{SinkDescriptor, TableDescriptor, TablePath},
};
use thalweg_scheduler::{Planner, Script, ScriptStatement, StatementOutcome};

use crate::{event::Event, world::World};

/// One parsed statement of a simulated script.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Work {
    /// `batch P C MS`: P producers feed C consumers through a blocking exchange. Each task takes about MS
    /// milliseconds. The consumers' input may be merged or split, and a slow task gets a second attempt.
    Batch { producers: u32, consumers: u32, work_ms: u64 },
    /// `stream P C ROWS`: P sources feed C sinks through a pipelined exchange. If C is 0, each source is also
    /// a sink. Each shard has ROWS rows.
    Stream { sources: u32, sinks: u32, rows: u64 },
}

impl Work {
    fn parse(statement: &str) -> Option<Self> {
        let mut words = statement.split(' ');
        let kind = words.next()?;
        let mut number = || words.next()?.parse::<u64>().ok();
        let (first, second, third) = (number()? as u32, number()? as u32, number()?);
        match kind {
            "batch" => Some(Work::Batch { producers: first, consumers: second, work_ms: third }),
            "stream" => Some(Work::Stream { sources: first, sinks: second, rows: third }),
            _ => None,
        }
    }

    fn graph(self, job: JobId, statement: &str, options: &Options) -> JobGraph {
        let (mode, parallelisms, display, kind) = match self {
            Work::Batch { producers, consumers, work_ms } => (
                RuntimeMode::Batch,
                vec![producers, consumers],
                format!("work {work_ms}"),
                ExchangeKind::Blocking,
            ),
            Work::Stream { sources, sinks: 0, rows } => {
                (RuntimeMode::Streaming, vec![sources], format!("rows {rows}"), ExchangeKind::Pipelined)
            }
            Work::Stream { sources, sinks, rows } => (
                RuntimeMode::Streaming,
                vec![sources, sinks],
                format!("rows {rows}"),
                ExchangeKind::Pipelined,
            ),
        };
        let mut parallelisms = parallelisms;
        if let Ok(set @ 1..) = options.get(&options::PARALLELISM_DEFAULT) {
            parallelisms.fill(set);
        }
        let last = parallelisms.len() - 1;
        let vertices = parallelisms.iter().enumerate().map(|(position, parallelism)| JobVertex {
            id: VertexId(position as u32),
            name: format!("v{position}"),
            parallelism: *parallelism,
            fragment: Fragment {
                mode,
                plan: Bytes::new(),
                display: display.clone(),
                partitions: *parallelism,
            },
            sources: Vec::new(),
            output: if position == last { VertexOutput::Sink(Box::new(sink())) } else { VertexOutput::Edges },
            deterministic: true,
            estimated_bytes: None,
        });
        let edges = (0..last as u32).map(|position| JobEdge {
            id: EdgeId(position),
            source: VertexId(position),
            target: VertexId(position + 1),
            partitioning: Partitioning::Hash { expressions: Vec::new(), display: "key".to_owned() },
            kind,
        });
        let mut graph = JobGraph {
            job,
            name: statement.to_owned(),
            build_id: BUILD_ID.to_owned(),
            mode,
            vertices: vertices.collect(),
            edges: edges.collect(),
            options: options.clone(),
            statement: statement.to_owned(),
            result_columns: None,
            slot_tables: Vec::new(),
        };
        if mode == RuntimeMode::Batch {
            let producer = Adaptivity { may_speculate: true, may_repeat: true, ..Adaptivity::default() };
            let consumer = Adaptivity { may_merge: true, splittable: vec![EdgeId(0)], ..producer.clone() };
            graph.set_adaptivity(&[producer, consumer]);
        }
        graph
    }
}

fn sink() -> SinkDescriptor {
    let path = TablePath { catalog: "c".to_owned(), database: "d".to_owned(), table: "t".to_owned() };
    SinkDescriptor {
        table: TableDescriptor {
            path,
            columns: Vec::new(),
            metadata: Vec::new(),
            partition_keys: Vec::new(),
            primary_key: Vec::new(),
            options: Default::default(),
        },
        overwrite: false,
        static_partition: Default::default(),
    }
}

/// Plans simulated scripts. In a scheduled script, the schedule's name and fire time follow the three
/// numbers.
pub struct SimPlanner(pub World);

impl Planner for SimPlanner {
    fn open(&self, script: &str, options: &Options, _: u32) -> Result<Box<dyn Script>, SqlError> {
        let statements = script.lines().zip(1..).map(|(text, line)| {
            Work::parse(text)
                .ok_or_else(|| SqlError::new(SqlErrorCode::Syntax, format!("not a job: {text}")))?;
            Ok(ScriptStatement { text: text.to_owned(), makes_job: true, is_query: false, line })
        });
        let statements = statements.collect::<Result<_, SqlError>>()?;
        Ok(Box::new(SimScript { world: self.0.clone(), statements, options: options.clone() }))
    }
}

struct SimScript {
    world: World,
    statements: Vec<ScriptStatement>,
    options: Options,
}

#[async_trait]
impl Script for SimScript {
    fn statements(&self) -> &[ScriptStatement] {
        &self.statements
    }

    fn set_parallelism(&mut self, parallelism: u32) {
        self.options.0.insert(options::PARALLELISM_DEFAULT.name.to_owned(), parallelism.to_string());
    }

    async fn run(&mut self, index: usize, job: JobId) -> Result<StatementOutcome, SqlError> {
        let text = &self.statements[index].text;
        let work = Work::parse(text).ok_or_else(|| SqlError::new(SqlErrorCode::Internal, "it was parsed"))?;
        let mut of_schedule = text.split(' ').skip(4);
        if let (Some(schedule), Some(time)) = (of_schedule.next(), of_schedule.next()) {
            let (schedule, time) = (schedule.to_owned(), time.parse().unwrap_or_default());
            self.world.record(Event::Planned { job, schedule, time });
        }
        Ok(StatementOutcome::Job(Box::new(work.graph(job, text, &self.options))))
    }
}
