"""Describes a workload: tables that DuckDB generates, and statements in the form that each engine takes."""

import re
import zlib
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from engines import Engines, made_once
from report import CACHE

# Each value is a hash of a seed, such as the row's number, and of a salt below 64. So the data is the same
# in every run, and columns with different salts are independent. `skewed` favours small numbers.
MACROS = """
CREATE MACRO bits(seed, salt) AS (hash(seed::BIGINT * 64 + salt) >> 1)::BIGINT;
CREATE MACRO uniform(seed, salt) AS bits(seed, salt) / 9223372036854775808e0;
CREATE MACRO pick(seed, salt, n) AS bits(seed, salt) % n;
CREATE MACRO skewed(seed, salt, n, exponent) AS floor(n * pow(uniform(seed, salt), exponent))::BIGINT;
"""
# Patterns and their replacements. Flink's aggregates keep the type of their argument, so the statements
# widen integers first. A peer is spared each cast that it does not need.
TO_POLARS = [
    (r"\bAVG\(CAST\((\w+|\w+\(\w+\)) AS DOUBLE\)", r"AVG(\1"),
    (r"\bPERCENTILE\(", "QUANTILE_CONT("),
    (r"\bLISTAGG\(", "STRING_AGG("),
    (r"\bFLOOR\((\w+) TO (\w+)\)", r"DATE_TRUNC('\2', \1)"),
]
TO_DUCKDB = [*TO_POLARS, (r"\bSUM\(CAST\((\w+) AS BIGINT\)", r"SUM(\1")]


@dataclass(frozen=True)
class Statement:
    """A query in Thalweg's SQL, whose rows come in a defined order.

    `duckdb` is DuckDB's SQL, where it differs by more than `TO_DUCKDB`. `polars` is a Python expression for
    a LazyFrame, where Polars' SQL is slower or cannot express the query. The expression can use `pl`, `col`
    and the tables, and it may rely on their keys but not on their values. If ties leave a choice of rows,
    `compared` has the positions of the columns that all right answers share.
    """

    name: str
    sql: str
    duckdb: str | None = None
    polars: str | None = None
    compared: Sequence[int] | None = None

    @property
    def for_duckdb(self) -> str:
        return self.duckdb or _edited(self.sql, TO_DUCKDB)

    @property
    def for_polars(self) -> str:
        return f"({self.polars})" if self.polars else f"tables.execute({_edited(self.sql, TO_POLARS)!r})"


@dataclass(frozen=True)
class Workload:
    """`tables` takes a number of rows, and returns DuckDB's query for each table. `setup` runs before."""

    name: str
    title: str
    default_rows: int
    tables: Callable[[int], dict[str, str]]
    statements: Sequence[Statement]
    setup: str = ""

    def files(self, engines: Engines, rows: int) -> list[Path]:
        """Returns a Parquet file for each table. The files are generated again when their SQL changes."""
        setup, tables = MACROS + self.setup, self.tables(rows)

        def generate(folder: Path) -> None:
            copies = (f"COPY ({query}) TO '{folder / name}.parquet';" for name, query in tables.items())
            engines.duckdb(setup + "".join(copies))

        checksum = zlib.crc32(repr((setup, tables)).encode())
        return sorted(made_once(CACHE / self.name / f"{rows}-{checksum:08x}", generate).glob("*.parquet"))


def _edited(text: str, edits: list[tuple[str, str]]) -> str:
    for pattern, replacement in edits:
        text = re.sub(pattern, replacement, text)
    return text
