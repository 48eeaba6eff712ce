"""Runs the same queries on a local disk and on a real HDFS, and compares the CPU time of Thalweg's process.

It starts HDFS, which needs Java, and takes about three minutes.
"""

import tempfile
from pathlib import Path

from engines import Engines, parser, tpch_data
from hadoop import running_hdfs
from measure import Cost, typical
from query_runs import print_costs
from report import compared, record
from tpch_runs import add_arguments, queries

COLUMNS = "l_orderkey BIGINT, l_quantity DECIMAL(15, 2), l_shipdate DATE, l_shipmode STRING, l_comment STRING"
SCAN = "SELECT SUM(l_orderkey), SUM(l_quantity), MAX(l_shipdate), MIN(l_shipmode), MAX(l_comment) FROM {};"
LOCAL = "Local disk"
TEXT_FORMATS = ("csv", "json")


def table(name: str, path: str, file_format: str) -> str:
    columns = f"({COLUMNS})" if file_format in TEXT_FORMATS else ""
    options = f"'connector' = 'filesystem', 'path' = '{path}', 'format' = '{file_format}'"
    return f"CREATE TABLE {name} {columns} WITH ({options});"


def compare(engines: Engines, scripts: list[str], rounds: int, *options: str) -> list[Cost]:
    """Runs scripts in turn, which must print the same."""
    runs = [[engines.thalweg(script, *options) for script in scripts] for _ in range(rounds)]
    costs = [*map(typical, zip(*runs))]
    if len({cost.output for cost in costs}) > 1:
        raise SystemExit(f"the answers to `{scripts[0][-200:]}` differ")
    return costs


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add_arguments(arguments, scale=1)
    args = arguments.parse_args()
    engines, data = Engines(args.binary, args.threads), (args.data or tpch_data(args.scale)).resolve()
    with tempfile.TemporaryDirectory(prefix="thalweg-hdfs-") as text, running_hdfs() as hdfs:
        names = ", ".join(column.split()[0] for column in COLUMNS.split(", ") if column.startswith("l_"))
        lineitem = table("lineitem", f"{data}/lineitem.parquet", "parquet")
        for name in TEXT_FORMATS:
            engines.thalweg(
                f"{lineitem} {table('t', f'{text}/{name}', name)} INSERT INTO t SELECT {names} FROM lineitem;"
            )
        hdfs.put(data, "/tpch")
        hdfs.put(Path(text), "/text")
        tpch = [
            "".join(table(file.stem, f"{folder}/{file.name}", "parquet") for file in data.glob("*.parquet"))
            for folder in (f"{hdfs.url}/tpch", data)
        ]
        all_queries = "".join(query for _, query in queries(args.queries, args.scale))
        cases = {
            "TPC-H": [tables + all_queries for tables in tpch],
            "Parquet": [tables + SCAN.format("lineitem") for tables in tpch],
        }
        for name in TEXT_FORMATS:
            folders = (f"{hdfs.url}/text", text)
            cases[name.upper()] = [table("t", f"{it}/{name}", name) + SCAN.format("t") for it in folders]
        results = {name: compare(engines, scripts, args.rounds) for name, scripts in cases.items()}
    scans = dict(print_costs("Reading from HDFS", args, [LOCAL], results))
    tpch_row = compared("TPC-H from HDFS", LOCAL, {"TPC-H": scans.pop("TPC-H")})
    record("hdfs", args.binary, [tpch_row, compared("Scans from HDFS", LOCAL, scans)])


if __name__ == "__main__":
    main()
