//! A stream of rows, and what can be done to it without keys.

use std::{cell::RefCell, marker::PhantomData, rc::Rc, sync::Arc, time::Duration};

use anyhow::{Result, ensure};
use arrow::array::{BooleanArray, RecordBatch};
use thalweg_plan::program::Distribution;
use thalweg_row::{Row, Timestamp, describe};
use thalweg_table::Table;

use crate::{
    context::{Context, OutputTag},
    either::Either,
    graph::{ExchangeInput, Graph, Node, NodeInput, NodeState, Port, Statement, clones, short_name},
    rows::has_fields,
    script::FORWARD,
    sql_text::{are_positional, column_list, columns, own_name, quoted, table_name},
    step::Step,
    steps::{
        AssignTime, AsyncMap, AsyncOptions, BroadcastState, Filter, FilterBatches, Identity, MapBatches,
        RowByRow, SinkStep, WithBroadcast,
    },
    traits::Sink,
    window::millis,
};

/// The longest delay that a SQL interval holds.
const WATERMARK_DELAY_MAX: Duration = Duration::from_secs(999_999 * 86_400);

/// A stream of rows of the type `T`. It is Flink's `DataStream`.
///
/// The methods only describe the job. Each subtask calls its own clone of a closure, on a worker. A stream may be
/// read any number of times, and each reader gets all rows.
#[must_use = "end a stream with `insert_into`, `print` or `sink`"]
pub struct Stream<T> {
    pub(crate) graph: Rc<RefCell<Graph>>,
    pub(crate) port: Port,
    /// The node that `name` and `uid` apply to.
    named: usize,
    row_type: PhantomData<fn() -> T>,
}

/// How far watermarks stay behind the event times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WatermarkStrategy {
    delay: Duration,
}

impl WatermarkStrategy {
    /// Expects that event times never go back within a split.
    pub fn monotonous() -> Self {
        Self::bounded_out_of_orderness(Duration::ZERO)
    }

    /// Expects no row to be more than `delay` behind the latest of its split.
    pub fn bounded_out_of_orderness(delay: Duration) -> Self {
        Self { delay: delay.min(WATERMARK_DELAY_MAX) }
    }
}

/// A state of the type `B` that every subtask builds from all rows of a stream.
#[must_use = "pass it to `process_with`"]
pub struct Broadcast<B> {
    pub(crate) port: Port,
    pub(crate) state: Arc<dyn Fn() -> BroadcastState<B> + Send + Sync>,
}

impl<T> Clone for Stream<T> {
    fn clone(&self) -> Self {
        Self { graph: Rc::clone(&self.graph), port: self.port.clone(), ..*self }
    }
}

impl<T: Row> Stream<T> {
    /// Emits one row for each.
    #[track_caller]
    pub fn map<U: Row>(&self, mut function: impl FnMut(T) -> U + Clone + Send + 'static) -> Stream<U> {
        self.row_by_row("map", move |row, context| {
            context.emit(function(row));
            Ok(())
        })
    }

    /// Like [`Self::map`], for a function whose error fails the task.
    #[track_caller]
    pub fn try_map<U: Row>(
        &self,
        mut function: impl FnMut(T) -> Result<U> + Clone + Send + 'static,
    ) -> Stream<U> {
        self.row_by_row("try_map", move |row, context| function(row).map(|row| context.emit(row)))
    }

    /// Keeps the rows for which the function returns `true`.
    #[track_caller]
    pub fn filter(&self, keeps: impl FnMut(&T) -> bool + Clone + Send + 'static) -> Self {
        let keeps = clones(keeps);
        self.chain("filter", self.port.has_time, move || Filter(keeps(), PhantomData))
    }

