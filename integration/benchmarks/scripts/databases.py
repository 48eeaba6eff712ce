"""Fills and scans real databases with TPC-H's orders, and writes ORC and Avro, beside other clients.

Thalweg's CPU time is that of its whole process, which also starts and reads Parquet. The other clients are timed
without their start and their input. No server's CPU time is counted. What each client writes is read back and
compared with DuckDB's totals of the input.
"""

import re
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import geometric_mean

from database_systems import COLUMNS, SYSTEMS, Client, System
from engines import JAVA, SERVICES, Engines, parser, tpch_data
from measure import Cost, run, typical
from report import compared, print_table, record

ORDERS = """
    SELECT o_orderkey AS id, o_custkey AS customer, o_orderstatus AS status, o_totalprice::DOUBLE AS price,
           o_orderdate::TIMESTAMP_MS AS ordered, o_orderpriority AS priority, o_clerk AS clerk,
           o_shippriority AS urgency, o_comment AS note
    FROM '{}/orders.parquet' LIMIT {}"""
NAMES = ", ".join(column.split()[0] for column in COLUMNS.split(", "))
TOTALS = """
    SELECT COUNT(*), SUM(id), SUM({0}customer), MAX({0}status), MAX({0}price),
           SUM(EXTRACT(DAY FROM {0}ordered)), MAX({0}clerk), SUM(CHAR_LENGTH({0}note))
    FROM {1} AS t"""
BLACKHOLE = "'connector' = 'blackhole'"


@dataclass(frozen=True)
class Bench:
    """The engines, a running system, and the folder with the input as Parquet and CSV."""

    engines: Engines
    system: System
    work: Path
    totals: str

    def table(self, name: str, options: str) -> str:
        columns = re.sub(r"VARCHAR\(\d+\)", "STRING", COLUMNS)
        columns = f"f ROW<{columns}>" if self.system.has_family and name != "given" else columns
        return f"CREATE TABLE {name} (id BIGINT, {columns}) WITH ({options})"

    def writing(self, file_format: str, options: str) -> list[str]:
        given = f"'connector' = 'filesystem', 'path' = '{self.work}/given.{file_format}', 'format' = '{file_format}'"
        columns = f"ROW({NAMES})" if self.system.has_family else NAMES
        insert = f"INSERT INTO orders SELECT id, {columns} FROM given"
        return [self.table("given", given), self.table("orders", options), insert]

    def scanning(self, options: str) -> list[str]:
        insert = "INSERT INTO nowhere SELECT * FROM orders"
        return [self.table("orders", options), self.table("nowhere", BLACKHOLE), insert]

    def thalweg(self, statements: list[str]) -> Cost:
        return self.engines.thalweg(";".join(statements))

    def python(self, client: Client, code: str) -> Cost:
        rows = f"import pyarrow.parquet; rows = pyarrow.parquet.read_table('{self.work}/given.parquet')"
        return self.engines.python_query(f"{rows}\n{client.setup}", code)

    def python_scan(self, client: Client) -> Cost:
        cost = self.python(client, f"[[({client.scan}).num_rows]]")
        if cost.output.strip() != self.totals.partition(",")[0]:
            raise SystemExit(f"`{client.scan}` has read {cost.output.strip()} rows")
        return cost

    def flink(self, statements: list[str]) -> Cost:
        """Returns what the statements take beyond reading the input, in the third job of a JVM."""
        jars = run([SERVICES / "flink/jars.sh", SERVICES / "flink/databases/pom.xml"]).output.strip()
        reading = self.writing("csv", BLACKHOLE)
        has_input = statements[0] == reading[0]
        scripts = [self.work / f"{number}.sql" for number in range(3)]
        # A write cannot warm the JVM up, since the table must be empty.
        warm_up = reading if has_input else statements
        for script, content in zip(scripts, (warm_up, reading, statements)):
            script.write_text("\n;\n".join(content))
        java = [*JAVA, f"-Djava.io.tmpdir={self.work}", "-cp", f"{jars}/*", f"{SERVICES}/flink/RunTimed.java"]
        process = run([*java, f"parallelism.default={self.engines.threads}", *scripts])
        _, read, used = map(float, process.output.splitlines()[-3:])
        return replace(process, cpu_s=used - read * has_input)

    def checked(self, write: Callable[[], Cost]) -> Cost:
        self.system.make_empty()
        cost = write()
        query = TOTALS.format("t.f." if self.system.has_family else "", "orders")
        found = self.thalweg([self.table("orders", self.system.options), query]).output.splitlines()[-1]
        if found != self.totals:
            raise SystemExit(f"the table's totals are {found}, and the input's {self.totals}")
        return cost

    def cases(self) -> dict[str, dict[str, Callable[[], Cost]]]:
        """Thalweg writes last, so that the others scan its rows."""
        system, clients = self.system, self.system.clients.items()
        writes = {name: partial(self.python, it, f"[[{it.write}]]") for name, it in clients if it.write}
        scans = {name: partial(self.python_scan, it) for name, it in clients if it.scan}
        if system.flink_options:
            writes["Flink"] = partial(self.flink, self.writing("csv", system.flink_options))
            scans["Flink"] = partial(self.flink, self.scanning(system.flink_options))
        writes["Thalweg"] = partial(self.thalweg, self.writing("parquet", system.options))
        cases: dict[str, dict[str, Callable[[], Cost]]] = {
            "write": {name: partial(self.checked, write) for name, write in writes.items()}
        }
        if scans:
            cases["scan"] = {**scans, "Thalweg": partial(self.thalweg, self.scanning(system.options))}
        return cases


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--systems", default=",".join(SYSTEMS))
    arguments.add_argument("--rows", type=int, default=1_000_000, help="at most 1,500,000")
    args = arguments.parse_args()
    engines = Engines(args.binary, args.threads)
    lines = []
    results: dict[str, dict[str, tuple[float, float]]] = {"scan": {}, "write": {}}
    with tempfile.TemporaryDirectory(prefix="thalweg-databases-") as folder:
        work, orders = Path(folder), ORDERS.format(tpch_data(1), args.rows)
        copies = f"COPY given TO '{work}/given.parquet'; COPY given TO '{work}/given.csv' (HEADER false);"
        totals = engines.duckdb(
            f"CREATE TABLE given AS {orders}; {copies} {TOTALS.format('', 'given')}"
        ).output
        for name in filter(None, args.systems.split(",")):
            with SYSTEMS[name](work) as system:
                for case, clients in Bench(engines, system, work, totals.strip()).cases().items():
                    print(f"{name}, {case}", file=sys.stderr)
                    rounds = [[client() for client in clients.values()] for _ in range(args.rounds)]
                    seconds = {client: typical(costs).cpu_s for client, costs in zip(clients, zip(*rounds))}
                    own = seconds.pop("Thalweg")
                    best = min(seconds.values())
                    others = ", ".join(f"{client} {cpu_s:.2f}" for client, cpu_s in seconds.items())
                    lines.append([f"{name}, {case}", f"{own:.2f}", others, f"{own / best:.2f}"])
                    results[case][name] = own, best
        method = f"{args.rows:,} rows. CPU s, medians of {args.rounds} interleaved rounds."
        print_table("Databases", method, ["", "Thalweg", "Others", "Ratio to the best"], lines)
    titles = {"scan": "Scans of databases, mean", "write": "Writes to databases, ORC and Avro, mean"}
    rows = [
        compared(titles[case], "Best client", it, combine=geometric_mean)
        for case, it in results.items()
        if it
    ]
    record("databases", args.binary, rows)


if __name__ == "__main__":
    main()
