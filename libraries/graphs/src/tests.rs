//! Runs the algorithms on threads, and compares them with the answers in `testdata`.

use std::{collections::BTreeMap, sync::Arc};

use arrow::{
    array::{ArrayRef, AsArray as _, Float64Array, Int64Array, RecordBatch, StructArray},
    compute::cast,
    datatypes::{DataType, Field, Float64Type, Int64Type},
};
use proptest::{collection::vec, option, prelude::*};
use serde::Deserialize;
use thalweg_library::{Result, StreamFunction as _, testing::Cluster};

use crate::{Algorithm, GraphIteration, StreamComponents, Termination, VertexId};

type Edge = (Option<i64>, Option<i64>, Option<f64>);
type ValueByVertex = BTreeMap<i64, Option<f64>>;

const CONVERGED: Termination = Termination::Tolerance { tolerance: 1e-9, max_iterations: 1000 };

#[derive(Default, Deserialize)]
#[serde(default)]
struct Case {
    algorithm: String,
    directed: bool,
    weighted: bool,
    iterations: Option<u64>,
    source: i64,
    values: Vec<(i64, Option<f64>)>,
}

impl Case {
    fn algorithm(&self, id_type: &DataType) -> Algorithm {
        let (is_directed, is_weighted) = (self.directed, self.weighted);
        let source = VertexId::new(to_ids([Some(self.source)], id_type)).unwrap();
        let termination = self.iterations.map_or(CONVERGED, Termination::Iterations);
        match self.algorithm.as_str() {
            "pr" => Algorithm::PageRank { is_directed, is_weighted, damping: 0.85, termination },
            "wcc" => Algorithm::ConnectedComponents,
            "sssp" => Algorithm::ShortestPaths { is_directed, is_weighted, source, max_distance: None },
            "bfs" => Algorithm::Bfs { is_directed, source, max_depth: None },
            "triangles" => Algorithm::Triangles,
            "lcc" => Algorithm::ClusteringCoefficient { is_directed },
            "cdlp" => Algorithm::LabelPropagation { is_weighted, iterations: self.iterations.unwrap() },
            other => panic!("unknown algorithm {other}"),
        }
    }

    fn check(&self, cluster: &Cluster, edges: &[Edge], id_type: &DataType, tolerance: f64) {
        let values = run(cluster, self.algorithm(id_type), edges, id_type).unwrap();
        let what = format!("{} on {id_type} at parallelism {}", self.algorithm, cluster.parallelism);
        assert_eq!(values.len(), self.values.len(), "{what}");
        for ((vertex, value), expected) in values.into_iter().zip(&self.values) {
            let is_close = value.zip(expected.1).is_some_and(|(a, b)| (a - b).abs() <= tolerance * b.abs());
            assert!(
                vertex == expected.0 && (is_close || value == expected.1),
                "{what}: {value:?}, {expected:?}"
            );
        }
    }
}

