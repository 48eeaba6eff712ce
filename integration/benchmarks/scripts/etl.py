"""Copies TPC-H's lineitem between formats with Thalweg, DuckDB and Polars, and compares what that takes.

DuckDB checks that Thalweg's files hold the rows of the input. Scale factor 1 needs 6 GB in TMPDIR.
"""

import shutil
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from engines import Engines, parser, tpch_data
from measure import Cost, typical
from query_runs import cell
from report import Cases, compared, print_table, record

COLUMNS = {
    **dict.fromkeys(["l_orderkey", "l_partkey", "l_suppkey"], "BIGINT"),
    "l_linenumber": "INT",
    **dict.fromkeys(["l_quantity", "l_extendedprice", "l_discount", "l_tax"], "DECIMAL(15, 2)"),
    **dict.fromkeys(["l_returnflag", "l_linestatus"], "STRING"),
    **dict.fromkeys(["l_shipdate", "l_commitdate", "l_receiptdate"], "DATE"),
    **dict.fromkeys(["l_shipinstruct", "l_shipmode", "l_comment"], "STRING"),
}
POLARS_SCANS = {
    "parquet": "scan_parquet('{}')",
    "csv": "scan_csv('{}', try_parse_dates=True)",
    "json": "scan_ndjson('{}')",
}
POLARS_SINKS = {
    "parquet": "sink_parquet('{}', compression='snappy')",
    "csv": "sink_csv('{}')",
    "json": "sink_ndjson('{}')",
}
ENGINES = ("Thalweg", "DuckDB", "Polars")


@dataclass(frozen=True)
class Case:
    """A copy from one format to another."""

    name: str
    source: str
    target: str
    partition: str | None = None
    order: tuple[str, ...] = ()


CASES = [
    Case("csv to parquet", "csv", "parquet"),
    Case("json to parquet", "json", "parquet"),
    Case("parquet to parquet", "parquet", "parquet"),
    Case("parquet to partitions", "parquet", "parquet", partition="l_shipmode"),
    Case("parquet to 2,526 days", "parquet", "parquet", partition="l_shipdate"),
    Case("parquet to csv", "parquet", "csv"),
    Case("parquet to json", "parquet", "json"),
    Case("sorted", "parquet", "parquet", order=("l_partkey", "l_shipdate")),
]


