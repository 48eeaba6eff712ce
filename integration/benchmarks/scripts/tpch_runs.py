"""Reads the TPC-H queries, and compares Thalweg's answers with DuckDB's."""

import argparse
import csv
import math
import re
from collections.abc import Iterator
from pathlib import Path

QUERIES = Path(__file__).resolve().parents[2] / "tpch" / "queries"
ALL_QUERIES = ",".join(map(str, range(1, 23)))


def add_arguments(parser: argparse.ArgumentParser, scale: float) -> None:
    parser.add_argument("--scale", type=float, default=scale)
    parser.add_argument("--data", type=Path, help="a folder with the tables [default: generated]")
    parser.add_argument("--queries", default=ALL_QUERIES, help="such as 17,18,21")


def queries(numbers: str, scale: float) -> Iterator[tuple[str, str]]:
    """Yields the name and text of each query."""
    for name in (f"q{number}" for number in numbers.split(",")):
        # The specification makes this constant depend on the scale factor.
        yield name, (QUERIES / f"{name}.sql").read_text().replace("{Q11FRAC}", f"{0.0001 / scale:.10f}")


def check(name: str, own: str, peer: str) -> None:
    """Exits unless both results have the same rows. Only Thalweg prints a header."""
    check_rows(name, list(csv.reader(own.splitlines()[1:])), list(csv.reader(peer.splitlines())), "DuckDB")


def check_rows(name: str, found: list[list[str]], expected: list[list[str]], peer: str) -> None:
    """Exits unless Thalweg has found the peer's rows. Rows that tie in the order may come in any."""
    if len(found) != len(expected):
        raise SystemExit(f"{name}: Thalweg has {len(found)} rows and {peer} {len(expected)}")
    # Thalweg prints an empty line for a row that is one NULL.
    for row, wanted in zip(sorted(row or [""] for row in found), sorted(expected)):
        if len(row) != len(wanted) or not all(map(is_same, row, wanted)):
            raise SystemExit(f"{name}: Thalweg has {row} where {peer} has {wanted}")


def is_same(own: str, peer: str) -> bool:
    """Allows for quotients, which are decimals with at least six places in Thalweg and doubles in DuckDB."""
    is_quotient = re.fullmatch(r"-?\d+\.\d{6,}", own) and re.fullmatch(r"[-+.e\d]+", peer)
    return math.isclose(float(own), float(peer), rel_tol=1e-12, abs_tol=1e-6) if is_quotient else own == peer
