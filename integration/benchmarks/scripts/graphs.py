"""Runs PageRank and connected components beside igraph, NetworKit and Spark GraphX, and compares the answers.

Each engine reads the same directed power-law graph from Parquet, and writes a row for each vertex to Parquet.
The vertices are numbered from 0 without gaps, as igraph and NetworKit need them. Each has an outgoing edge,
since GraphX treats the others differently. Needs Java 17.
"""

import importlib.util
import sys
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path

from engines import Engines, made_once, parser
from measure import Cost, run, typical, without
from report import CACHE, compared, print_table, record

TASKS = {"pagerank": "PageRank", "components": "Connected components"}
ITERATIONS = 20
EDGES_PER_VERTEX = 16
# The sum of the ranks' differences. igraph has no number of iterations, and solves to its own tolerance.
RANK_DIFFERENCE_MAX = 1e-5

# The ends of edges are drawn with degrees of exponent 2.5. One vertex in a hundred is in a cycle of two.
GENERATE = """
import numpy as np, pyarrow as pa, pyarrow.parquet as pq, sys
folder, edges, vertices = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
rng, paired = np.random.default_rng(1), vertices // 200 * 2
ids, core = rng.permutation(vertices), vertices - paired
draw = lambda count: paired + (core * rng.random(count) ** 3).astype(np.int64)
src = np.concatenate([np.arange(vertices), draw(edges - vertices)])
dst = np.concatenate([np.arange(paired) ^ 1, draw(edges - paired)])
order = rng.permutation(edges)
for index, part in enumerate(np.array_split(order, 8)):
    pq.write_table(pa.table({"src": ids[src[part]], "dst": ids[dst[part]]}), f"{folder}/{index}.parquet")
"""
PYTHON_PEER = """
import numpy as np, pyarrow as pa, pyarrow.dataset, pyarrow.parquet as pq, sys
task, edges, output, iterations, threads = *sys.argv[1:4], int(sys.argv[4]), int(sys.argv[5])
{functions}
answer = [0]
if task != "start":
    src, dst = (column.to_numpy() for column in pq.read_table(edges).columns)
    answer = globals()[task](src, dst, int(max(src.max(), dst.max())) + 1)
pq.write_table(pa.table({{"vertex": np.arange(len(answer)), "answer": answer}}), f"{{output}}/0.parquet")
"""
IGRAPH = """
import igraph
load = lambda src, dst, n: igraph.Graph(n, np.column_stack([src, dst]), directed=True)
pagerank = lambda *edges: load(*edges).pagerank()
components = lambda *edges: load(*edges).connected_components("weak").membership
"""
# An algorithm does not keep its graph alive, so a variable must.
NETWORKIT = """
import networkit as nk
nk.setNumberOfThreads(threads)
def pagerank(src, dst, n):
    graph = nk.GraphFromCoo((src, dst), n=n, directed=True)
    ranks = nk.centrality.PageRank(graph, tol=0)
    ranks.maxIterations = iterations
    return ranks.run().scores()
def components(src, dst, n):
    graph = nk.GraphFromCoo((src, dst), n=n)
    return nk.components.ConnectedComponents(graph).run().getPartition().getVector()
"""
# Prints the sum of the ranks' differences, or the number of vertices whose components differ.
DIFFERENCE = """
import numpy as np, pyarrow.parquet as pq, sys
task, *folders = sys.argv[1:]
own, other = (pq.read_table(folder).sort_by("vertex")["answer"].to_numpy() for folder in folders)
if task == "pagerank":
    print(np.abs(own - other / other.sum()).sum())
else:
    _, smallest, component = np.unique(other, return_index=True, return_inverse=True)
    print(np.count_nonzero(own != smallest[component]))
"""

# Takes the task and the folder for the result.
Engine = Callable[[str, Path], Cost]