@dataclass(frozen=True)
class Bench:
    """The engines, the input as Parquet, and a folder for the other inputs and for the output."""

    engines: Engines
    lineitem: Path
    work: Path

    def measure(self, case: Case, rounds: int) -> dict[str, Cost]:
        """Runs the engines in turn, so that noise on the machine affects them alike."""
        source, folder = self.source(case.source), self.work / "written"
        copies = {"Thalweg": self.thalweg, "DuckDB": self.duckdb}
        if not case.partition:
            copies["Polars"] = self.polars
        costs: dict[str, list[Cost]] = {engine: [] for engine in copies}
        for number in range(rounds):
            for engine, copy in copies.items():
                print(f"{case.name}, round {number + 1}, {engine}", file=sys.stderr)
                folder.mkdir()
                costs[engine].append(copy(case, source, folder / "out"))
                if engine == "Thalweg" and number == 0:
                    self.check(case, folder / "out")
                shutil.rmtree(folder)
        return {engine: typical(of_engine) for engine, of_engine in costs.items()}

    def source(self, kind: str) -> Path:
        if kind == "parquet":
            return self.lineitem
        path = self.work / f"lineitem.{kind}"
        self.engines.duckdb(f"COPY (FROM '{self.lineitem}') TO '{path}' (FORMAT {kind})")
        return path

    def thalweg(self, case: Case, source: Path, out: Path) -> Cost:
        columns = ", ".join(f"{name} {kind}" for name, kind in COLUMNS.items())
        header = ", 'csv.header' = 'true'" if case.source == "csv" else ""
        by = f"PARTITIONED BY ({case.partition})" if case.partition else ""
        return self.engines.thalweg(f"""
            CREATE TABLE s ({columns})
            WITH ('connector' = 'filesystem', 'path' = '{source}', 'format' = '{case.source}'{header});
            CREATE TABLE o ({columns}) {by}
            WITH ('connector' = 'filesystem', 'path' = '{out}', 'format' = '{case.target}');
            INSERT INTO o SELECT * FROM s {order_by(case)};""")

    def duckdb(self, case: Case, source: Path, out: Path) -> Cost:
        by = f", PARTITION_BY ({case.partition})" if case.partition else ""
        rows = f"SELECT * FROM read_{case.source}('{source}') {order_by(case)}"
        return self.engines.duckdb_query("SELECT 1", f"COPY ({rows}) TO '{out}' (FORMAT {case.target}{by})")

    def polars(self, case: Case, source: Path, out: Path) -> Cost:
        sort = f".sort({list(case.order)})" if case.order else ""
        scan, sink = POLARS_SCANS[case.source].format(source), POLARS_SINKS[case.target].format(out)
        return self.engines.polars_query("", f"[[pl.{scan}{sort}.{sink}]]")

    def check(self, case: Case, out: Path) -> None:
        """Exits unless the files hold the rows of the input, each file in the case's order."""
        files = [str(file) for file in out.rglob("[!._]*") if file.is_file()]
        written = {
            "parquet": f"read_parquet({files}, hive_partitioning = true, file_row_number = true)",
            "csv": f"read_csv({files}, columns = {COLUMNS}, auto_detect = false, header = false)",
            "json": f"read_json({files}, columns = {COLUMNS})",
        }[case.target]
        values = ", ".join(f"CAST({name} AS {kind})" for name, kind in COLUMNS.items())
        expected, found = (
            self.engines.duckdb(f"SELECT count(*), sum(hash({values})) FROM {rows}").output.strip()
            for rows in (f"'{self.lineitem}'", written)
        )
        if found != expected:
            raise SystemExit(f"{case.name}: the count and checksum are {found}, and not {expected}")
        if case.order:
            key = f"({', '.join(case.order)})"
            before = f"lag({key}) OVER (PARTITION BY filename ORDER BY file_row_number)"
            if self.engines.duckdb(f"SELECT 1 FROM {written} QUALIFY {before} > {key} LIMIT 1").output:
                raise SystemExit(f"{case.name}: a file is not in order")


def order_by(case: Case) -> str:
    return f"ORDER BY {', '.join(case.order)}" if case.order else ""


def beside_better_peer(results: dict[str, dict[str, Cost]], time: Callable[[Cost], float]) -> Cases:
    times = {name: [*map(time, costs.values())] for name, costs in results.items()}
    return {name: (own, min(peers)) for name, (own, *peers) in times.items()}


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--scale", type=float, default=1)
    arguments.add_argument("--data", type=Path, help="a folder with lineitem.parquet [default: generated]")
    arguments.add_argument("--only", action="append", choices=[case.name for case in CASES])
    args = arguments.parse_args()
    engines = Engines(args.binary, args.threads)
    lineitem = (args.data or tpch_data(args.scale)).resolve() / "lineitem.parquet"
    with tempfile.TemporaryDirectory(prefix="thalweg-etl-") as work:
        bench = Bench(engines, lineitem, Path(work))
        cases = [case for case in CASES if not args.only or case.name in args.only]
        results = {case.name: bench.measure(case, args.rounds) for case in cases}
    count = int(engines.duckdb(f"SELECT count(*) FROM '{lineitem}'").output)
    cpu = beside_better_peer(results, lambda cost: cost.cpu_s)
    print_table(
        "ETL",
        f"{count:,} rows of lineitem, {args.threads} threads, medians of {args.rounds} interleaved rounds. "
        "CPU s / wall s / peak MB. Only Thalweg's times include its start.",
        ["", *ENGINES, "CPU ratio"],
        (
            [
                name,
                *(cell(results[name][it]) if it in results[name] else "-" for it in ENGINES),
                f"{own / peer:.2f}",
            ]
            for name, (own, peer) in cpu.items()
        ),
    )
    groups = {
        "CSV and JSON to Parquet": {it.name: cpu[it.name] for it in cases if it.source != "parquet"},
        "Parquet sorted, partitioned or converted": {
            it.name: cpu[it.name] for it in cases if it.source == "parquet"
        },
        "All these copies, wall time": beside_better_peer(results, lambda cost: cost.wall_s),
    }
    record("etl", args.binary, [compared(work, "DuckDB, Polars", it) for work, it in groups.items() if it])


if __name__ == "__main__":
    main()
