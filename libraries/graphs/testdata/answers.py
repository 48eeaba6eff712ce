"""Writes the answers that the tests expect. A line has the edges of a graph, and the answers on that graph.

usage: answers.py, in an environment with networkx and scipy

`networkx.jsonl` has networkx's answers on random multigraphs. `simple_graphs.jsonl` has random graphs without
self-loops or repeated edges. It adds three algorithms that networkx lacks or defines differently, and that are
computed here on its graphs. The tests of SQL and of `pregel` repeat its first graph with the answers.
"""

import json
import random
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import networkx as nx

# Source, target and weight. A vertex without edges has no target.
Edge = tuple[int, int | None, float]
Case = dict[str, object]


def case(algorithm: str, values: Mapping[int, float | None], **parameters: object) -> Case:
    return {"algorithm": algorithm, **parameters, "values": sorted(values.items())}


def random_edges(seed: int, vertices: int, count: int) -> list[Edge]:
    """Returns edges with hubs, self-loops, repeats, weights of 0 and one isolated vertex."""
    rng = random.Random(seed)
    ids = rng.sample(range(-50, 500), vertices)
    ends = (ids[int(vertices * rng.random() ** 2)] for _ in range(2 * count))
    edges: list[Edge] = [(next(ends), next(ends), rng.randrange(20) / 10) for _ in range(count)]
    return [*edges, (ids[0], ids[0], 1.5), edges[0], (777, None, 1.0)]


def networkx_cases(edges: list[Edge]) -> Iterator[Case]:
    source = edges[0][0]
    for directed in (True, False):
        graph = nx.MultiDiGraph() if directed else nx.MultiGraph()
        graph.add_nodes_from(edge[0] for edge in edges)
        graph.add_weighted_edges_from(edge for edge in edges if edge[1] is not None)
        unreached = dict.fromkeys(graph)
        for weighted in (True, False):
            ranks = nx.pagerank(graph, weight="weight" if weighted else None, tol=1e-14, max_iter=1000)
            yield case(
                "pr", {v: round(r, 12) for v, r in ranks.items()}, directed=directed, weighted=weighted
            )
        distances = nx.single_source_dijkstra_path_length(graph, source)
        yield case("sssp", unreached | distances, directed=directed, weighted=True, source=source)
        depths = nx.single_source_shortest_path_length(graph, source)
        yield case("bfs", unreached | depths, directed=directed, source=source)
    yield case("wcc", {vertex: min(part) for part in nx.connected_components(graph) for vertex in part})
    yield case("triangles", nx.triangles(nx.Graph(graph)))
    yield case("lcc", nx.clustering(nx.Graph(graph)))


def pagerank(graph: nx.Graph, iterations: int) -> dict[int, float]:
    """`nx.pagerank` cannot stop before it converges."""
    matrix = nx.google_matrix(graph, weight=None)
    ranks = [1 / len(graph)] * len(graph)
    for _ in range(iterations):
        ranks = ranks @ matrix
    return {vertex: round(float(rank), 15) for vertex, rank in zip(graph, ranks, strict=True)}


def label_propagation(graph: nx.Graph, iterations: int) -> dict[int, int]:
    """Unlike in networkx, all vertices change at once, and the smallest label wins a tie."""
    labels = {vertex: vertex for vertex in graph}
    for _ in range(iterations):
        counts = {v: Counter(labels[n] for n in nx.all_neighbors(graph, v)) for v in graph}
        labels = {v: max(sorted(count), key=count.__getitem__) for v, count in counts.items()}
    return labels


def clustering(graph: nx.Graph) -> dict[int, float]:
    """`nx.clustering` has another definition for directed graphs."""
    return {vertex: nx.density(graph.subgraph(nx.all_neighbors(graph, vertex))) for vertex in graph}


def simple_graph(
    seed: int, vertices: int, count: int, iterations: int, directed: bool
) -> tuple[list[Edge], list[Case]]:
    rng = random.Random(seed)
    ends = sorted(nx.gnm_random_graph(vertices, count, rng, directed).edges)
    edges: list[Edge] = [(s + 1, t + 1, rng.randrange(1, 100) / 100) for s, t in ends]
    graph = nx.DiGraph() if directed else nx.Graph()
    graph.add_weighted_edges_from(edges)
    source = edges[0][0]
    unreached = dict.fromkeys(graph)
    undirected = graph.to_undirected()
    answers: dict[str, Mapping[int, float | None]] = {
        "bfs": unreached | nx.single_source_shortest_path_length(graph, source),
        "cdlp": label_propagation(graph, iterations),
        "lcc": clustering(graph),
        "pr": pagerank(graph, iterations),
        "sssp": unreached | nx.single_source_dijkstra_path_length(graph, source),
        "triangles": nx.triangles(undirected),
        "wcc": {vertex: min(part) for part in nx.connected_components(undirected) for vertex in part},
    }
    return edges, [
        case(name, values, directed=directed, weighted=name == "sssp", iterations=iterations, source=source)
        for name, values in answers.items()
    ]


def write(name: str, graphs: Iterable[tuple[list[Edge], Iterable[Case]]]) -> None:
    lines = (json.dumps([edges, list(cases)], separators=(",", ":")) + "\n" for edges, cases in graphs)
    Path(__file__).with_name(name).write_text("".join(lines))


def main() -> None:
    graphs = [random_edges(1, 12, 50), random_edges(2, 90, 60), random_edges(3, 150, 500)]
    write("networkx.jsonl", ((edges, networkx_cases(edges)) for edges in graphs))
    shapes = ((2, 10, 18, 2), (5, 20, 14, 5), (6, 50, 150, 14))
    write(
        "simple_graphs.jsonl",
        (simple_graph(*shape, directed) for directed in (True, False) for shape in shapes),
    )


if __name__ == "__main__":
    main()
