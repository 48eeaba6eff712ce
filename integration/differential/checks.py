#!/usr/bin/env python3
"""Prints integration/sql/write/checks_like_sqlite.slt.

SQLite enforces each check as a table constraint. The rows that it turns away are the expected violations.
"""

import random
import sqlite3

COLUMNS = "id INT, a INT, b INT, s VARCHAR(9)"
CONDITIONS = [
    "a > 0",
    "a >= -3",
    "a <> b",
    "a < b OR b < 0",
    "a > -2 AND b < 3",
    "NOT (a = b AND s = 'x')",
    "a BETWEEN -2 AND b",
    "a IN (0, 1, 2)",
    "a IN (0, 1, NULL)",
    "a NOT IN (0, 1, NULL)",
    "a IS NOT NULL OR b IS NOT NULL",
    "COALESCE(a, b) > -3",
    "CASE WHEN s = 'x' THEN a > 0 END",
    "(a > 0) IS TRUE",
    "s LIKE 'x%'",
    "ABS(a * b) < 10",
]
NOT_NULL = ["id", "a", "a, b", "id, s"]
UNIQUE = ["id", "a", "a, b", "a, b, s", "id, a", "s"]

Row = tuple[int, int | None, int | None, str | None]


def some_rows() -> list[Row]:
    pick = random.Random(1).choice
    numbers = [None, None, *range(-3, 4)]
    return [(number, pick(numbers), pick(numbers), pick([None, "x", "xy", "z"])) for number in range(60)]


def ignored(rows: list[Row], columns: str) -> int:
    """Counts the rows that a table of these columns and constraints does not take."""
    database = sqlite3.connect(":memory:")
    database.execute(f"CREATE TABLE t ({columns})")
    return len(rows) - database.executemany("INSERT OR IGNORE INTO t VALUES (?, ?, ?, ?)", rows).rowcount


def conflicting_keys(rows: list[Row], key: str) -> int:
    database = sqlite3.connect(":memory:")
    database.execute(f"CREATE TABLE t ({COLUMNS}, conflicts INT DEFAULT 0, UNIQUE ({key}))")
    database.executemany("INSERT INTO t VALUES (?, ?, ?, ?, 0) ON CONFLICT DO UPDATE SET conflicts = 1", rows)
    return int(database.execute("SELECT SUM(conflicts) FROM t").fetchone()[0])


def record(check: str, violations: int, noun: str) -> None:
    print(f"\nstatement error failed for {violations} {noun}" if violations else "\nstatement ok")
    print(f"INSERT INTO target CHECK {check} SELECT * FROM source")


def main() -> None:
    rows = some_rows()
    print("# Written by integration/differential/checks.py. The counts are those of SQLite's constraints.")
    print("\ncontrol substitution on")
    print(f"\nstatement ok\nCREATE TABLE target ({COLUMNS}) WITH ('connector' = 'blackhole')")
    options = "'connector' = 'filesystem', 'path' = '$__TEST_DIR__/source', 'format' = 'json'"
    print(f"\nstatement ok\nCREATE TABLE source ({COLUMNS}) WITH ({options})")
    for first in range(0, len(rows), 20):
        values = ", ".join(map(str, rows[first : first + 20])).replace("None", "NULL")
        print(f"\nstatement ok\nINSERT INTO source VALUES {values}")
    for condition in CONDITIONS:
        record(f"({condition})", ignored(rows, f"{COLUMNS}, CHECK ({condition})"), "row")
    for names in NOT_NULL:
        declared = [
            f"{column} NOT NULL" if column.split()[0] in names.split(", ") else column
            for column in COLUMNS.split(", ")
        ]
        record(f"NOT NULL ({names})", ignored(rows, ", ".join(declared)), "row")
    for key in UNIQUE:
        record(f"UNIQUE ({key})", conflicting_keys(rows, key), "key")


if __name__ == "__main__":
    main()
