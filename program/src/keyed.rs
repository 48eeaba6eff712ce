//! A stream whose rows are partitioned by key, and what can be done with state for each key.

use std::{cell::RefCell, marker::PhantomData, rc::Rc, sync::Arc, time::Duration};

use arrow::array::RecordBatch;
use thalweg_plan::program::Distribution;
use thalweg_row::{Row, describe};
use thalweg_worker::state::keyed::Key;

use crate::{
    either::Either,
    graph::{ExchangeInput, Graph, Node, NodeInput, NodeState, Port, clones, short_name},
    rows::has_fields,
    sql_text::{columns, type_text},
    step::Step,
    steps::{
        Aggregating, BroadcastState, CountWindows, IntervalJoin, KeyBy, KeyByField, KeyedLogic, KeyedStep,
        MapKeyed, PerBatch, PerRow, Reducing, Rolling, Unit, UserFunction,
    },
    stream::{Broadcast, NO_EVENT_TIME, Stream},
    traits::{Aggregate, KeyedProcess},
    window::{Windowed, millis},
};

const PROCESS_FUNCTION: &str = "a process function";

/// A stream of rows of the type `T`, of which all with the same key `K` go to the same subtask.
#[must_use = "a keyed stream does nothing by itself"]
pub struct KeyedStream<K, T> {
    pub(crate) graph: Rc<RefCell<Graph>>,
    /// The stream is their union.
    ports: Vec<Port>,
    types: PhantomData<fn() -> (K, T)>,
}

/// What the planner must know about a keyed step.
pub struct KeyedPlan<'a> {
    pub kind: &'a str,
    /// What gives the state its meaning.
    pub function: String,
    pub needs_watermarks: bool,
    /// Whether the result depends on the order of the rows.
    pub is_sorted: bool,
    /// Whether the step keeps the event time of its rows.
    pub keeps_time: bool,
}

impl<'a> KeyedPlan<'a> {
    pub fn new(kind: &'a str, function: &str) -> Self {
        Self {
            kind,
            function: function.to_owned(),
            needs_watermarks: false,
            is_sorted: true,
            keeps_time: true,
        }
    }
}

impl<T: Row> Stream<T> {
    /// Partitions the rows by a key. `key_by(|_| ())` sends all to one subtask.
    #[track_caller]
    pub fn key_by<K: Key>(&self, key: impl FnMut(&T) -> K + Clone + Send + 'static) -> KeyedStream<K, T> {
        let key = clones(key);
        KeyedStream::of(self.chain("key_by", self.port.has_time, move || KeyBy(key(), PhantomData)))
    }

    /// Partitions the rows by one of their fields, which leaves them as Arrow.
    #[track_caller]
    pub fn key_by_field<K: Key>(&self, field: &str) -> KeyedStream<K, T> {
        let found = columns::<T>().find(field).map(|(_, found)| found.data_type().clone());
        if found != Some(K::data_type()) || !has_fields::<T>() {
            let why =
                format!("the rows have no field `{field}` of the key's type, {}", type_text(&K::data_type()));
            self.graph.borrow_mut().refuse(&why);
        }
        let field = field.to_owned();
        KeyedStream::of(self.chain("key_by_field", self.port.has_time, move || KeyByField(field.clone())))
    }
}

impl<K: Key, T: Row> KeyedStream<K, T> {
    /// Calls a function with state and timers for each row.
    #[track_caller]
    pub fn process<F: KeyedProcess<K, T>>(&self, function: F) -> Stream<F::Out> {
        let plan = KeyedPlan::new(short_name::<F>(), PROCESS_FUNCTION);
        self.stateful::<PerRow<T>, _, _>(plan, None, clones(UserFunction(function)))
    }

    /// Like [`Self::process`], for a function that reads a broadcast state.
    #[track_caller]
    pub fn process_with<B: Row + Default, F: KeyedProcess<K, T, B>>(
        &self,
        broadcast: &Broadcast<B>,
        function: F,
    ) -> Stream<F::Out> {
        let plan = KeyedPlan::new(short_name::<F>(), PROCESS_FUNCTION);
        self.stateful::<PerRow<T>, _, _>(plan, Some(broadcast), clones(UserFunction(function)))
    }

    /// Like [`Self::process`], for a function that gets all of a key's rows in an input batch at once, as Arrow. Its
    /// timestamp is that of the last row.
    #[track_caller]
    pub fn process_batches<F: KeyedProcess<K, RecordBatch>>(&self, function: F) -> Stream<F::Out> {
        let plan = KeyedPlan::new(short_name::<F>(), PROCESS_FUNCTION);
        self.stateful::<PerBatch<T>, _, _>(plan, None, clones(UserFunction(function)))
    }

