"""Runs a program in a process of its own, and measures what it takes.

A child's peak memory starts at that of its parent, so the benchmarks import no engine themselves.
"""

import os
import signal
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path


@dataclass(frozen=True)
class Cost:
    """What a process took, with all the children that it waited for."""

    cpu_s: float
    wall_s: float
    peak_mb: float
    output: str = ""


class TimedOut(SystemExit):
    """A process was killed at its time limit."""


def run(
    command: Sequence[str | Path],
    stdin: str = "",
    env: Mapping[str, str] | None = None,
    timeout_s: float | None = None,
) -> Cost:
    """Runs the command to its end. Exits with its error output if it fails."""
    with tempfile.TemporaryDirectory() as folder:
        given, output, errors = (Path(folder, name) for name in ("stdin", "stdout", "stderr"))
        given.write_text(stdin)
        with given.open() as source, output.open("w") as out, errors.open("w") as err:
            start = time.perf_counter()
            process = subprocess.Popen(
                command, stdin=source, stdout=out, stderr=err, env={**os.environ, **(env or {})}
            )
            timer = threading.Timer(timeout_s or 0, os.kill, (process.pid, signal.SIGKILL))
            if timeout_s:
                timer.start()
            try:
                _, status, used = os.wait4(process.pid, 0)
            finally:
                timer.cancel()
            wall_s = time.perf_counter() - start
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode and timeout_s and wall_s >= timeout_s:
            raise TimedOut(f"{command[0]} took over {timeout_s:g} s")
        if process.returncode:
            raise SystemExit(f"{command[0]} ended with {process.returncode}:\n{errors.read_text()[-4000:]}")
        return Cost(used.ru_utime + used.ru_stime, wall_s, used.ru_maxrss / 1024, output.read_text())


def typical(rounds: Sequence[Cost]) -> Cost:
    """Returns the medians of the times, the highest peak and the last output."""
    return Cost(
        statistics.median(cost.cpu_s for cost in rounds),
        statistics.median(cost.wall_s for cost in rounds),
        max(cost.peak_mb for cost in rounds),
        rounds[-1].output,
    )


def without(cost: Cost, start: Cost) -> Cost:
    """Subtracts the times of `start`."""
    return replace(
        cost, cpu_s=max(cost.cpu_s - start.cpu_s, 0.001), wall_s=max(cost.wall_s - start.wall_s, 0)
    )