    /// Emits any number of rows for each.
    #[track_caller]
    pub fn flat_map<I>(&self, mut function: impl FnMut(T) -> I + Clone + Send + 'static) -> Stream<I::Item>
    where
        I: IntoIterator<Item: Row>,
    {
        self.row_by_row("flat_map", move |row, context| {
            function(row).into_iter().for_each(|row| context.emit(row));
            Ok(())
        })
    }

    /// Calls a function that sees the time and can emit to side outputs. For state and timers, see
    /// [`KeyedStream::process`](crate::KeyedStream::process).
    #[track_caller]
    pub fn process<U: Row>(
        &self,
        function: impl FnMut(T, &mut Context<U>) -> Result<()> + Clone + Send + 'static,
    ) -> Stream<U> {
        let stream = self.row_by_row("process", function);
        self.graph.borrow_mut().nodes[stream.named].has_side_outputs = true;
        stream
    }

    /// Emits one row for each, from a function that waits for something else, such as a database. Many calls run
    /// at once on a Tokio runtime, and the rows keep their order.
    #[track_caller]
    pub fn async_map<U: Row, Fut>(
        &self,
        options: AsyncOptions,
        function: impl FnMut(T) -> Fut + Clone + Send + 'static,
    ) -> Stream<U>
    where
        T: Clone,
        Fut: Future<Output = Result<U>>,
    {
        let function = clones(function);
        self.chain("async_map", self.port.has_time, move || AsyncMap(function(), options, PhantomData))
    }

    /// Converts whole Arrow batches, whose columns are the fields of `T` and of `U`. The result may have any number
    /// of rows. Their event time is the timestamp field of `U`, as for a query.
    #[track_caller]
    pub fn map_batches<U: Row>(
        &self,
        function: impl FnMut(RecordBatch) -> Result<RecordBatch> + Clone + Send + 'static,
    ) -> Stream<U> {
        let function = clones(function);
        self.chain("map_batches", U::event_time_field().is_some(), move || {
            MapBatches::<T, U, _>(function(), PhantomData)
        })
    }

    /// Keeps the rows of each Arrow batch for which the function returns `true`.
    #[track_caller]
    pub fn filter_batches(
        &self,
        keeps: impl FnMut(&RecordBatch) -> Result<BooleanArray> + Clone + Send + 'static,
    ) -> Self {
        let keeps = clones(keeps);
        self.chain("filter_batches", self.port.has_time, move || FilterBatches::<T, _>(keeps(), PhantomData))
    }

    /// Gives each row an event time, and replaces the stream's watermarks with ones that follow those times.
    #[track_caller]
    pub fn assign_watermarks(
        &self,
        strategy: WatermarkStrategy,
        time: impl FnMut(&T) -> Timestamp + Clone + Send + 'static,
    ) -> Self {
        let (time, input) =
            (clones(time), ExchangeInput::new(vec![self.port.clone()], Distribution::Forward));
        let node = Node::new("assign_watermarks", NodeInput::Exchange(input), move || {
            AssignTime(time(), PhantomData)
        });
        Self::of(&self.graph, Node { watermark_delay_ms: Some(millis(strategy.delay)), ..node }, true)
            .in_new_operator()
    }

    /// Returns the rows that the step which made this stream has emitted to a side output.
    #[track_caller]
    pub fn side_output<S: Row>(&self, tag: OutputTag<S>) -> Stream<S> {
        if !self.graph.borrow().nodes[self.named].has_side_outputs {
            self.graph.borrow_mut().refuse("`side_output` must directly follow `process` or a window");
        }
        let port = Port { tag: Some(tag.tag()), ..Port::new::<S>(self.named, self.port.has_time) };
        Stream { graph: Rc::clone(&self.graph), port, named: self.named, row_type: PhantomData }
    }

    /// Returns the rows of both streams, in no particular order.
    #[track_caller]
    pub fn union(&self, other: &Self) -> Self {
        let input = ExchangeInput::new(vec![self.port.clone(), other.port.clone()], Distribution::Forward);
        let node = Node::new("union", NodeInput::Exchange(input), || Identity);
        Self::of(&self.graph, node, self.port.has_time && other.port.has_time)
    }

    /// Like [`Self::union`], for streams of different types.
    #[track_caller]
    pub fn connect<R: Row>(&self, other: &Stream<R>) -> Stream<Either<T, R>> {
        self.map(Either::Left).name("connect").union(&other.map(Either::Right).name("connect"))
    }

    /// Spreads the batches over all subtasks, as after a source with few splits.
    #[track_caller]
    pub fn rebalance(&self) -> Self {
        let input = ExchangeInput::new(vec![self.port.clone()], Distribution::Rebalance);
        Self::of(
            &self.graph,
            Node::new("rebalance", NodeInput::Exchange(input), || Identity),
            self.port.has_time,
        )
    }

    /// Makes this stream the input of a broadcast state. Every subtask starts with the default, and calls `update`
    /// for every row. The stream holds no watermark back.
    pub fn broadcast<B: Row + Default>(
        &self,
        update: impl FnMut(&mut B, T) + Clone + Send + 'static,
    ) -> Broadcast<B> {
        let update = clones(update);
        Broadcast { port: self.port.clone(), state: Arc::new(move || BroadcastState::new(update())) }
    }

    /// Like [`Self::process`], for a function that reads a broadcast state.
    #[track_caller]
    pub fn process_with<B: Row + Default, U: Row>(
        &self,
        broadcast: &Broadcast<B>,
        function: impl FnMut(T, &B, &mut Context<U>) -> Result<()> + Clone + Send + 'static,
    ) -> Stream<U> {
        let (function, state, mut fields) = (clones(function), Arc::clone(&broadcast.state), Vec::new());
        describe::<B>("broadcast", false, &mut fields);
        let input = ExchangeInput::new(vec![self.port.clone()], Distribution::Forward);
        let input = NodeInput::Exchange(ExchangeInput { broadcast: Some(broadcast.port.clone()), ..input });
        let node = Node::new("process_with", input, move || WithBroadcast(function(), state(), PhantomData));
        let state =
            NodeState { function: "a function with broadcast state".to_owned(), key_type: None, fields };
        Stream::of(
            &self.graph,
            Node { state: Some(state), has_side_outputs: true, ..node },
            self.port.has_time,
        )
    }

    /// Names the step that made this stream, for plans and errors.
    pub fn name(self, name: &str) -> Self {
        self.graph.borrow_mut().nodes[self.named].name = Some(name.to_owned());
        self
    }

    /// Sets the id under which savepoints keep the state of the step that made this stream. With it, the step finds
    /// its state however the rest of the program changes.
    pub fn uid(self, uid: &str) -> Self {
        self.graph.borrow_mut().nodes[self.named].uid = Some(uid.to_owned());
        self
    }

    /// Writes the rows to a table. A struct's fields go to the columns of their names, and a tuple's by position.
    pub fn insert_into(&self, table: &str) -> Result<()> {
        ensure!(!table.trim().is_empty(), "`insert_into` needs the name of a table");
        let (view, columns) = (self.own_view(None), columns::<T>());
        let names: Vec<_> = columns.iter().map(|column| quoted(column.name())).collect();
        let list = if are_positional(&columns) { String::new() } else { format!(" ({})", names.join(", ")) };
        self.graph
            .borrow_mut()
            .inserts
            .push(format!("INSERT INTO {}{list} SELECT * FROM {view}", table_name(table)));
        Ok(())
    }

    /// Prints the rows on the workers' standard output.
    pub fn print(&self) -> Result<()> {
        let table = own_name(&format!("print {}", self.graph.borrow().inserts.len()));
        let create =
            format!("CREATE TEMPORARY TABLE {table} ({}) WITH ('connector' = 'print')", column_list::<T>());
        self.graph.borrow_mut().statements.push(Statement::Sql(create));
        self.insert_into(&table)
    }

    /// Gives the rows to the program's own sink.
    #[track_caller]
    pub fn sink<S: Sink<T>>(&self, sink: S) -> Result<()> {
        let (sink, input) = (clones(sink), NodeInput::Chained(self.port.clone()));
        let node = Node::new(short_name::<S>(), input, move || SinkStep(sink(), PhantomData));
        self.graph.borrow_mut().add(Node { is_sink: true, ..node });
        Ok(())
    }

    /// Lets SQL read the rows as a temporary view, which has a column for each field.
    pub fn create_view(&self, name: &str) {
        self.add_view(table_name(name), None);
    }

    /// Like [`Self::create_view`], with the event time as the time attribute `time`. That takes the place of a field
    /// of the same name.
    #[track_caller]
    pub fn create_view_with_time(&self, name: &str, time: &str) {
        self.add_view(table_name(name), Some(time));
    }

    /// Returns the rows for the Table API.
    pub fn to_table(&self) -> Table {
        Table::from_sql(format!("SELECT * FROM {}", self.own_view(None)))
    }

    /// Like [`Self::to_table`], with a time attribute as in [`Self::create_view_with_time`].
    #[track_caller]
    pub fn to_table_with_time(&self, time: &str) -> Table {
        Table::from_sql(format!("SELECT * FROM {}", self.own_view(Some(time))))
    }

    /// Adds a node whose main output is the stream.
    pub(crate) fn of(graph: &Rc<RefCell<Graph>>, node: Node, has_time: bool) -> Self {
        let named = graph.borrow_mut().add(node);
        Self { graph: Rc::clone(graph), port: Port::new::<T>(named, has_time), named, row_type: PhantomData }
    }

    /// Ends an operator to which no step can be chained.
    #[track_caller]
    pub(crate) fn in_new_operator(self) -> Self {
        let input = NodeInput::Exchange(ExchangeInput::new(vec![self.port.clone()], Distribution::Forward));
        Self {
            named: self.named,
            ..Self::of(&self.graph, Node::new(FORWARD, input, || Identity), self.port.has_time)
        }
    }

    #[track_caller]
    pub(crate) fn chain<U: Row, S: Step + 'static>(
        &self,
        kind: &str,
        has_time: bool,
        step: impl Fn() -> S + Send + Sync + 'static,
    ) -> Stream<U> {
        Stream::of(&self.graph, Node::new(kind, NodeInput::Chained(self.port.clone()), step), has_time)
    }

