"""Runs Thalweg, DuckDB and Polars with the same number of threads, and makes TPC data for them."""

import argparse
import json
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from measure import Cost, run
from report import CACHE

SERVICES = Path(__file__).resolve().parents[2] / "services"
JAVA = ["java", *(f"--add-opens=java.base/java.{package}=ALL-UNNAMED" for package in ("lang", "nio", "util"))]

DUCKDB = """
import csv, duckdb, sys
csv.writer(sys.stdout).writerows(duckdb.connect().execute(sys.stdin.read()).fetchall())
"""
DUCKDB_EACH = """
import csv, duckdb, json, sys
db, rows = duckdb.connect(), csv.writer(sys.stdout)
setup, queries = json.load(sys.stdin)
db.execute(setup)
for query in queries:
    rows.writerows(db.execute(query).fetchall())
"""
# The start of Python varies by as much as a short query takes, so these time the query themselves.
TIMED = """
import csv, sys, time
{setup}
cpu, wall = time.process_time(), time.perf_counter()
rows = {query}
print(time.process_time() - cpu, time.perf_counter() - wall)
csv.writer(sys.stdout).writerows(rows)
"""


@dataclass(frozen=True)
class Engines:
    """Each call starts a process. SQL engines print the last result as CSV."""

    binary: Path
    threads: int
    timeout_s: float | None = None

    def thalweg(self, sql: str, *options: str) -> Cost:
        """Runs a script with options given as `key=value`. The result has a header."""
        defined = (f"-D{option}" for option in (f"parallelism.default={self.threads}", *options))
        command: list[str | Path] = [self.binary, "sql", "-f", "/dev/stdin", "--output", "csv", *defined]
        return run(command, sql, timeout_s=self.timeout_s)

    def duckdb(self, sql: str) -> Cost:
        """Runs a script. The result has no header."""
        with tempfile.TemporaryDirectory() as spills:
            script = self._duckdb_settings(spills) + sql
            return run([sys.executable, "-c", DUCKDB], script, timeout_s=self.timeout_s)

    def duckdb_each(self, setup: str, queries: list[str]) -> Cost:
        """Runs a script and then queries. Their results follow each other, without headers."""
        with tempfile.TemporaryDirectory() as spills:
            script = self._duckdb_settings(spills) + setup
            given = json.dumps([script, queries])
            return run([sys.executable, "-c", DUCKDB_EACH], given, timeout_s=self.timeout_s)

    def duckdb_query(self, setup: str, query: str) -> Cost:
        """Runs a script and then a query. The times are of the query alone."""
        with tempfile.TemporaryDirectory() as spills:
            script = self._duckdb_settings(spills) + setup
            connect = f"import duckdb; db = duckdb.connect(); db.execute({script!r})"
            return self.python_query(connect, f"db.execute({query!r}).fetchall()")

    def polars_query(self, setup: str, rows: str) -> Cost:
        """Runs Python code and then evaluates `rows`. The times are of that alone."""
        return self.python_query(f"import polars as pl\n{setup}", rows)

    def _duckdb_settings(self, spills: str) -> str:
        return (
            f"SET threads = {self.threads}; SET temp_directory = '{spills}'; SET enable_progress_bar = false;"
        )

    def python_query(self, setup: str, query: str) -> Cost:
        """Runs Python code and then evaluates `query`, a list of rows. The times are of that alone."""
        code = TIMED.format(setup=setup, query=query)
        process = run([sys.executable, "-"], code, {"POLARS_MAX_THREADS": str(self.threads)}, self.timeout_s)
        times, _, output = process.output.partition("\n")
        cpu_s, wall_s = map(float, times.split())
        return replace(process, cpu_s=cpu_s, wall_s=wall_s, output=output)


def parser(description: str | None, rounds: int) -> argparse.ArgumentParser:
    """Returns a parser with the arguments that all comparisons take."""
    made = argparse.ArgumentParser(description=description)
    made.add_argument("binary", type=lambda path: Path(path).resolve(), help="an optimised thalweg")
    made.add_argument("--threads", type=int, default=2)
    made.add_argument("--rounds", type=int, default=rounds)
    return made


def tpch_data(scale: float) -> Path:
    """Returns the folder with a Parquet file for each TPC-H table, which is generated once."""
    return made_once(CACHE / "tpch" / f"tpchgen-sf{scale:g}", partial(_generate, "tpch", scale))


def tpcds_data(scale: float) -> Path:
    """Returns the folder with a Parquet file for each TPC-DS table, which is generated once."""
    return made_once(CACHE / "tpcds" / f"tpcgen-sf{scale:g}", partial(_generate, "tpcds", scale))


def made_once(folder: Path, make: Callable[[Path], None]) -> Path:
    """Returns the folder. If it is missing, `make` fills another that then takes its name."""
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        print(f"making {folder}", file=sys.stderr)
        with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".making-") as staging:
            made = Path(staging, folder.name)
            made.mkdir()
            make(made)
            made.rename(folder)
    return folder


def _generate(benchmark: str, scale: float, folder: Path) -> None:
    generator = Path(sys.executable).with_name("tpcgen-cli")
    run([generator, benchmark, "parquet", "-s", f"{scale:g}", "--output-dir", folder])
