"""Runs Thalweg, DuckDB and Polars with the same number of threads, and makes TPC-H data for them."""

import argparse
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from measure import Cost, run
from report import CACHE

DUCKDB = """
import csv, duckdb, sys
csv.writer(sys.stdout).writerows(duckdb.connect().execute(sys.stdin.read()).fetchall())
"""


@dataclass(frozen=True)
class Engines:
    """Each call starts a process. SQL engines print the last result as CSV."""

    binary: Path
    threads: int

    def thalweg(self, sql: str, *options: str) -> Cost:
        """Runs a script with options given as `key=value`. The result has a header."""
        defined = (f"-D{option}" for option in (f"parallelism.default={self.threads}", *options))
        return run([self.binary, "sql", "-f", "/dev/stdin", "--output", "csv", *defined], sql)

    def duckdb(self, sql: str) -> Cost:
        """Runs a script. The result has no header."""
        with tempfile.TemporaryDirectory() as spills:
            setup = f"SET threads = {self.threads}; SET temp_directory = '{spills}';"
            return run([sys.executable, "-c", DUCKDB], f"{setup} SET enable_progress_bar = false; {sql}")

    def polars(self, code: str) -> Cost:
        """Runs Python code in which Polars is `pl`."""
        threads = {"POLARS_MAX_THREADS": str(self.threads)}
        return run([sys.executable, "-c", f"import polars as pl\n{code}"], env=threads)


def parser(description: str | None, rounds: int) -> argparse.ArgumentParser:
    """Returns a parser with the arguments that all comparisons take."""
    made = argparse.ArgumentParser(description=description)
    made.add_argument("binary", type=lambda path: Path(path).resolve(), help="an optimised thalweg")
    made.add_argument("--threads", type=int, default=2)
    made.add_argument("--rounds", type=int, default=rounds)
    return made


def tpch_data(scale: float) -> Path:
    """Returns the folder with a Parquet file for each TPC-H table, which is generated once."""
    folder = CACHE / "tpch" / f"tpchgen-sf{scale:g}"
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        print(f"generating TPC-H data in {folder}", file=sys.stderr)
        with tempfile.TemporaryDirectory(dir=folder.parent, prefix=".making-") as staging:
            tables = Path(staging, "tables")
            generator = Path(sys.executable).with_name("tpchgen-cli")
            run([generator, "parquet", "-s", f"{scale:g}", "--output-dir", tables])
            tables.rename(folder)
    return folder
