"""Runs the streams of `growth.py` with checkpoints, at full speed or in real time."""

import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from engines import Engines
from growth_case import Case
from growth_stream_cases import FILTER, key_of
from measure import Cost, without
from report import print_table

# Rows in a second of event time at full speed. No two have the same time, so each case has one answer.
EVENT_RATE = 100
CHECKPOINT_INTERVAL_S = 10
# The first windows and the first checkpoint are complete by then, and the next are not yet due.
WARM_UP_S = 13
PART_S_MAX = 60
GROWTH_MAX = 1.5
TIMES_FILTER_MAX = 4


@contextmanager
def setup(case: Case, rows: int, rate: int | None = None) -> Iterator[str]:
    """Yields the start of a script. With a rate, the rows arrive in real time."""
    limit = f", 'rows-per-second' = '{rate}'" if rate else ""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "stored.csv").write_text("".join(f"{n},{n * 7}\n" for n in range(1000)))
        yield f"""
            SET 'execution.runtime-mode' = 'streaming';
            SET 'restart-strategy.type' = 'none';
            SET 'execution.checkpointing.dir' = 'file://{folder}/checkpoints';
            SET 'execution.checkpointing.interval' = '{CHECKPOINT_INTERVAL_S * 1000 if rate else 100} ms';
            CREATE TABLE s (
              id BIGINT, v BIGINT, k AS {key_of(case)},
              ts AS TO_TIMESTAMP_LTZ(id * 1000 / {rate or EVENT_RATE}, 3),
              WATERMARK FOR ts AS ts - INTERVAL '1' SECOND
            ) WITH ('connector' = 'datagen', 'fields.v.min' = '0', 'fields.v.max' = '1000000',
              'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{rows}'{limit});
            CREATE VIEW latest AS SELECT k, v, ts
            FROM (SELECT *, ROW_NUMBER() OVER (PARTITION BY k ORDER BY ts DESC) AS n FROM s) WHERE n = 1;
            CREATE TABLE stored (id BIGINT, v BIGINT)
            WITH ('connector' = 'filesystem', 'path' = '{folder}/stored.csv', 'format' = 'csv');
            CREATE TABLE sink (x BIGINT) WITH ('connector' = 'blackhole');"""


def full_speed(engines: Engines, case: Case, rows: int) -> Cost:
    """Inserts, since a query that returns its rows to the client takes no checkpoints."""
    with setup(case, rows) as start:
        return without(engines.thalweg(f"{start} INSERT INTO sink {case.sql};"), engines.thalweg(start))


def answer(engines: Engines, case: Case, rows: int, mode: str) -> list[str]:
    """Returns the final rows, sorted."""
    with setup(case, rows) as start:
        output = engines.thalweg(f"{start} SET 'execution.runtime-mode' = '{mode}'; {case.sql};").output
    return sorted(output.splitlines()[1:])


def paced(engines: Engines, selected: list[Case], rate: int, seconds: int) -> list[str]:
    """Runs the filter and the cases at the same time, prints their table and returns their errors."""
    cases = [FILTER, *(case for case in selected if case != FILTER)]
    # Both parts have the same number of checkpoints.
    part_s = min(PART_S_MAX, max(1, seconds // 4 // CHECKPOINT_INTERVAL_S) * CHECKPOINT_INTERVAL_S)
    with ExitStack() as stack:
        processes = []
        logs = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for case in cases:
            # The input ends after the last part, since its end fires all open windows.
            start = stack.enter_context(setup(case, rate * (WARM_UP_S + seconds + 3), rate))
            command = [str(engines.binary), "sql", f"-Dparallelism.default={engines.threads}", "-e"]
            log = stack.enter_context((logs / case.name).open("w"))
            process = subprocess.Popen([*command, f"{start} INSERT INTO sink {case.sql}"], stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)
            processes.append(process)
        time.sleep(WARM_UP_S)
        firsts = cores(processes, part_s)
        time.sleep(seconds - 2 * part_s)
        lasts = cores(processes, part_s)
        # A job that has failed or lags would seem cheap.
        deadline = time.monotonic() + seconds / 4 + (engines.timeout_s or 0)
        while time.monotonic() < deadline and any(process.poll() is None for process in processes):
            time.sleep(0.1)
        errors = []
        for case, process in zip(cases, processes):
            if process.poll() is None:
                errors.append(f"paced-{case.name}: the job did not end in time")
            elif process.returncode:
                log_end = (logs / case.name).read_text()[-1000:]
                errors.append(f"paced-{case.name}: ended with {process.returncode}:\n{log_end}")
    lines = []
    for case, first, last in zip(cases, firsts, lasts):
        name = f"paced-{case.name}"
        growth, times_filter = (last / base if base else 0 for base in (first, lasts[0]))
        lines.append([name, f"{first:.2%}", f"{last:.2%}", f"{growth:.1f}", f"{times_filter:.1f}"])
        if growth > GROWTH_MAX:
            errors.append(f"{name}: the time grows {growth:.1f} times")
        if times_filter > TIMES_FILTER_MAX:
            errors.append(f"{name}: takes {times_filter:.1f} times the filter's time")
    print_table(
        f"Growth at {rate:,} rows a second",
        f"Share of one core in the first and the last {part_s} s of {seconds} s. The last must be at most "
        f"{GROWTH_MAX} times the first, and {TIMES_FILTER_MAX} times the filter's.",
        ["case", "first", "last", "ratio", "times the filter"],
        lines,
    )
    return errors


def cores(processes: list[subprocess.Popen[bytes]], seconds: int) -> list[float]:
    """Returns the share of a core that each process takes in the next seconds."""
    # The ids that `clock_getcpuclockid` gives on Linux. The ticks of /proc are too coarse for a filter.
    clocks = [~process.pid << 3 | 2 for process in processes]
    before = [time.clock_gettime(clock) for clock in clocks]
    time.sleep(seconds)
    return [(time.clock_gettime(clock) - earlier) / seconds for clock, earlier in zip(clocks, before)]
