"""Generates tables that are large enough for pruning, runtime filters and the operators' fast paths.

DuckDB computes the rows and writes them as Parquet. A column ascends, descends, is constant or is random, so
that the statistics of files and row groups differ. NULLs come singly or in runs, and some files lack a column.
"""

from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from random import Random

from expressions import TYPES

# The rows, as a range, and the files of each table.
SIZES = {"orders": (12_000, 20_000, 6), "customers": (300, 3_000, 12), "picked": (5, 30, 1)}
# DuckDB writes no smaller row groups.
ROW_GROUP_ROWS = 2048
# The value of each type for an `n` from -50 to 49. The literals of `expressions.py` lie within these ranges.
VALUES = {
    "int": "n",
    "small": "n * 3 + 2",
    "long": "CASE WHEN n > 40 THEN 3000000000 + n - 45 ELSE n END",
    "decimal": "n * 0.25",
    "float": "n * 0.25",
    "double": "n * 0.25",
    "string": "['', '12', 'Ab c', 'a', 'a_b%', 'b', 'more than twelve bytes', 'né'][(n + 50) // 13 + 1]"
    " || CASE WHEN n % 2 = 0 THEN '' ELSE abs(n)::TEXT END",
    "bool": "n > 0",
    "date": "DATE '2024-02-29' + n * 197",
    "time": "TIME '12:30:15' + to_minutes(n * 13)",
    "timestamp": "TIMESTAMP '2024-03-01' + to_milliseconds(n * 18000250)",
    "instant": "TIMESTAMP '2024-03-01' + to_minutes(n * 700)",
    "bytes": "encode(chr(97 + abs(n) % 3))",
    "array": "[n, 1][:abs(n) % 3]",
    "row": "{'n': nullif(n, 3), 's': chr(97 + abs(n) % 3)}",
    "rows": "[{'n': n, 's': 'a'}]",
    "map": "map(['a', 'b'], [n, n % 3])",
}
SPECIAL_FLOAT = (
    "CASE WHEN n < -47 THEN '-Infinity'::DOUBLE WHEN n IN (-1, -2) THEN '-0.0'::DOUBLE"
    " WHEN n IN (20, 47) THEN 'NaN'::DOUBLE WHEN n IN (-20, 48) THEN -('NaN'::DOUBLE)"
    " WHEN n = 49 THEN 'Infinity'::DOUBLE ELSE n * 0.25::DOUBLE END"
)
COLUMNS = {"id": "int", "k": "int"} | {f"c_{name}": name for name in TYPES}


@dataclass(frozen=True)
class Tables:
    """The statements that make the tables of one seed."""

    # Create DuckDB's tables and write the files.
    duckdb: list[str]
    # Declare the tables in a session of Thalweg.
    declarations: list[str]
    # Run once in Thalweg, after the declarations.
    inserts: list[str]


def tables(seed: int, folder: Path, special_floats: bool) -> Tables:
    """Returns the statements for tables below `folder`, and creates their directories."""
    random = Random(f"large tables {seed}")
    values = VALUES | (dict.fromkeys(("float", "double"), SPECIAL_FLOAT) if special_floats else {})
    duckdb = []
    for name, (fewest, most, files) in SIZES.items():
        (folder / name).mkdir()
        rows = random.randint(fewest, most)
        starts = [0, *sorted(random.sample(range(1, rows), files - 1)), rows]
        duckdb += _table(name, starts, values, folder / name, random)
    duckdb.append("CREATE TABLE copied AS FROM orders")
    # Thalweg's own files have page indexes, bloom filters and bounds of floats.
    options = {
        "row-group.rows": random.choice(["700", "3000"]),
        "page.size": "1kb",
        "bloom.filter.enabled": random.choice(["true", "false"]),
        "enable.dictionary": random.choice(["true", "false"]),
    }
    written = "".join(f", 'parquet.{key}' = '{value}'" for key, value in options.items())
    partitions = random.choice(["", " PARTITIONED BY (c_bool)"])
    declarations = [_declaration(name, folder) for name in SIZES]
    declarations.append(_declaration("copied", folder, partitions, written))
    return Tables(duckdb, declarations, ["INSERT INTO copied SELECT * FROM orders"])


def _declaration(name: str, folder: Path, partitions: str = "", options: str = "") -> str:
    columns = ", ".join(f"{column} {TYPES[kind][0]}" for column, kind in COLUMNS.items())
    options = f"'connector' = 'filesystem', 'path' = '{folder / name}', 'format' = 'parquet'{options}"
    return f"CREATE TABLE {name} ({columns}){partitions} WITH ({options})"


def _table(name: str, starts: list[int], values: dict[str, str], folder: Path, random: Random) -> list[str]:
    """`starts` holds the first row of each file, and then the number of rows. `i` numbers the rows."""
    rows, files = starts[-1], list(pairwise(starts))
    # Each column is in at least one file.
    missing = {
        column: random.sample(files, random.randrange(len(files)) if random.random() < 0.25 else 0)
        for column in COLUMNS
        if column != "id"
    }
    step = random.choice([1, 1, 7]) if rows < SIZES["orders"][0] else 1
    keys = {
        "id": random.choice([f"i * {step}", f"({rows} - i) * {step}"]),
        "k": random.choice(["i // 5", f"{_noise(random)} % 400", f"{_noise(random)} % 15000", "i + 1"]),
    }
    columns = []
    for column, kind in COLUMNS.items():
        value = (
            keys.get(column)
            or f"list_transform([({_number(rows, random)})::INT], lambda n: {values[kind]})[1]"
        )
        lacking = (f"i >= {start} AND i < {end}" for start, end in missing.get(column, []))
        is_null = " OR ".join([_nulls(rows, random) if column != "id" else "false", *lacking])
        columns.append(f"CAST(CASE WHEN NOT ({is_null}) THEN {value} END AS {TYPES[kind][1]}) AS {column}")
    statements = [f"CREATE TABLE {name} AS SELECT i, {', '.join(columns)} FROM range({rows}) r (i)"]
    for number, (start, end) in enumerate(files):
        stored = ", ".join(column for column in COLUMNS if (start, end) not in missing.get(column, []))
        statements.append(
            f"COPY (SELECT {stored} FROM {name} WHERE i >= {start} AND i < {end})"
            f" TO '{folder}/{number:02}.parquet' (ROW_GROUP_SIZE {ROW_GROUP_ROWS})"
        )
    return [*statements, f"ALTER TABLE {name} DROP COLUMN i"]


def _number(rows: int, random: Random) -> str:
    """Returns an expression from -50 to 49."""
    ascending = f"i * 100 // {rows} - 50"
    few, many = f"{_noise(random)} % 5 - 2", f"{_noise(random)} % 100 - 50"
    return random.choice([ascending, f"-1 - ({ascending})", few, many, many, "i // 700 % 3", "1"])


def _nulls(rows: int, random: Random) -> str:
    """Returns the condition of the rows that are NULL."""
    runs = f"i // {max(rows // random.randint(3, 20), 1)} % 3"
    return random.choice(["false", "false", f"{_noise(random)} % 10 = 0", f"{runs} = 0", f"{runs} = 1"])


def _noise(random: Random) -> str:
    return f"(hash(i + {random.randrange(1 << 30)}) % 1000003)::INT"
