"""Runs queries over Parquet files on each engine, and sums up what they take."""

import argparse
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from engines import Engines
from measure import Cost, typical, without
from report import Cases, print_table


@dataclass(frozen=True)
class Bench:
    """The engines, their tables and their memory limit, which Polars does not have.

    The times leave out the start of an engine and the declaration of the tables.
    """

    engines: Engines
    files: list[Path]
    memory_mb: int | None = None
    duckdb_setup: str = ""

    def thalweg(self, query: str) -> Cost:
        return without(self.thalweg_script(query), self._thalweg_start)

    @cached_property
    def _thalweg_start(self) -> Cost:
        return typical([self.thalweg_script("SELECT 1;") for _ in range(9)])

    def thalweg_script(self, script: str) -> Cost:
        """Runs statements in one process. The times are of the whole process."""
        limit = [f"taskmanager.memory.process.size={self.memory_mb}mb"] if self.memory_mb else []
        return self.engines.thalweg(self.thalweg_tables + script, *limit)

    @property
    def thalweg_tables(self) -> str:
        return "".join(
            f"CREATE TABLE {file.stem} "
            f"WITH ('connector' = 'filesystem', 'path' = '{file}', 'format' = 'parquet');\n"
            for file in self.files
        )

    def duckdb(self, query: str) -> Cost:
        return self.engines.duckdb_query(self._duckdb_start, query)

    def duckdb_each(self, queries: list[str]) -> Cost:
        """Runs queries in one process. The times are of the whole process."""
        return self.engines.duckdb_each(self._duckdb_start, queries)

    @property
    def _duckdb_start(self) -> str:
        views = "".join(f"CREATE VIEW {file.stem} AS FROM '{file}';" for file in self.files)
        limit = f"SET memory_limit = '{self.memory_mb}MiB';" if self.memory_mb else ""
        return f"{limit} {views} {self.duckdb_setup} SELECT 1;"

    def polars(self, query: str) -> Cost:
        tables = ", ".join(f"{file.stem}=pl.scan_parquet({str(file)!r})" for file in self.files)
        statement = query.strip().removesuffix(";")
        rows = "tables.execute({!r}).collect(engine='streaming').rows()".format
        setup = f"tables = pl.SQLContext({tables}); {rows('SELECT 1')}"
        return self.engines.polars_query(setup, rows(statement))


def print_costs(
    title: str, args: argparse.Namespace, peers: list[str], costs: dict[str, list[Cost]]
) -> Cases:
    """Takes each query's costs, Thalweg's first. Returns its CPU time beside that of the better peer."""
    cpu = {name: (own.cpu_s, min(it.cpu_s for it in others)) for name, (own, *others) in costs.items()}
    print_table(
        title,
        f"{args.threads} threads, medians of {args.rounds} interleaved rounds. CPU s / wall s / peak MB.",
        ["", "Thalweg", *peers, "CPU ratio"],
        ([name, *map(cell, costs[name]), f"{own / peer:.2f}"] for name, (own, peer) in cpu.items()),
    )
    return cpu


def cell(cost: Cost) -> str:
    return f"{cost.cpu_s:.2f} / {cost.wall_s:.2f} / {cost.peak_mb:.0f}"