fn graphs(lines: &str) -> Vec<(Vec<Edge>, Vec<Case>)> {
    lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn networkx() -> Vec<(Vec<Edge>, Vec<Case>)> {
    graphs(include_str!("../testdata/networkx.jsonl"))
}

/// Ids of the given type, in the order of the integers.
fn to_ids(integers: impl IntoIterator<Item = Option<i64>>, id_type: &DataType) -> ArrayRef {
    let offset = if id_type.is_string() { 5000 } else { 0 };
    let integers: ArrayRef =
        Arc::new(Int64Array::from_iter(integers.into_iter().map(|id| Some(id? + offset))));
    match id_type {
        DataType::Struct(fields) => {
            Arc::new(StructArray::new(fields.clone(), vec![Arc::clone(&integers)], integers.logical_nulls()))
        }
        _ => cast(&integers, id_type).unwrap(),
    }
}

fn to_numbers(column: &ArrayRef) -> Vec<Option<f64>> {
    let offset = if column.data_type().is_string() { 5000.0 } else { 0.0 };
    let numbers =
        cast(column.as_struct_opt().map_or(column, |ids| ids.column(0)), &DataType::Float64).unwrap();
    numbers.as_primitive::<Float64Type>().iter().map(|number| Some(number? - offset)).collect()
}

pub fn batch(edges: &[Edge], id_type: &DataType) -> RecordBatch {
    RecordBatch::try_from_iter([
        ("source", to_ids(edges.iter().map(|edge| edge.0), id_type)),
        ("target", to_ids(edges.iter().map(|edge| edge.1), id_type)),
        ("weight", Arc::new(Float64Array::from_iter(edges.iter().map(|edge| edge.2)))),
    ])
    .unwrap()
}

fn run_batches(
    cluster: &Cluster,
    algorithm: Algorithm,
    input: &[RecordBatch],
    id_type: &DataType,
) -> Result<ValueByVertex> {
    let mut values = ValueByVertex::new();
    for rows in cluster.run(&GraphIteration { algorithm, id_type: id_type.clone() }, input)? {
        for (vertex, value) in to_numbers(rows.column(0)).into_iter().zip(to_numbers(rows.column(1))) {
            assert_eq!(values.insert(vertex.unwrap() as i64, value), None, "a vertex has one row");
        }
    }
    Ok(values)
}

fn run(cluster: &Cluster, algorithm: Algorithm, edges: &[Edge], id_type: &DataType) -> Result<ValueByVertex> {
    let input = Vec::from_iter(edges.chunks(edges.len() / 7 + 1).map(|edges| batch(edges, id_type)));
    run_batches(cluster, algorithm, &input, id_type)
}

fn run_integers(parallelism: usize, algorithm: Algorithm, edges: &[Edge]) -> Result<ValueByVertex> {
    run(&Cluster::new(parallelism), algorithm, edges, &DataType::Int64)
}

fn edges(ends: impl IntoIterator<Item = (i64, i64)>) -> Vec<Edge> {
    ends.into_iter().map(|(source, target)| (Some(source), Some(target), Some(1.0))).collect()
}

fn source(id: i64) -> VertexId {
    VertexId::new(to_ids([Some(id)], &DataType::Int64)).unwrap()
}

#[test]
fn simple_graphs_have_the_reference_answers() {
    for (edges, cases) in graphs(include_str!("../testdata/simple_graphs.jsonl")) {
        for (case, parallelism) in cases.iter().flat_map(|case| [(case, 1), (case, 3)]) {
            case.check(&Cluster::new(parallelism), &edges, &DataType::Int64, 1e-6);
        }
    }
}

#[test]
fn the_answers_are_those_of_networkx_in_memory_and_from_the_disk() {
    for (edges, cases) in networkx() {
        for case in cases {
            case.check(&Cluster::new(1), &edges, &DataType::Int64, 1e-6);
            case.check(&Cluster { block_bytes_max: 500, ..Cluster::new(3) }, &edges, &DataType::Int64, 1e-6);
        }
    }
}

#[test]
fn ids_may_have_any_type() {
    let row = DataType::Struct(vec![Field::new("id", DataType::Int64, true)].into());
    let (edges, cases) = networkx().swap_remove(1);
    for id_type in [DataType::Int16, DataType::Utf8View, DataType::Decimal128(20, 2), DataType::Float32, row]
    {
        for case in cases.iter().filter(|case| ["wcc", "bfs"].contains(&case.algorithm.as_str())) {
            case.check(&Cluster::new(3), &edges, &id_type, 0.0);
        }
    }
}

#[test]
fn a_new_attempt_goes_on_from_a_checkpoint_although_the_rows_come_in_another_order() {
    let (mut edges, mut cases) = networkx().swap_remove(2);
    let mut labels =
        Case { algorithm: "cdlp".into(), weighted: true, iterations: Some(4), ..Case::default() };
    labels.values = Vec::from_iter(run_integers(1, labels.algorithm(&DataType::Int64), &edges).unwrap());
    cases.push(labels);
    for case in cases {
        let mut cluster = Cluster { fails_in_round: Some(2), ..Cluster::new(3) };
        run(&cluster, case.algorithm(&DataType::Int64), &edges, &DataType::Int64).unwrap_err();
        edges.rotate_left(100);
        // An attempt that began again would fail.
        cluster.fails_in_round = Some(1);
        case.check(&cluster, &edges, &DataType::Int64, 1e-6);
    }
}

#[test]
fn a_checkpoint_of_another_graph_is_not_used() {
    let mut cluster = Cluster::new(2);
    run(&cluster, Algorithm::ConnectedComponents, &edges([(1, 2), (3, 4)]), &DataType::Int64).unwrap();
    cluster.takes_checkpoints = false;
    let values = run(&cluster, Algorithm::ConnectedComponents, &edges([(1, 3), (2, 4)]), &DataType::Int64);
    assert_eq!(Vec::from_iter(values.unwrap().into_values().flatten()), [1.0, 2.0, 1.0, 2.0]);
}

#[test]
fn the_components_of_a_long_path_take_few_rounds() {
    let path = edges((0..5002).map(|step| (step * 1237 % 5003, (step + 1) * 1237 % 5003)));
    let input =
        Vec::from_iter((0..3).map(|share| {
            batch(&Vec::from_iter(path.iter().copied().skip(share).step_by(3)), &DataType::Int64)
        }));
    let cluster = Cluster { fails_in_round: Some(50), ..Cluster::new(3) };
    let values = run_batches(&cluster, Algorithm::ConnectedComponents, &input, &DataType::Int64).unwrap();
    assert_eq!(values, (0..5003).map(|vertex| (vertex, Some(0.0))).collect());
}

#[test]
fn a_graph_may_have_more_vertices_than_buckets_and_more_edges_than_one_exchange() {
    let (leaves, is_directed) = (140_000, true);
    let star = edges((1..=leaves).map(|leaf| (0, leaf)).chain((1..=leaves).map(|leaf| (leaf, 0))));
    let termination = Termination::Iterations(1);
    let algorithm = Algorithm::PageRank { is_directed, is_weighted: false, damping: 1.0, termination };
    let ranks =
        run(&Cluster { block_bytes_max: 1 << 19, ..Cluster::new(2) }, algorithm, &star, &DataType::Int64);
    let (ranks, initial) = (ranks.unwrap(), 1.0 / (leaves + 1) as f64);
    assert_eq!(ranks.len() as i64, leaves + 1);
    for (vertex, rank) in ranks {
        let expected = if vertex == 0 { initial * leaves as f64 } else { initial / leaves as f64 };
        assert!((rank.unwrap() / expected - 1.0).abs() < 1e-9, "{vertex}: {rank:?}");
    }
}

#[test]
fn a_graph_without_vertices_has_no_rows() {
    for case in networkx().swap_remove(0).1 {
        let values = run_integers(2, case.algorithm(&DataType::Int64), &[(None, None, None)]);
        assert_eq!(values.unwrap(), ValueByVertex::new());
    }
}

/// A square grid with random weights and ids. A corner has the id 1.
pub fn road_grid(side: usize) -> Vec<Edge> {
    let mut random = std::iter::successors(Some(1), |seed| Some(seed * 48_271 % 2_147_483_647));
    let ids: Vec<i64> = random.by_ref().take(side * side).collect();
    let across = (0..ids.len()).filter(|i| i % side > 0).map(|i| (i - 1, i));
    let ends = across.chain((side..ids.len()).map(|i| (i - side, i)));
    ends.zip(random)
        .map(|((a, b), seed)| (Some(ids[a]), Some(ids[b]), Some((seed % 20).pow(2) as f64 / 7.0)))
        .collect()
}

#[test]
fn the_distances_on_a_grid_are_those_of_bellman_and_ford() {
    let grid = road_grid(30);
    let mut expected = ValueByVertex::from([(1, Some(0.0))]);
    let mut before = ValueByVertex::new();
    while expected != before {
        before.clone_from(&expected);
        for (from, to, weight) in grid.iter().flat_map(|&(a, b, weight)| [(a, b, weight), (b, a, weight)]) {
            let Some(&Some(start)) = expected.get(&from.unwrap()) else { continue };
            let known = expected.entry(to.unwrap()).or_default().get_or_insert(f64::INFINITY);
            *known = known.min(start + weight.unwrap());
        }
    }
    let case = Case {
        algorithm: "sssp".into(),
        weighted: true,
        source: 1,
        values: Vec::from_iter(expected),
        ..Case::default()
    };
    for cluster in [Cluster::new(1), Cluster::new(3), Cluster { block_bytes_max: 9000, ..Cluster::new(2) }] {
        case.check(&cluster, &grid, &DataType::Int64, 0.0);
    }
}

#[test]
fn a_search_ends_at_its_limit() {
    let algorithm = Algorithm::Bfs { is_directed: true, source: source(1), max_depth: Some(1) };
    let depths = run_integers(2, algorithm, &edges([(1, 2), (2, 3)])).unwrap();
    assert_eq!(Vec::from_iter(depths.into_values()), [Some(0.0), Some(1.0), None]);
}

#[test]
fn a_heavy_edge_outvotes_light_ones() {
    let star = [(1, 1.0), (2, 3.0), (1, 1.0)].map(|(leaf, weight)| (Some(0), Some(leaf), Some(weight)));
    for (is_weighted, label) in [(false, 1.0), (true, 2.0)] {
        let labels = run_integers(2, Algorithm::LabelPropagation { is_weighted, iterations: 1 }, &star);
        assert_eq!(labels.unwrap()[&0], Some(label));
    }
}

#[test]
fn bad_input_gets_an_error() {
    let error = |algorithm, edges: &[Edge]| run_integers(3, algorithm, edges).unwrap_err().to_string();
    let paths = |id| Algorithm::ShortestPaths {
        is_directed: true,
        is_weighted: true,
        source: source(id),
        max_distance: None,
    };
    for (weight, text) in
        [(Some(-1.0), "-1.0"), (None, "NULL"), (Some(f64::NAN), "NaN"), (Some(f64::INFINITY), "inf")]
    {
        let error = error(paths(1), &[(Some(1), Some(2), weight)]);
        assert!(
            error.starts_with(&format!("the edge from `1` to `2` has the weight {text}, but")),
            "{error}"
        );
    }
    assert!(error(paths(7), &edges([(1, 2)])).starts_with("the source `7` is not a vertex"));
    let periodic =
        Algorithm::PageRank { is_directed: false, is_weighted: false, damping: 1.0, termination: CONVERGED };
    assert!(error(periodic, &edges([(1, 2), (2, 3)])).starts_with("`PAGERANK` did not converge in 1000"));
}

fn any_id() -> impl Strategy<Value = Option<i64>> {
    option::weighted(0.9, 0..30i64)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(40))]

    #[test]
    fn streamed_components_are_the_batch_answer_after_each_batch_and_restore(
        steps in vec((vec((any_id(), any_id()), 0..6), any::<bool>()), 1..8),
        id_type in prop_oneof![Just(DataType::Int32), Just(DataType::Utf8View)],
    ) {
        let mut function = StreamComponents::new(&id_type).unwrap();
        let (mut seen, mut table) = (Vec::new(), ValueByVertex::new());
        for (ends, restarts) in steps {
            let edges = Vec::from_iter(ends.into_iter().map(|(source, target)| (source, target, None)));
            for rows in function.process(&batch(&edges, &id_type)).unwrap() {
                let changes = to_numbers(rows.column(0)).into_iter().zip(to_numbers(rows.column(1)));
                for ((vertex, component), diff) in changes.zip(rows.column(2).as_primitive::<Int64Type>()) {
                    match (vertex.unwrap() as i64, diff) {
                        (vertex, Some(1)) => prop_assert_eq!(table.insert(vertex, component), None),
                        (vertex, _) => prop_assert_eq!(table.remove(&vertex), Some(component)),
                    }
                }
            }
            seen.extend(edges);
            prop_assert_eq!(&table, &run_integers(2, Algorithm::ConnectedComponents, &seen).unwrap());
            if restarts {
                let state = function.snapshot().unwrap();
                prop_assert!(state.iter().map(RecordBatch::num_rows).sum::<usize>() <= 2 * table.len());
                function = StreamComponents::new(&id_type).unwrap();
                function.restore(state).unwrap();
            }
        }
    }
}