def generate(edges: int, folder: Path) -> None:
    run([sys.executable, "-c", GENERATE, folder, str(edges), str(edges // EDGES_PER_VERTEX)])


def thalweg(engines: Engines, edges: Path, task: str, output: Path) -> Cost:
    data_type, rows = {
        "start": ("BIGINT", "VALUES (0, 0)"),
        "pagerank": (
            "DOUBLE",
            f"SELECT * FROM PAGERANK(TABLE edges, DESCRIPTOR(src, dst), iterations => {ITERATIONS})",
        ),
        "components": ("BIGINT", "SELECT * FROM CONNECTED_COMPONENTS(TABLE edges, DESCRIPTOR(src, dst))"),
    }[task]
    parquet = "'connector' = 'filesystem', 'format' = 'parquet'"
    return engines.thalweg(f"""
        CREATE TABLE edges (src BIGINT, dst BIGINT) WITH ({parquet}, 'path' = '{edges}');
        CREATE TABLE answers (vertex BIGINT, answer {data_type}) WITH ({parquet}, 'path' = '{output}');
        INSERT OVERWRITE answers {rows};""")


def python_peer(functions: str, threads: int, edges: Path, task: str, output: Path) -> Cost:
    code = PYTHON_PEER.format(functions=functions)
    # Threads that spin while they wait would count as CPU time.
    env = {"OMP_NUM_THREADS": str(threads), "OMP_WAIT_POLICY": "passive"}
    return run([sys.executable, "-c", code, task, edges, output, str(ITERATIONS), str(threads)], env=env)


def graphx(threads: int, memory: str, edges: Path, scratch: Path) -> Engine:
    """Compiles the Scala program with the compiler that PySpark ships, and returns what runs the program."""
    package = importlib.util.find_spec("pyspark")
    if package is None or package.origin is None:
        raise SystemExit("PySpark is not installed: use `make bench-graphs`")
    home, jar = Path(package.origin).parent, scratch / "graphx.jar"
    source = Path(__file__).with_name("GraphX.scala")
    run(["java", "-cp", f"{home}/jars/*", "scala.tools.nsc.Main", "-usejavacp", "-d", jar, source])
    settings = {
        "driver.memory": memory,
        "driver.bindAddress": "127.0.0.1",
        "driver.host": "127.0.0.1",
        "driver.extraJavaOptions": "-XX:+UseParallelGC",
        "local.dir": scratch,
        "serializer": "org.apache.spark.serializer.KryoSerializer",
        "sql.warehouse.dir": scratch / "warehouse",
        "ui.enabled": "false",
    }
    submit: list[str | Path] = [
        home / "bin/spark-submit",
        "--master",
        f"local[{threads}]",
        "--class",
        "GraphX",
    ]
    submit += [part for key, value in settings.items() for part in ("--conf", f"spark.{key}={value}")]
    env = {"SPARK_HOME": str(home), "SPARK_LOCAL_IP": "127.0.0.1"}
    return lambda task, output: run([*submit, jar, task, edges, output, str(ITERATIONS)], env=env)


def measure(engines: dict[str, Engine], task: str, rounds: int, scratch: Path) -> dict[str, Cost]:
    """Runs the task on each engine. The results stay in a folder with the engine's name."""
    for name in engines:
        (scratch / name).mkdir(exist_ok=True)
    costs = [{name: engine(task, scratch / name) for name, engine in engines.items()} for _ in range(rounds)]
    return {name: typical([one[name] for one in costs]) for name in engines}


def difference(task: str, peer: str, scratch: Path) -> float:
    """Returns how far a peer's answer is from Thalweg's, and exits if that is too far."""
    found = float(run([sys.executable, "-c", DIFFERENCE, task, scratch / "Thalweg", scratch / peer]).output)
    if not found <= RANK_DIFFERENCE_MAX:
        raise SystemExit(f"{TASKS[task]}: the answers of Thalweg and {peer} differ by {found:g}")
    return found


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--edges", type=int, default=20_000_000)
    arguments.add_argument("--spark-memory", default="8g")
    args = arguments.parse_args()
    edges = made_once(CACHE / "graphs" / f"power-law-{args.edges}", partial(generate, args.edges))
    beside_libraries = {}
    beside_spark = {}
    with tempfile.TemporaryDirectory() as folder:
        scratch = Path(folder)
        engines: dict[str, Engine] = {
            "Thalweg": partial(thalweg, Engines(args.binary, args.threads), edges),
            "igraph": partial(python_peer, IGRAPH, args.threads, edges),
            "NetworKit": partial(python_peer, NETWORKIT, args.threads, edges),
            "GraphX": graphx(args.threads, args.spark_memory, edges, scratch),
        }
        starts = measure(engines, "start", args.rounds, scratch)
        for task, title in TASKS.items():
            totals = measure(engines, task, args.rounds, scratch)
            costs = {name: without(total, starts[name]) for name, total in totals.items()}
            what = f"{title} on {args.edges / 1e6:g} M edges"
            print_table(
                what,
                f"From Parquet to Parquet with {args.threads} threads, without the start of the process. "
                f"PageRank runs {ITERATIONS} iterations. Medians of {args.rounds} interleaved rounds.",
                ["", "CPU s", "wall s", "peak MB", "difference from Thalweg's answer"],
                (
                    [
                        name,
                        f"{c.cpu_s:.2f}",
                        f"{c.wall_s:.2f}",
                        f"{c.peak_mb:.0f}",
                        f"{difference(task, name, scratch):.1g}",
                    ]
                    for name, c in costs.items()
                ),
            )
            own_s = costs["Thalweg"].cpu_s
            beside_libraries[task] = own_s, min(costs["igraph"].cpu_s, costs["NetworKit"].cpu_s)
            beside_spark[task] = own_s, costs["GraphX"].cpu_s
    rows = [
        compared("PageRank and components", "NetworKit, igraph", beside_libraries),
        compared("The same, beside Spark", "GraphX", beside_spark),
    ]
    record("graphs", args.binary, rows)


if __name__ == "__main__":
    main()
