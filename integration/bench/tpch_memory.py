"""Runs TPC-H with Thalweg and DuckDB under the same memory limit, and compares costs and answers.

Each query has a process of its own. Scale factor 10 keeps 4 GB in the cache, and spills to TMPDIR.
"""

import csv
import math
import re
import sys
from dataclasses import dataclass, replace
from pathlib import Path

from engines import Engines, parser, tpch_data
from measure import Cost, typical
from report import Goal, print_table, record

QUERIES = Path(__file__).resolve().parent.parent / "tpch" / "queries"
CPU_RATIO_MAX = 1.2


@dataclass(frozen=True)
class Bench:
    """The engines, their tables and their limit."""

    engines: Engines
    files: list[Path]
    memory_mb: int

    def measure(self, query: str, rounds: int) -> tuple[Cost, Cost]:
        """Returns the costs of Thalweg and DuckDB, which run in turn."""
        own, peer = zip(*((self.thalweg(query), self.duckdb(query)) for _ in range(rounds)))
        return typical(own), typical(peer)

    def thalweg(self, query: str) -> Cost:
        tables = "".join(
            f"CREATE TABLE {file.stem} "
            f"WITH ('connector' = 'filesystem', 'path' = '{file}', 'format' = 'parquet');"
            for file in self.files
        )
        return self.engines.thalweg(tables + query, f"taskmanager.memory.process.size={self.memory_mb}mb")

    def duckdb(self, query: str) -> Cost:
        views = "".join(f"CREATE VIEW {file.stem} AS FROM '{file}';" for file in self.files)
        return self.engines.duckdb(f"SET memory_limit = '{self.memory_mb}MiB'; {views} {query}")


def check(name: str, own: str, peer: str) -> None:
    """Exits unless both results have the same rows. Rows that tie in the order may come in any."""
    # Thalweg prints a header, and an empty line for a row that is one NULL.
    found = sorted(row or [""] for row in csv.reader(own.splitlines()[1:]))
    expected = sorted(csv.reader(peer.splitlines()))
    if len(found) != len(expected):
        raise SystemExit(f"{name}: Thalweg has {len(found)} rows and DuckDB {len(expected)}")
    for row, wanted in zip(found, expected):
        if len(row) != len(wanted) or not all(map(is_same, row, wanted)):
            raise SystemExit(f"{name}: Thalweg has {row} where DuckDB has {wanted}")


def is_same(own: str, peer: str) -> bool:
    """Allows for quotients, which are decimals with at least six places in Thalweg and doubles in DuckDB."""
    is_quotient = re.fullmatch(r"-?\d+\.\d{6,}", own) and re.fullmatch(r"[-+.e\d]+", peer)
    return math.isclose(float(own), float(peer), rel_tol=1e-12, abs_tol=1e-6) if is_quotient else own == peer


def without(cost: Cost, start: Cost) -> Cost:
    return replace(
        cost, cpu_s=max(cost.cpu_s - start.cpu_s, 0.001), wall_s=max(cost.wall_s - start.wall_s, 0)
    )


def total(costs: list[Cost]) -> Cost:
    cpu_s, wall_s = sum(cost.cpu_s for cost in costs), sum(cost.wall_s for cost in costs)
    return Cost(cpu_s, wall_s, max(cost.peak_mb for cost in costs))


def cell(cost: Cost) -> str:
    return f"{cost.cpu_s:.2f} / {cost.wall_s:.2f} / {cost.peak_mb:.0f}"


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--scale", type=float, default=10)
    arguments.add_argument("--data", type=Path, help="a folder with the tables [default: generated]")
    arguments.add_argument("--memory-mb", type=int, default=512)
    arguments.add_argument("--queries", default=",".join(map(str, range(1, 23))), help="such as 17,18,21")
    args = arguments.parse_args()
    files = sorted((args.data or tpch_data(args.scale)).resolve().glob("*.parquet"))
    bench = Bench(Engines(args.binary, args.threads), files, args.memory_mb)
    own_start, peer_start = bench.measure("SELECT 1;", rounds=3)
    results: dict[str, tuple[Cost, Cost]] = {}
    for name in (f"q{number}" for number in args.queries.split(",")):
        # The specification makes this constant depend on the scale factor.
        query = (QUERIES / f"{name}.sql").read_text().replace("{Q11FRAC}", f"{0.0001 / args.scale:.10f}")
        own, peer = bench.measure(query, args.rounds)
        print(f"{name}: Thalweg {cell(own)}, DuckDB {cell(peer)}", file=sys.stderr)
        check(name, own.output, peer.output)
        results[name] = without(own, own_start), without(peer, peer_start)
    own, peer = (total(list(costs)) for costs in zip(*results.values()))
    what = f"TPC-H at {args.scale:g} with {args.memory_mb} MB, {len(results)} queries"
    results["total"] = own, peer
    print_table(
        what,
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB "
        "of each process, less the times of `SELECT 1`. Both engines gave the same answers.",
        ["query", "Thalweg", "DuckDB", "CPU ratio"],
        ([name, cell(a), cell(b), f"{a.cpu_s / b.cpu_s:.2f}"] for name, (a, b) in results.items()),
    )
    ratio = own.cpu_s / peer.cpu_s
    cpu = Goal(
        what=f"{what}, CPU",
        goal=f"<= {CPU_RATIO_MAX} of DuckDB",
        measured=f"{ratio:.2f} ({own.cpu_s:.1f} s)",
        peer=f"DuckDB {peer.cpu_s:.1f} s",
        is_met=ratio <= CPU_RATIO_MAX,
    )
    memory = Goal(
        what=f"{what}, peak",
        goal=f"<= {args.memory_mb} MB",
        measured=f"{own.peak_mb:.0f} MB",
        peer=f"DuckDB {peer.peak_mb:.0f} MB",
        is_met=own.peak_mb <= args.memory_mb,
    )
    record("tpch-memory", [cpu, memory])


if __name__ == "__main__":
    main()