    #[track_caller]
    pub(crate) fn row_by_row<U: Row>(
        &self,
        kind: &str,
        function: impl FnMut(T, &mut Context<U>) -> Result<()> + Clone + Send + 'static,
    ) -> Stream<U> {
        let function = clones(function);
        self.chain(kind, self.port.has_time, move || RowByRow(function(), PhantomData))
    }

    /// Lets `name`, `uid` and `side_output` apply to the step that made `earlier`.
    pub(crate) fn named_like<E>(self, earlier: &Stream<E>) -> Self {
        Self { named: earlier.named, ..self }
    }

    #[track_caller]
    fn own_view(&self, time: Option<&str>) -> String {
        let name = own_name(&format!("stream {}", self.graph.borrow().statements.len()));
        self.add_view(name.clone(), time);
        name
    }

    #[track_caller]
    fn add_view(&self, name: String, time: Option<&str>) {
        let (mut graph, port, time_name) =
            (self.graph.borrow_mut(), self.port.clone(), time.map(str::to_owned));
        if time.is_some() && !port.has_time {
            graph.refuse(NO_EVENT_TIME);
        }
        graph.statements.push(Statement::View {
            name,
            port,
            columns: columns::<T>(),
            has_fields: has_fields::<T>(),
            time_name,
        });
    }
}

pub const NO_EVENT_TIME: &str = "the stream has no event time: call `assign_watermarks`, or read a query into a row \
                                 type with one timestamp, or with one that is marked `#[row(event_time)]`";
