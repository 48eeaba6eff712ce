"""Runs TPC-H queries on each engine, and compares their answers."""

import argparse
import csv
import math
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from engines import Engines
from measure import Cost, typical, without

QUERIES = Path(__file__).resolve().parent.parent / "tpch" / "queries"


@dataclass(frozen=True)
class Bench:
    """The engines, their tables and their memory limit, which Polars does not have.

    The times leave out the start of an engine and the declaration of the tables.
    """

    engines: Engines
    files: list[Path]
    memory_mb: int | None = None

    def thalweg(self, query: str) -> Cost:
        return without(self._thalweg_process(query), self._thalweg_start)

    @cached_property
    def _thalweg_start(self) -> Cost:
        return typical([self._thalweg_process("SELECT 1;") for _ in range(9)])

    def _thalweg_process(self, query: str) -> Cost:
        tables = "".join(
            f"CREATE TABLE {file.stem} "
            f"WITH ('connector' = 'filesystem', 'path' = '{file}', 'format' = 'parquet');"
            for file in self.files
        )
        limit = [f"taskmanager.memory.process.size={self.memory_mb}mb"] if self.memory_mb else []
        return self.engines.thalweg(tables + query, *limit)

    def duckdb(self, query: str) -> Cost:
        views = "".join(f"CREATE VIEW {file.stem} AS FROM '{file}';" for file in self.files)
        limit = f"SET memory_limit = '{self.memory_mb}MiB';" if self.memory_mb else ""
        return self.engines.duckdb_query(f"{limit} {views} SELECT 1;", query)

    def polars(self, query: str) -> Cost:
        tables = ", ".join(f"{file.stem}=pl.scan_parquet({str(file)!r})" for file in self.files)
        statement = query.strip().removesuffix(";")
        rows = "tables.execute({!r}).collect(engine='streaming').rows()".format
        setup = f"tables = pl.SQLContext({tables}); {rows('SELECT 1')}"
        return self.engines.polars_query(setup, rows(statement))


def add_arguments(parser: argparse.ArgumentParser, scale: float) -> None:
    parser.add_argument("--scale", type=float, default=scale)
    parser.add_argument("--data", type=Path, help="a folder with the tables [default: generated]")
    parser.add_argument("--queries", default=",".join(map(str, range(1, 23))), help="such as 17,18,21")


def queries(numbers: str, scale: float) -> Iterator[tuple[str, str]]:
    """Yields the name and text of each query."""
    for name in (f"q{number}" for number in numbers.split(",")):
        # The specification makes this constant depend on the scale factor.
        yield name, (QUERIES / f"{name}.sql").read_text().replace("{Q11FRAC}", f"{0.0001 / scale:.10f}")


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


def total(costs: list[Cost]) -> Cost:
    cpu_s, wall_s = sum(cost.cpu_s for cost in costs), sum(cost.wall_s for cost in costs)
    return Cost(cpu_s, wall_s, max(cost.peak_mb for cost in costs))


def cell(cost: Cost) -> str:
    return f"{cost.cpu_s:.2f} / {cost.wall_s:.2f} / {cost.peak_mb:.0f}"
