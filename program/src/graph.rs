//! What a program's calls have recorded: its steps, and its SQL statements.

use std::{panic::Location, sync::Arc};

use anyhow::Result;
use arrow::datatypes::{DataType, Fields};
use parking_lot::Mutex;
use thalweg_functions::runtime::Instance;
use thalweg_graph::{Options, function::Description};
use thalweg_plan::program::Distribution;
use thalweg_row::Row;
use thalweg_subprocess::Progress;
use thalweg_worker::program::UserOperator;

use crate::step::{Step, StepFactory, Tag};

#[derive(Default)]
pub struct Graph {
    /// A node reads only earlier ones.
    pub nodes: Vec<Node>,
    pub statements: Vec<Statement>,
    pub inserts: Vec<String>,
    /// The options that the program has set.
    pub options: Options,
    /// The first mistake in a call that returns no `Result`.
    pub fault: Option<String>,
}

pub struct Node {
    /// The method that has added the node, or the type of its function.
    pub kind: String,
    pub name: Option<String>,
    pub uid: Option<String>,
    pub location: &'static Location<'static>,
    pub input: NodeInput,
    pub step: StepFactory,
    pub state: Option<NodeState>,
    /// Whether the step writes to the outside, and so must run even if nothing reads it.
    pub is_sink: bool,
    pub has_side_outputs: bool,
    /// If the node generates watermarks, how far they are behind the event time.
    pub watermark_delay_ms: Option<i64>,
}

/// Where a node gets its rows. All but a `Chained` one start an operator.
pub enum NodeInput {
    Source(SourceNode),
    Query(QueryInput),
    Chained(Port),
    Exchange(ExchangeInput),
}

pub struct SourceNode {
    pub row_type: DataType,
    pub is_bounded: bool,
    pub splits: Box<dyn Fn() -> Result<Vec<String>> + Send + Sync>,
    pub open: Box<dyn Fn(Arc<Progress>) -> Box<dyn UserOperator> + Send + Sync>,
}

pub struct QueryInput {
    pub view: String,
    pub columns: Fields,
    /// Whether the row is a struct of the columns, and not the only column itself.
    pub has_fields: bool,
    pub time: Option<usize>,
    /// Whether the query may retract rows. A row is then a tuple with its weight.
    pub is_changelog: bool,
}

pub struct ExchangeInput {
    /// Their union is the input.
    pub ports: Vec<Port>,
    pub distribution: Distribution,
    pub broadcast: Option<Port>,
    pub needs_watermarks: bool,
    pub is_sorted: bool,
}

impl ExchangeInput {
    pub fn new(ports: Vec<Port>, distribution: Distribution) -> Self {
        Self { ports, distribution, broadcast: None, needs_watermarks: false, is_sorted: false }
    }
}

/// One output of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Port {
    pub node: usize,
    pub tag: Option<Tag>,
    pub row_type: DataType,
    pub key_type: Option<DataType>,
    pub has_time: bool,
}

impl Port {
    pub fn new<T: Row>(node: usize, has_time: bool) -> Self {
        Self { node, tag: None, row_type: T::data_type(), key_type: None, has_time }
    }
}

pub struct NodeState {
    /// What gives the state its meaning.
    pub function: String,
    pub key_type: Option<DataType>,
    pub fields: Vec<String>,
}

/// A statement of the script before its job.
pub enum Statement {
    Sql(String),
    Function(FunctionNode),
    /// A view of a stream's rows.
    View {
        name: String,
        port: Port,
        columns: Fields,
        has_fields: bool,
        time_name: Option<String>,
    },
}

/// A function for the program's SQL.
pub struct FunctionNode {
    pub name: String,
    pub description: Description,
    pub open: Box<dyn Fn(Arc<Progress>) -> Box<dyn Instance> + Send + Sync>,
}

impl Node {
    /// Creates a node at the place in the user's code that the caller was called from.
    #[track_caller]
    pub fn new<S: Step + 'static>(
        kind: &str,
        input: NodeInput,
        step: impl Fn() -> S + Send + Sync + 'static,
    ) -> Self {
        Self::with_resources(kind, input, Box::new(move |_| Box::new(step())))
    }

    #[track_caller]
    pub fn with_resources(kind: &str, input: NodeInput, step: StepFactory) -> Self {
        let (kind, location) = (kind.to_owned(), Location::caller());
        Self {
            kind,
            name: None,
            uid: None,
            location,
            input,
            step,
            state: None,
            is_sink: false,
            has_side_outputs: false,
            watermark_delay_ms: None,
        }
    }

    pub fn name(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.kind)
    }

    /// Returns what errors call the node.
    pub fn description(&self) -> String {
        format!("`{}` at {}:{}", self.name(), self.location.file(), self.location.line())
    }
}

impl Graph {
    pub fn add(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Notes a mistake in the user's call, which fails the program before it starts.
    #[track_caller]
    pub fn refuse(&mut self, why: &str) {
        let location = Location::caller();
        self.fault.get_or_insert_with(|| format!("{}:{}: {why}", location.file(), location.line()));
    }
}

/// Returns a function that gives each subtask its own clone of the user's value, which need not be `Sync`.
pub fn clones<T: Clone + Send>(value: T) -> impl Fn() -> T + Send + Sync {
    let value = Mutex::new(value);
    move || value.lock().clone()
}

/// Returns a type's name without its modules and arguments.
pub fn short_name<T>() -> &'static str {
    let path = std::any::type_name::<T>().split('<').next().unwrap_or_default();
    path.rsplit("::").next().unwrap_or(path)
}
