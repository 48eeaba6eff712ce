"""Measures Python functions over one Parquet file, beside a script that does the same with pyarrow alone.

Each figure is the CPU time of a whole process with its children, including their start.
"""

import ctypes
import os
import sys
import tempfile
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from engines import Engines, parser
from measure import Cost, run, typical
from report import compared, print_table, record

PR_SET_CHILD_SUBREAPER = 36

INPUT = """
COPY (SELECT (i % 18000) / 100.0 - 90 AS lat, (i * 7 % 36000) / 100.0 - 180 AS lon,
  'https://shop.example/' || (i % 5000) || '/item?id=' || i AS url FROM range({rows}) AS t (i)) TO '{file}'
"""

MODULE = """
import math
import pyarrow.compute as pc

def distance(lat, lon):
    half = lambda degrees: pc.power(pc.sin(pc.multiply(degrees, math.pi / 360)), 2)
    a = pc.add(half(lat), pc.multiply(pc.cos(pc.multiply(lat, math.pi / 180)), half(lon)))
    return pc.multiply(pc.asin(pc.sqrt(pc.min_element_wise(a, 1.0))), 12742)

def digits(url):
    return pc.count_substring_regex(url, "[0-9]+")

def add(lat, lon):
    return pc.add(lat, lon)

def add_rows(lat, lon):
    return lat + lon
"""

DECORATED = """
import plain
from thalweg.functions import udf
f = udf(func_type="{func_type}", result_type="DOUBLE")(plain.{name})
"""

ALONE = """
import sys
sys.path.insert(0, "{folder}")
import plain, pyarrow, pyarrow.compute as pc, pyarrow.parquet as pq
pyarrow.set_cpu_count({threads})
total = 0
for batch in pq.ParquetFile("{file}").iter_batches(columns={columns}):
    total += {total}
print(total)
"""
TOTALS = {
    "arrow": "pc.sum(plain.{name}(*batch.columns)).as_py()",
    "general": "sum(map(plain.{name}, *(column.to_pylist() for column in batch.columns)))",
}

# The function, its columns and its `func_type`.
CASES = [
    ("distance", ["lat", "lon"], "arrow"),
    ("digits", ["url"], "arrow"),
    ("add", ["lat", "lon"], "arrow"),
    ("add_rows", ["lat", "lon"], "general"),
]


def with_orphans(cost: Cost) -> Cost:
    """Adds the time of the children that ended with their parent, and so are not part of its own."""
    with suppress(ChildProcessError):
        while True:
            used = os.wait3(0)[2]
            cost = replace(cost, cpu_s=cost.cpu_s + used.ru_utime + used.ru_stime)
    return cost


def main() -> None:
    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise SystemExit("cannot become the parent of orphaned processes")
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--rows", type=int, default=10_000_000)
    given = arguments.parse_args()
    engines = Engines(given.binary, given.threads)
    lines = []
    cases = {}
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "rows.parquet")
        engines.duckdb(INPUT.format(rows=given.rows, file=file))
        Path(folder, "plain.py").write_text(MODULE)
        for name, columns, func_type in CASES:
            Path(folder, "decorated.py").write_text(DECORATED.format(name=name, func_type=func_type))
            query = f"""CREATE FUNCTION f AS 'decorated.f' LANGUAGE PYTHON;
                SELECT SUM(f({", ".join(columns)})) FROM '{file}';"""
            options = f"python.executable={sys.executable}", f"python.files={folder}"
            total = TOTALS[func_type].format(name=name)
            script = ALONE.format(
                folder=folder, file=file, columns=columns, threads=given.threads, total=total
            )
            rounds = [
                (with_orphans(engines.thalweg(query, *options)), run([sys.executable, "-B", "-"], script))
                for _ in range(given.rounds)
            ]
            ours, alone = (typical(costs) for costs in zip(*rounds, strict=True))
            found, expected = (float(cost.output.split()[-1]) for cost in (ours, alone))
            if abs(found - expected) > 1e-6 * abs(expected):
                raise SystemExit(f"`{name}` sums up to {found}, and to {expected} with pyarrow alone")
            ratio = ours.cpu_s / alone.cpu_s
            lines.append([name, func_type, f"{ours.cpu_s:.2f}", f"{alone.cpu_s:.2f}", f"{ratio:.2f}"])
            cases[name] = ours.cpu_s, alone.cpu_s
    print_table(
        "Python functions",
        f"{given.rows:,} rows, {given.threads} threads, CPU-seconds, the median of {given.rounds} rounds.",
        ["function", "func_type", "Thalweg", "pyarrow alone", "ratio"],
        lines,
    )
    record("python-functions", given.binary, [compared("Python functions", "pyarrow alone", cases)])


if __name__ == "__main__":
    main()
