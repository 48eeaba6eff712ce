"""Runs two streaming jobs as programs, as SQL and with Flink's DataStream API, and compares their answers.

`count` drops a seventh of the clicks, and counts the rest by user and minute. `timers` keeps a sum and a timer
for each user, and all timers fire at the end. Each engine computes the same events from their numbers, so no
file format favours one. The time of a run over a few events is subtracted, and Flink's JVM is warm.
The programs are in examples/programs/benchmark.rs, and Flink's jobs in integration/services/flink/Programs.java.
"""

import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from engines import JAVA, SERVICES, Engines, parser
from measure import Cost, run, typical, without
from report import Goal, print_table, record

# Scatters the users. It is prime, so `id * STRIDE % keys` visits every key in turn.
STRIDE = 2_654_435_761
# The events cover ten minutes.
SPAN_S = 600
STREAMING = "execution.runtime-mode=STREAMING"
SQL, BATCHES, ROWS, PROGRAM, FLINK = (
    "SQL",
    "program, whole batches",
    "program, row by row",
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
# Only makes the clicks.
SOURCE_SQL = """
CREATE TABLE nowhere (`user` BIGINT, url STRING, `at` TIMESTAMP(3)) WITH ('connector' = 'blackhole');
INSERT INTO nowhere SELECT `user`, url, `at` FROM events;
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

        whole, start = (typical([once(it) for _ in range(self.rounds)]) for it in (size, self.few))
        return without(whole, start)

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


def count(bench: Bench, size: Size) -> list[Goal]:
    # The jobs take turns, so that a slow minute of the machine hits all of them.
    jobs, once = {SQL: COUNT_SQL, BATCHES: "batches", ROWS: "rows"}, replace(bench, rounds=1)
    rounds = [{name: once.thalweg(job, size) for name, job in jobs.items()} for _ in range(bench.rounds)]
    costs = {name: typical([it[name] for it in rounds]) for name in jobs}
    costs[FLINK] = bench.flink("count", size, 2048)
    check(costs, costs[SQL].output)
    sources = {
        "making the clicks in Thalweg": bench.thalweg(SOURCE_SQL, size),
        "making the clicks in Flink": bench.flink("source", size, 2048),
    }
    report(
        "Filter, key by and count per minute",
        f"{size.rows:,} clicks of {size.keys:,} users at parallelism {bench.engines.threads}. Each job includes "
        f"making the clicks. Thalweg's figures are medians of {bench.rounds} rounds.",
        costs | sources,
    )
    cpu_s = {name: cost.cpu_s for name, cost in costs.items()}
    goals = [
        Goal(
            what=f"Count per minute, {name}",
            goal=f"<= {factor_max:g} times SQL",
            measured=f"{cpu_s[name] / cpu_s[SQL]:.2f} times",
            peer=f"SQL {cpu_s[SQL]:.2f} s",
            is_met=cpu_s[name] <= factor_max * cpu_s[SQL],
        )
        for name, factor_max in ((BATCHES, 1.5), (ROWS, 4))
    ]
    return goals + [
        beside_flink(f"Count per minute, {it}", costs[it], costs[FLINK], 8) for it in (BATCHES, ROWS)
    ]


def timers(bench: Bench, size: Size, memory_mb: int) -> list[Goal]:
    # Two fifths each for the heap and for RocksDB, as Flink divides a TaskManager's memory.
    share_mb = memory_mb * 2 // 5
    rocksdb = ["state.backend.type=rocksdb", f"taskmanager.memory.managed.size={share_mb}m"]
    costs = {
        PROGRAM: bench.thalweg("timers", size, f"taskmanager.memory.process.size={memory_mb}m"),
        FLINK: bench.flink("timers", size, share_mb, *rocksdb),
    }
    sums = (
        "INSERT INTO totals SELECT `user`, SUM(amount) FROM events WHERE MOD(`user`, 997) = 0 GROUP BY `user`"
    )
    check(costs, replace(bench, rounds=1).thalweg(sums, size, "execution.runtime-mode=BATCH").output)
    what = f"A value and a timer for {size.keys / 1e6:g} M keys in {memory_mb} MB"
    report(
        what,
        f"{size.rows:,} payments, in no order of keys, at parallelism {bench.engines.threads}. Flink keeps values "
        f"and timers in RocksDB. Thalweg's figures are medians of {bench.rounds} rounds.",
        costs,
    )
    peak = Goal(
        what=f"{what}, peak",
        goal=f"< {memory_mb} MB",
        measured=f"{costs[PROGRAM].peak_mb:.0f} MB",
        peer=f"Flink {costs[FLINK].peak_mb:.0f} MB",
        is_met=costs[PROGRAM].peak_mb < memory_mb,
    )
    return [beside_flink(what, costs[PROGRAM], costs[FLINK], 5), peak]


def beside_flink(what: str, own: Cost, flink: Cost, factor_min: int) -> Goal:
    return Goal(
        what=what,
        goal=f">= {factor_min} times less CPU than Flink",
        measured=f"{flink.cpu_s / own.cpu_s:.1f} times",
        peer=f"Flink {flink.cpu_s:.1f} s",
        is_met=flink.cpu_s >= factor_min * own.cpu_s,
    )


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--only", choices=["count", "timers"])
    arguments.add_argument("--clicks", type=int, default=100_000_000)
    arguments.add_argument("--users", type=int, default=10_000, help="of the clicks")
    arguments.add_argument("--keys", type=int, default=10_000_000, help="of `timers`; each has two payments")
    arguments.add_argument("--memory-mb", type=int, default=1024, help="for `timers`")
    args = arguments.parse_args()
    if args.clicks % args.threads or 2 * args.keys % args.threads:
        arguments.error("the numbers of clicks and of payments must be multiples of --threads")
    bench = Bench(Engines(args.binary, args.threads), args.rounds)
    if args.only != "timers":
        record("programs-count", count(bench, Size(args.clicks, args.users)))
    if args.only != "count":
        record("programs-timers", timers(bench, Size(2 * args.keys, args.keys), args.memory_mb))


if __name__ == "__main__":
    main()
