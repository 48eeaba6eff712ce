"""Measures tables of many files, on a local disk and on a real HDFS: queries for a few partitions, the memory
of a scan of all of them, and watched directories at rest.

It starts HDFS, which needs Java, and takes about ten minutes.
"""

import os
import subprocess
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from engines import Engines, parser
from hadoop import Hdfs, running_hdfs
from measure import typical
from report import Goal, print_table, record

PARTITIONS = 30_000
WATCHED_FILES = 10_000
FILTERS = {"k = 777": 1, "k IN (7, 777, 7777)": 3, "k BETWEEN 777 AND 779": 3, "k = -1": 0}
# Looks become rarer for 32 s. The NameNode's counters lag by up to 10 s.
SETTLE_S = 40
WATCH_S = 32


def table(path: str, is_partitioned: bool, options: str = "", name: str = "t") -> str:
    return (
        f"CREATE TABLE {name} (a INT, k INT) {'PARTITIONED BY (k)' if is_partitioned else ''} "
        f"WITH ('connector' = 'filesystem', 'path' = '{path}', 'format' = 'parquet'{options});"
    )


def fill(path: str, partitions: int) -> str:
    """Returns a script that writes partitions of one row each."""
    return (
        f"CREATE TABLE g (n INT) WITH ('connector' = 'datagen', 'number-of-rows' = '{partitions}', "
        f"'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '{partitions}');"
        f"SET 'execution.runtime-mode' = 'batch'; {table(path, True)} INSERT INTO t SELECT 1, n FROM g;"
    )


def make_watched(engines: Engines, folder: str) -> None:
    """Writes the files into partitions, and copies them one by one into a single directory."""
    flat = table(f"{folder}/flat", False, ", 'sink.rolling-policy.file-size' = '1b'", name="f")
    engines.thalweg(f"{fill(f'{folder}/tree', WATCHED_FILES)} {flat} INSERT INTO f SELECT * FROM t;")


def measure_queries(engines: Engines, places: dict[str, str], rounds: int) -> Goal:
    rows, wall_ms = [], {}
    for place, folder in places.items():
        path = f"{folder}/partitions"
        costs = {"INSERT": engines.thalweg(fill(path, PARTITIONS))}
        for condition, expected in {**FILTERS, "k > 0": PARTITIONS}.items():
            sql = f"{table(path, True)} SELECT COALESCE(SUM(a), 0) FROM t WHERE {condition};"
            repeats = 1 if expected == PARTITIONS else rounds
            costs[condition] = cost = typical([engines.thalweg(sql) for _ in range(repeats)])
            if cost.output.split()[-1] != str(expected):
                raise SystemExit(f"`{condition}` on {path} gave {cost.output}")
        for what, cost in costs.items():
            rows.append(
                [place, what, *(f"{n:.0f}" for n in (cost.wall_s * 1e3, cost.cpu_s * 1e3, cost.peak_mb))]
            )
        wall_ms[place] = costs["k = 777"].wall_s * 1e3
    print_table(
        f"{PARTITIONS:,} partitions",
        f"One Parquet file each. Whole processes, their start included; medians of {rounds} rounds, but one "
        "round of the INSERT and of the full scan.",
        ["", "statement", "wall ms", "CPU ms", "peak MB"],
        rows,
    )
    measured = wall_ms["HDFS"]
    return Goal(
        f"one of {PARTITIONS:,} partitions, on HDFS", "100 ms", f"{measured:.0f} ms", "", measured <= 100
    )


class Watcher:
    """A process that prints the rows of a watched table."""

    def __init__(self, engines: Engines, declaration: str, stack: ExitStack) -> None:
        sql = f"{declaration} CREATE TABLE p (a INT) WITH ('connector' = 'print'); INSERT INTO p SELECT a FROM t;"
        command = [str(engines.binary), "sql", "-e", sql, f"-Dparallelism.default={engines.threads}"]
        self.process = stack.enter_context(
            subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        )
        stack.callback(self.process.kill)

    def wait_for(self, rows: int) -> None:
        messages = []
        for line in self.process.stdout or ():
            if "+I[" in line:
                rows -= 1
            else:
                messages.append(line)
            if not rows:
                return
        raise SystemExit("the job that watches a directory has ended:\n" + "".join(messages))

    def cpu_s(self) -> float:
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure_watching(engines: Engines, places: dict[str, str], hdfs: Hdfs) -> Goal:
    rows = []
    shares: list[float] = []
    for folder in places.values():
        make_watched(engines, folder)
    if len(os.listdir(f"{places['local']}/flat")) != WATCHED_FILES:
        raise SystemExit("the copy has merged files")
    for layout, is_partitioned in {"one directory": False, "a partition each": True}.items():
        paths = {
            place: f"{folder}/{'tree' if is_partitioned else 'flat'}" for place, folder in places.items()
        }
        with ExitStack() as stack:
            watchers = {}
            for place, path in paths.items():
                declaration = table(path, is_partitioned, ", 'source.monitor-interval' = '1 s'")
                watchers[place] = Watcher(engines, declaration, stack)
                watchers[place].wait_for(WATCHED_FILES)
            time.sleep(SETTLE_S)
            calls, before = hdfs.calls(), {place: watcher.cpu_s() for place, watcher in watchers.items()}
            time.sleep(WATCH_S)
            used = {place: (watcher.cpu_s() - before[place]) / WATCH_S for place, watcher in watchers.items()}
            calls = hdfs.calls() - calls
            for place, watcher in watchers.items():
                engines.thalweg(f"{table(paths[place], is_partitioned)} INSERT INTO t VALUES (1, 1);")
                added = time.perf_counter()
                watcher.wait_for(1)
                per_second = f"{calls / WATCH_S:.1f}" if place == "HDFS" else ""
                rows.append(
                    [place, layout, f"{used[place]:.1%}", per_second, f"{time.perf_counter() - added:.1f}"]
                )
            shares.extend(used.values())
    print_table(
        f"{WATCHED_FILES:,} old files watched",
        f"An interval of 1 s and {engines.threads} subtasks, measured for {WATCH_S} s after {SETTLE_S} s of rest.",
        ["", "layout", "of a core", "NameNode calls a second", "s until a new file is read"],
        rows,
    )
    return Goal(
        f"{WATCHED_FILES:,} old files watched",
        "under 2% of a core",
        f"{max(shares):.1%}",
        "",
        max(shares) < 0.02,
    )


def main() -> None:
    args = parser(__doc__, rounds=9).parse_args()
    engines = Engines(args.binary, args.threads)
    with tempfile.TemporaryDirectory(prefix="thalweg-tables-") as local, running_hdfs() as hdfs:
        places = {"local": local, "HDFS": hdfs.url}
        record(
            "tables", [measure_queries(engines, places, args.rounds), measure_watching(engines, places, hdfs)]
        )


if __name__ == "__main__":
    main()
