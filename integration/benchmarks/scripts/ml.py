"""Trains models on Parquet files with Thalweg, scikit-learn, Spark MLlib and LightGBM, and compares CPU times.

All read the same files, scale the features, and train to the same tolerance or for the same number of rounds.
Thalweg then trains again with a quarter of the data's size as its memory. 10 M rows keep 1.6 GB in the cache.
"""

import json
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path

import ml_peers
from engines import Engines, made_once, parser
from measure import Cost, run, typical
from ml_peers import CLUSTERS, FEATURES, K_MEANS_ROUNDS, TOLERANCE, TREES
from query_runs import cell
from report import CACHE, compared, print_table, record

LIBRARIES = "scikit-learn, LightGBM"
LOSS_RATIO_MAX = 1.01
# With fewer rows, a quarter of the data would not hold the engine itself.
MEMORY_MB_MIN = 256
# Idle threads of OpenMP and OpenBLAS spin by default, which would count as work of the peers.
NO_SPINNING = {"OMP_WAIT_POLICY": "passive", "OPENBLAS_THREAD_TIMEOUT": "4"}


@dataclass(frozen=True)
class Case:
    """An algorithm with our options, and the libraries that it is compared with."""

    algorithm: str
    options: dict[str, object]
    peers: list[str]


CASES = [
    Case("logistic-regression", {"label": "y", "tolerance": TOLERANCE}, ["scikit-learn", "Spark"]),
    Case(
        "k-means",
        {"clusters": CLUSTERS, "max-iterations": K_MEANS_ROUNDS, "tolerance": 0},
        ["scikit-learn", "Spark"],
    ),
    Case("boosted-trees", {"label": "y", "task": "classification", "max-iterations": TREES}, ["LightGBM"]),
]


def thalweg(engines: Engines, case: Case, data: Path, *settings: str) -> Cost:
    """Trains in a process of its own. The output is the loss."""
    with tempfile.TemporaryDirectory() as folder:
        options = {"algorithm": case.algorithm, "path": folder, **case.options}
        columns = [*FEATURES, "y"] if "label" in options else FEATURES
        listed = ", ".join(f"'{key}' = '{value}'" for key, value in options.items())
        cost = engines.thalweg(
            f"CREATE TABLE data WITH ('connector' = 'filesystem', 'path' = '{data}', 'format' = 'parquet');"
            f"CREATE TEMPORARY MODEL trained WITH ({listed}) AS SELECT {', '.join(columns)} FROM data;",
            *settings,
        )
        (model,) = Path(folder).glob("*.json")
        return replace(cost, output=str(json.loads(model.read_text())["training"]["loss"]))


def peer(library: str, case: Case, data: Path, threads: int) -> Cost:
    """Trains in a process of its own. The output is the loss."""
    command = [sys.executable, "-B", ml_peers.__file__, library, case.algorithm, str(data), str(threads)]
    process = run(command, env=NO_SPINNING)
    cpu_s, wall_s, loss = process.output.split()[-3:]
    return replace(process, cpu_s=float(cpu_s), wall_s=float(wall_s), output=loss)


def measure(engines: Engines, case: Case, data: Path, memory_mb: int) -> list[Cost]:
    """Returns the costs of Thalweg, of Thalweg with little memory, and of each peer."""
    limit = f"taskmanager.memory.process.size={memory_mb}mb"
    own = [thalweg(engines, case, data), thalweg(engines, case, data, limit)]
    return own + [peer(library, case, data, engines.threads) for library in case.peers]


def check(case: Case, own: Cost, limited: Cost, peers: list[Cost]) -> None:
    loss = float(own.output)
    if abs(float(limited.output) / loss - 1) > 1e-6:
        raise SystemExit(f"{case.algorithm}: the loss is {loss}, but {limited.output} with little memory")
    for library, cost in zip(case.peers, peers):
        if not 1 / LOSS_RATIO_MAX <= loss / float(cost.output) <= LOSS_RATIO_MAX:
            raise SystemExit(f"{case.algorithm}: the loss is {loss}, but {cost.output} with {library}")


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--rows", type=int, default=10_000_000)
    arguments.add_argument("--only", choices=[case.algorithm for case in CASES])
    args = arguments.parse_args()

    def make(folder: Path) -> None:
        run([sys.executable, "-B", ml_peers.__file__, "data", folder, str(args.rows)])

    data, engines = made_once(CACHE / "ml" / str(args.rows), make), Engines(args.binary, args.threads)
    data_mb = args.rows * len(FEATURES) * 8 // 2**20
    memory_mb = max(data_mb // 4, MEMORY_MB_MIN)
    lines = []
    # By the work and the peer of a row.
    results: dict[tuple[str, str], dict[str, tuple[float, float]]] = {}
    for case in (case for case in CASES if args.only in (None, case.algorithm)):
        rounds = [measure(engines, case, data, memory_mb) for _ in range(args.rounds)]
        own, limited, *peers = costs = [typical(costs) for costs in zip(*rounds)]
        for name, cost in zip(["Thalweg", f"Thalweg in {memory_mb} MB", *case.peers], costs):
            print(f"{case.algorithm}: {name} {cell(cost)}", file=sys.stderr)
            # Spark's peak is that of its Python process alone.
            shown = cell(cost).rpartition(" / ")[0] if name == "Spark" else cell(cost)
            lines.append([case.algorithm, name, shown, f"{float(cost.output):.5f}"])
        check(case, own, limited, peers)
        rows = [
            ("Training on numbers", LIBRARIES, own, peers[0]),
            (f"Training in {memory_mb} MB", LIBRARIES, limited, peers[0]),
            *(("Training without trees", "Spark MLlib", own, spark) for spark in peers[1:]),
        ]
        for work, library, ours, theirs in rows:
            results.setdefault((work, library), {})[case.algorithm] = ours.cpu_s, theirs.cpu_s
    print_table(
        f"Training on {args.rows:,} rows of {len(FEATURES)} doubles",
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. Times include reading Parquet, "
        "and the start of Thalweg but not of the others. The loss is that on the training rows.",
        ["algorithm", "library", "CPU s / wall s / peak MB", "loss"],
        lines,
    )
    record("ml", args.binary, [compared(work, library, cases) for (work, library), cases in results.items()])


if __name__ == "__main__":
    main()
