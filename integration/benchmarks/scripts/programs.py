"""Runs two streaming jobs as programs, as SQL and with Flink's DataStream API, and compares their answers.

`count` drops a seventh of the clicks, and counts the rest by user and minute. `timers` keeps a sum and a timer
for each user, and all timers fire at the end. Each engine computes the same events from their numbers, so no
file format favours one. The time of a run over a few events is subtracted, and Flink's JVM is warm.
The programs are in examples/programs/benchmark.rs, and Flink's jobs in integration/services/flink/Programs.java.
"""

import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from statistics import geometric_mean

from engines import JAVA, SERVICES, Engines, parser
from measure import Cost, run, typical, without
from report import Row, compared, print_table, record

# Scatters the users. It is prime, so `id * STRIDE % keys` visits every key in turn.
STRIDE = 2_654_435_761
# The events cover ten minutes.
SPAN_S = 600
STREAMING = "execution.runtime-mode=STREAMING"
SQL, BATCHES, ROWS, PROGRAM, FLINK = (
    "SQL",
    "whole batches",
    "row by row",
    "program",
    "Flink",
)

COUNT_SQL = """
INSERT INTO counts
SELECT `user`, CAST(MINUTE(window_start) AS BIGINT), COUNT(*)
FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(`at`), INTERVAL '1' MINUTE))
WHERE url <> '/health'
GROUP BY `user`, window_start, window_end;
"""


@dataclass(frozen=True)
class Size:
    rows: int
    keys: int


def tables(size: Size, output: Path) -> str:
    """Declares the events, and a sink for each job."""
    sink = f"WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{output}')"
    return f"""
        CREATE TABLE events (
          id BIGINT,
          `user` AS CAST(MOD(id * {STRIDE}, {size.keys}) AS BIGINT),
          url AS CASE WHEN MOD(id, 7) = 0 THEN '/health' ELSE '/products' END,
          amount AS CAST(MOD(id, 100) AS BIGINT),
          `at` AS TIMESTAMPADD(SECOND, CAST(id * {SPAN_S} / {size.rows} AS INT),
            TIMESTAMP '1970-01-01 00:00:00.000'),
          WATERMARK FOR `at` AS `at` - INTERVAL '0.001' SECOND
        ) WITH ('connector' = 'datagen',
          'fields.id.kind' = 'sequence', 'fields.id.start' = '0', 'fields.id.end' = '{size.rows - 1}');
        CREATE TABLE counts (`user` BIGINT, `minute` BIGINT, clicks BIGINT) {sink};
        CREATE TABLE totals (`user` BIGINT, total BIGINT) {sink};
    """


def answer(folder: Path) -> str:
    """Returns the sorted lines of a sink's files."""
    return "\n".join(sorted(line for file in folder.glob("part-*") for line in file.read_text().splitlines()))