    /// Combines each row with the key's result so far, and emits the new result. A batch job emits only the last.
    #[track_caller]
    pub fn reduce(&self, function: impl FnMut(T, T) -> T + Clone + Send + 'static) -> Stream<T>
    where
        T: Clone,
    {
        let (function, plan) = (clones(Reducing(function)), KeyedPlan::new("reduce", "a reduction"));
        self.stateful::<PerRow<T>, (), _>(plan, None, move || Rolling(function()))
    }

    /// Adds each row to the key's accumulator, and emits the key with its result. A batch job emits only the last.
    #[track_caller]
    pub fn aggregate<A: Aggregate<T>>(&self, function: A) -> Stream<(K, A::Out)> {
        let (function, plan) =
            (clones(Aggregating(function)), KeyedPlan::new(short_name::<A>(), "an aggregation"));
        let results = self.stateful::<PerRow<T>, (), _>(plan, None, move || Rolling(function()));
        results
            .map(|result: Windowed<K, A::Out>| (result.key, result.value))
            .name("result")
            .named_like(&results)
    }

    /// Emits a key with its last `size` rows after every `slide` of its rows. With equal numbers, the windows
    /// tumble. As in Flink, rows that fill no window by the end of the input are dropped.
    #[track_caller]
    pub fn count_window(&self, size: usize, slide: usize) -> Stream<(K, Vec<T>)>
    where
        T: Clone,
    {
        if size == 0 || slide == 0 {
            self.graph.borrow_mut().refuse("a count window's size and slide must be at least 1");
        }
        let plan = KeyedPlan::new("count_window", &format!("windows of {size} rows every {slide} rows"));
        self.stateful::<PerRow<T>, (), _>(plan, None, move || CountWindows { size, slide })
    }

    /// Returns the rows of both streams, for one function to process with one state.
    #[track_caller]
    pub fn connect<R: Row>(&self, other: &KeyedStream<K, R>) -> KeyedStream<K, Either<T, R>> {
        let mut both = self.chain::<Either<T, R>, _>("connect", || MapKeyed(Either::<T, R>::Left));
        both.ports
            .extend(other.chain::<Either<T, R>, _>("connect", || MapKeyed(Either::<T, R>::Right)).ports);
        both
    }

    /// Joins each row with the other stream's rows of its key from `before` its event time to `after` it, both
    /// included. A result has the later of the two times. Rows before the watermark are dropped.
    #[track_caller]
    pub fn interval_join<R: Row, U: Row>(
        &self,
        other: &KeyedStream<K, R>,
        before: Duration,
        after: Duration,
        function: impl FnMut(&T, &R) -> U + Clone + Send + 'static,
    ) -> Stream<U> {
        let (function, before_ms, after_ms) = (clones(function), millis(before), millis(after));
        let plan = KeyedPlan::new(
            "interval_join",
            &format!("a join from {before_ms} ms before to {after_ms} ms after"),
        );
        let logic = move || IntervalJoin { function: function(), before_ms, after_ms, output: PhantomData };
        self.connect(other).stateful::<PerRow<Either<T, R>>, (), _>(
            KeyedPlan { needs_watermarks: true, ..plan },
            None,
            logic,
        )
    }

    fn of(stream: Stream<T>) -> Self {
        let port = Port { key_type: Some(K::data_type()), ..stream.port };
        Self { graph: stream.graph, ports: vec![port], types: PhantomData }
    }

    /// Adds a step that runs before the exchange, and keeps the keys.
    #[track_caller]
    pub(crate) fn chain<U: Row, S: Step + 'static>(
        &self,
        kind: &str,
        step: impl Fn() -> S + Send + Sync + 'static,
    ) -> KeyedStream<K, U> {
        let (step, mut ports) = (Arc::new(step), Vec::new());
        for port in &self.ports {
            let step = Arc::clone(&step);
            let node =
                self.graph
                    .borrow_mut()
                    .add(Node::new(kind, NodeInput::Chained(port.clone()), move || step()));
            ports.push(Port { node, row_type: U::data_type(), ..port.clone() });
        }
        KeyedStream { graph: Rc::clone(&self.graph), ports, types: PhantomData }
    }

    /// Adds the exchange by key, and a step with state after it.
    #[track_caller]
    pub(crate) fn stateful<U: Unit<K>, B: Row + Default, L: KeyedLogic<K, U::Item, B>>(
        &self,
        KeyedPlan { kind, function, needs_watermarks, is_sorted, keeps_time }: KeyedPlan<'_>,
        broadcast: Option<&Broadcast<B>>,
        logic: impl Fn() -> L + Send + Sync + 'static,
    ) -> Stream<L::Out> {
        let has_time = self.ports.iter().all(|port| port.has_time);
        if needs_watermarks && !has_time {
            self.graph.borrow_mut().refuse(NO_EVENT_TIME);
        }
        let mut fields = Vec::new();
        describe::<L::State>("state", false, &mut fields);
        // A function that gains a broadcast input starts with the default.
        broadcast.inspect(|_| describe::<B>("broadcast", true, &mut fields));
        let (port, state) = broadcast.map(|it| (it.port.clone(), Arc::clone(&it.state))).unzip();
        let (ports, distribution) = (self.ports.clone(), Distribution::ByKey);
        let input = NodeInput::Exchange(ExchangeInput {
            ports,
            distribution,
            broadcast: port,
            needs_watermarks,
            is_sorted,
        });
        let node = Node::with_resources(
            kind,
            input,
            Box::new(move |resources| {
                let broadcast = state.as_ref().map_or_else(BroadcastState::none, |state| state());
                Box::new(KeyedStep::<K, U, B, L>::new(logic(), broadcast, resources()))
            }),
        );
        let state = NodeState { function, key_type: Some(K::data_type()), fields };
        Stream::of(
            &self.graph,
            Node { state: Some(state), has_side_outputs: true, ..node },
            has_time && keeps_time,
        )
    }
}

impl<K, T> Clone for KeyedStream<K, T> {
    fn clone(&self) -> Self {
        Self { graph: Rc::clone(&self.graph), ports: self.ports.clone(), types: PhantomData }
    }
}
