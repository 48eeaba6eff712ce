"""Runs a Hadoop site's statements: ORC and Avro beside ClickHouse, the others beside DuckDB.

Each run has a process of its own, and all engines get the same number of rounds.
"""

import re
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path

from engines import Engines, made_once, parser
from measure import Cost, typical, without
from report import record
from sites_statements import BY_PEER, SITES
from workload import Statement
from workload_runs import OWN, Result, report

TITLES = {"ClickHouse": "ORC and Avro", "DuckDB": "Nested, wide and long SQL, small files"}
SMALL_FILES = 3000
SMALL_COLUMNS = {"id": "BIGINT", "customer": "BIGINT", "region": "STRING", "weight": "DOUBLE"}
ORDERS = """(id BIGINT, customer BIGINT, region STRING, status STRING, price DECIMAL(12, 2), weight DOUBLE,
    sold DATE, note STRING)"""


@dataclass(frozen=True)
class Table:
    """Files, with their columns in Thalweg's DDL, and the peer's call that reads them."""

    path: Path
    format: str
    columns: str = ""
    peer: str = ""

    @property
    def ddl(self) -> str:
        options = f"'connector' = 'filesystem', 'path' = '{self.path}', 'format' = '{self.format}'"
        return f"CREATE TABLE {self.path.stem} {self.columns} WITH ({options});"


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--only", default="*", metavar="NAME", help="a statement, or a pattern with *")
    args = arguments.parse_args()
    names = [each.name for each in SITES.statements]
    if args.rounds < 1 or not any(fnmatchcase(name, args.only) for name in names):
        arguments.error(f"give a round or more, and one of {', '.join(names)}")
    engines = Engines(args.binary, args.threads)
    tables = _tables(engines)
    start = typical([engines.thalweg("SELECT 1;") for _ in range(9)])
    rows = []
    for peer, statements in BY_PEER.items():
        chosen = [each for each in statements if fnmatchcase(each.name, args.only)]
        results = [_measure(engines, peer, each, tables, start, args.rounds) for each in chosen]
        if results:
            rows += report(TITLES[peer], args, results)
    record(SITES.name, args.binary, rows)


def _measure(
    engines: Engines, peer: str, statement: Statement, tables: list[Table], start: Cost, rounds: int
) -> Result:
    """Each engine lists the files within the measured time."""
    ddl = ""
    query = statement.for_duckdb
    for table in tables:
        query, uses = re.subn(rf"\b{table.path.stem}\b(?![/.])", table.peer, query)
        ddl += table.ddl if uses else ""
    own = []
    other = []
    for _ in range(rounds):
        own.append(without(engines.thalweg(f"{ddl}{statement.sql};"), start))
        other.append(engines.duckdb_query("SELECT 1", query) if peer == "DuckDB" else _chdb(engines, query))
    return Result(statement, {OWN: typical(own), peer: typical(other)})


def _chdb(engines: Engines, query: str) -> Cost:
    settings = f"SET max_threads = {engines.threads}, output_format_decimal_trailing_zeros = 1"
    setup = f"import chdb.session; db = chdb.session.Session(); db.query({settings!r}); db.query('SELECT 1')"
    return engines.python_query(setup, f"csv.reader(str(db.query({query!r}, 'CSV')).splitlines())")


def _tables(engines: Engines) -> list[Table]:
    files = SITES.files(engines, SITES.default_rows)
    orders = files[0].with_name("orders.parquet")
    folder = made_once(orders.with_name("copies"), partial(_copy, engines, orders))
    columns = ", ".join(map(" ".join, SMALL_COLUMNS.items()))
    partitioned = f"({columns}, p BIGINT) PARTITIONED BY (p)"
    typed = f"columns = {SMALL_COLUMNS}, auto_detect = false"
    copies = [
        ("orders_orc", "orc", ORDERS, "file('PATH/*', ORC)"),
        ("orders_avro", "avro", ORDERS, "file('PATH/part*', Avro)"),
        ("small_partitions", "parquet", partitioned, "read_parquet('PATH/*/*')"),
        *(
            (f"small_{kind}", kind, f"({columns})", f"read_{kind}('PATH/*'{options})")
            for kind, options in (("parquet", ""), ("csv", f", {typed}"), ("json", f", {typed}"))
        ),
    ]
    return [Table(file, "parquet", peer=f"'{file}'") for file in files] + [
        Table(folder / name, kind, ddl, call.replace("PATH", str(folder / name)))
        for name, kind, ddl, call in copies
    ]


def _copy(engines: Engines, orders: Path, folder: Path) -> None:
    """Writes the orders as ORC, as Avro, and the first of them as small files."""
    (folder / "orders_orc").mkdir()
    engines.python_query(
        "from pyarrow import orc, parquet\n"
        f"orc.write_table(parquet.read_table('{orders}'), '{folder}/orders_orc/0.orc', compression='zlib', "
        "dictionary_key_size_threshold=0.8)",
        "[]",
    )
    ddl = Table(orders, "parquet").ddl + Table(folder / "orders_avro", "avro", ORDERS).ddl
    engines.thalweg(f"{ddl} INSERT INTO orders_avro SELECT * FROM orders;")
    rows = f"SELECT {', '.join(SMALL_COLUMNS)}, id // 200 AS p FROM '{orders}' WHERE p < {SMALL_FILES}"
    formats = {"partitions": "parquet", "parquet": "parquet", "csv": "csv, HEADER false", "json": "json"}
    for name, kind in formats.items():
        table = folder / f"small_{name}"
        engines.duckdb(f"SET threads = 1; COPY ({rows}) TO '{table}' (FORMAT {kind}, PARTITION_BY p)")
        if name != "partitions":
            for number, file in enumerate(sorted(table.glob("*/*"))):
                file.rename(table / f"{number}.{name}")
            for partition in list(table.glob("p=*")):
                partition.rmdir()


if __name__ == "__main__":
    main()