@dataclass(frozen=True)
class Bench:
    """The costs that it returns have the job's answer as their output."""

    engines: Engines
    rounds: int

    @property
    def few(self) -> Size:
        """A run of this size measures what it takes to plan and start a job."""
        return Size(rows=1000 * self.engines.threads, keys=100)

    def in_turn(self, jobs: Mapping[str, Callable[[], Cost]]) -> dict[str, Cost]:
        """The jobs take turns, so that a slow minute of the machine hits all of them."""
        rounds = [{name: job() for name, job in jobs.items()} for _ in range(self.rounds)]
        return {name: typical([it[name] for it in rounds]) for name in jobs}

    def thalweg(self, job: str, size: Size, *options: str) -> Cost:
        """Runs statements, or the job of the program `benchmark` that has this name."""

        def once(size: Size) -> Cost:
            with tempfile.TemporaryDirectory() as output:
                declared, all_options = (
                    tables(size, Path(output)),
                    [STREAMING, *options],
                )
                if job.isidentifier():
                    cost = self._program([f"tables={declared}", f"job={job}"], all_options)
                else:
                    cost = self.engines.thalweg(declared + job, *all_options)
                return replace(cost, output=answer(Path(output)))

        return without(once(size), once(self.few))

    def flink(self, job: str, size: Size, heap_mb: int, *options: str) -> Cost:
        classes = run([SERVICES / "flink/programs.sh"]).output.strip()
        threads = self.engines.threads
        warm_up = Size(rows=size.rows // 10 // threads * threads, keys=max(size.keys // 10, 1))
        sizes = [f"{it.rows},{it.keys}" for it in (warm_up, size, self.few)]
        settings = [f"parallelism.default={threads}", "pipeline.object-reuse=true", *options]
        with tempfile.TemporaryDirectory() as scratch:
            java = [
                *JAVA,
                f"-Xms{heap_mb}m",
                f"-Xmx{heap_mb}m",
                "-XX:+UseParallelGC",
                f"-Djava.io.tmpdir={scratch}",
            ]
            process = run([*java, "-cp", classes, "Programs", job, scratch, *settings, *sizes])
            _, whole, start = (
                Cost(float(cpu_s), float(wall_s), process.peak_mb)
                for cpu_s, wall_s in map(str.split, process.output.splitlines())
            )
            return replace(without(whole, start), output=answer(Path(scratch, "1")))

    def _program(self, parameters: list[str], options: list[str]) -> Cost:
        command: list[str | Path] = [self.engines.binary.with_name("thalweg-examples"), "run"]
        command += [f"-D{option}" for option in (f"parallelism.default={self.engines.threads}", *options)]
        command += [f"-P{parameter}" for parameter in parameters]
        return run(command, env={"THALWEG_EXAMPLE": "benchmark"})


def check(costs: Mapping[str, Cost], expected: str) -> None:
    """Exits unless all runs have given the expected answer."""
    if wrong := [name for name, cost in costs.items() if not expected or cost.output != expected]:
        raise SystemExit(f"the answers of {wrong} are empty or differ from that of SQL")


def report(title: str, method: str, costs: Mapping[str, Cost]) -> None:
    print_table(
        title,
        method,
        ["", "CPU s", "wall s", "peak MB"],
        ([name, f"{c.cpu_s:.2f}", f"{c.wall_s:.2f}", f"{c.peak_mb:.0f}"] for name, c in costs.items()),
    )


def count(bench: Bench, size: Size) -> list[Row]:
    own = {SQL: COUNT_SQL, BATCHES: "batches", ROWS: "rows"}
    jobs = {name: partial(bench.thalweg, job, size) for name, job in own.items()}
    costs = bench.in_turn(jobs | {FLINK: partial(bench.flink, "count", size, 2048)})
    check(costs, costs[SQL].output)
    report(
        "Filter, key by and count per minute",
        f"{size.rows:,} clicks of {size.keys:,} users at parallelism {bench.engines.threads}. Each job "
        f"includes making the clicks. Medians of {bench.rounds} interleaved rounds.",
        costs,
    )

    def beside(work: str, peer: str) -> Row:
        cases = {name: (costs[name].cpu_s, costs[peer].cpu_s) for name in (BATCHES, ROWS)}
        return compared(work, peer, cases, combine=geometric_mean)

    return [beside("Programs that count by window, mean", FLINK), beside("The same, beside our SQL", SQL)]


def timers(bench: Bench, size: Size, memory_mb: int) -> list[Row]:
    # Two fifths each for the heap and for RocksDB, as Flink divides a TaskManager's memory.
    share_mb = memory_mb * 2 // 5
    rocksdb = ["state.backend.type=rocksdb", f"taskmanager.memory.managed.size={share_mb}m"]
    program = partial(bench.thalweg, "timers", size, f"taskmanager.memory.process.size={memory_mb}m")
    costs = bench.in_turn({PROGRAM: program, FLINK: partial(bench.flink, "timers", size, share_mb, *rocksdb)})
    sums = (
        "INSERT INTO totals SELECT `user`, SUM(amount) FROM events WHERE MOD(`user`, 997) = 0 GROUP BY `user`"
    )
    check(costs, bench.thalweg(sums, size, "execution.runtime-mode=BATCH").output)
    what = f"Program with timers for {size.keys / 1e6:g} M keys in {memory_mb} MB"
    report(
        what,
        f"{size.rows:,} payments, in no order of keys, at parallelism {bench.engines.threads}. Flink keeps "
        f"values and timers in RocksDB. Medians of {bench.rounds} interleaved rounds.",
        costs,
    )
    return [compared(what, FLINK, {what: (costs[PROGRAM].cpu_s, costs[FLINK].cpu_s)})]


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    arguments.add_argument("--only", choices=["count", "timers"])
    arguments.add_argument("--clicks", type=int, default=100_000_000)
    arguments.add_argument("--users", type=int, default=10_000, help="of the clicks")
    arguments.add_argument("--keys", type=int, default=10_000_000, help="of `timers`; each has two payments")
    arguments.add_argument("--memory-mb", type=int, default=1024, help="for `timers`")
    args = arguments.parse_args()
    if args.clicks % args.threads or 2 * args.keys % args.threads:
        arguments.error("the numbers of clicks and of payments must be multiples of --threads")
    bench = Bench(Engines(args.binary, args.threads), args.rounds)
    rows = []
    if args.only != "timers":
        rows += count(bench, Size(args.clicks, args.users))
    if args.only != "count":
        rows += timers(bench, Size(2 * args.keys, args.keys), args.memory_mb)
    record("programs", args.binary, rows)


if __name__ == "__main__":
    main()
