"""Runs a benchmark of the `bench` binary beside `thalweg`, and records its figures as rows."""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from measure import run
from report import Row, compared, figure, record

# Kills in the middle of jobs of ten seconds, whose source leaves the machine mostly idle.
LEADER_KILLS = "--jobs 12 --faults 4 --rows 3000000 --rows-per-second 300000"
TPCH_SCALE = "10"


@dataclass(frozen=True)
class Bench:
    """The `bench` binary, and the options that the user has given for it."""

    binary: Path
    options: list[str]

    def figures(self, command: str, *defaults: str) -> Any:
        """Runs a subcommand. The user's options replace all of `defaults`."""
        with tempfile.NamedTemporaryFile() as file:
            arguments = [*command.split(), "--json", file.name, *(self.options or defaults)]
            if status := subprocess.call([self.binary, *arguments]):
                raise SystemExit(f"`bench {command}` ended with {status}")
            return json.load(file)["figures"]


def percentiles(work: str, p50_ms: float, p99_ms: float) -> Row:
    return Row(work, f"p50 {figure(p50_ms, 'ms')}", worst=f"p99 {figure(p99_ms, 'ms')}")


def cluster(bench: Bench) -> list[Row]:
    defaults = []
    if not bench.options:
        answers = run([sys.executable, "-B", Path(__file__).with_name("tpch_answers.py"), TPCH_SCALE])
        defaults = ["--scale", TPCH_SCALE, "--folder", answers.output.strip()]
    cases = {}
    for mode in ("pipelined", "blocking"):
        command = f"cluster -D execution.batch-shuffle-mode=ALL_EXCHANGES_{mode.upper()}"
        for query, cost in bench.figures(command, *defaults).items():
            cases[f"{query} {mode}"] = cost["cluster_cpu_s"], cost["embedded_cpu_s"]
    return [compared("TPC-H on two workers, pipelined and blocking", "One process", cases)]


def latency(bench: Bench) -> list[Row]:
    times = bench.figures("latency")
    return [percentiles("Small query, submission to rows", times["p50_ms"], times["p99_ms"])]


def startup(bench: Bench) -> list[Row]:
    return [
        Row(
            f"Start and idle memory of a {name}",
            f"{it['ready_ms']:.0f} ms, {it['rest_bytes'] / 2**20:.0f} MB",
        )
        for name, it in bench.figures("startup").items()
    ]


def failover(bench: Bench) -> list[Row]:
    times_ms = bench.figures("quorum --leader-only", *LEADER_KILLS.split())["failovers_ms"]
    cuts = statistics.quantiles(times_ms, n=100, method="inclusive")
    return [percentiles("Killed leader to new leader", cuts[49], cuts[98])]


def recovery(bench: Bench) -> list[Row]:
    time_s = bench.figures("recovery")["full_speed_ms"] / 1000
    return [Row("Lost worker to full speed, 1 GB of state", figure(time_s, "s"))]


def schedules(bench: Bench) -> list[Row]:
    delays = bench.figures("schedules delay")
    return [
        percentiles("Scheduled time to running job", *delays["ms after the scheduled time"][:2]),
        percentiles("Awaited file to running job", *delays["ms after the file"][:2]),
    ]


def yarn_startup(bench: Bench) -> list[Row]:
    runs = bench.figures("yarn startup")

    def median(application: str, name: str) -> float:
        # The first run fills the caches.
        return float(statistics.median(it[name] for it in runs[application][1:]))

    def row(work: str, name: str, unit: str) -> Row:
        applications = {"one container": "one container", "quorum": "three JobManagers and a worker"}
        flink = median("Flink", name)
        cases = {case: (median(f"Thalweg, {it}", name), flink) for case, it in applications.items()}
        return compared(f"Small YARN application, {work}", "Flink", cases, unit, statistics.geometric_mean)

    return [row("mean wall time", "total_ms", "ms"), row("mean memory", "resident_mb", "MB")]


def yarn_locality(bench: Bench) -> list[Row]:
    return [
        Row(
            "Local reads on two YARN hosts",
            figure(100 * bench.figures("yarn locality")["measured_share"], "%"),
        )
    ]


def yarn_scale(bench: Bench) -> list[Row]:
    return [large_session("300 workers on YARN", bench.figures("yarn scale"))]


def mesos(bench: Bench) -> list[Row]:
    return [large_session("1,000 workers on Mesos", bench.figures("mesos scale"))]


def large_session(workers: str, figures: dict[str, float]) -> Row:
    cells = figure(figures["all registered s"], "s"), figure(figures["idle leader % of a core"], "%")
    return Row(f"Start of {workers}, and the idle leader's CPU", ", ".join(cells))


def kubernetes(bench: Bench) -> list[Row]:
    # The first run fills the caches.
    medians = {name: statistics.median(times[1:]) for name, times in bench.figures("kubernetes").items()}
    pod = medians["a pod that prints one line"]
    applications = {
        "one pod": "defaults",
        "two pods": "worker in its own pod",
        "quorum": "three JobManagers with volumes",
    }
    cases = {case: (medians[f"application, {it}"], pod) for case, it in applications.items()}
    return [
        compared(
            "First row on Kubernetes, mean wall time", "Bare pod", cases, "ms", statistics.geometric_mean
        )
    ]


BENCHMARKS: dict[str, Callable[[Bench], list[Row]]] = {
    "cluster": cluster,
    "latency": latency,
    "startup": startup,
    "failover": failover,
    "recovery": recovery,
    "schedules": schedules,
    "yarn-startup": yarn_startup,
    "yarn-locality": yarn_locality,
    "yarn-scale": yarn_scale,
    "mesos": mesos,
    "kubernetes": kubernetes,
}


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("binary", type=lambda path: Path(path).resolve(), help="an optimised thalweg")
    arguments.add_argument("name", choices=BENCHMARKS)
    arguments.add_argument("options", nargs=argparse.REMAINDER, help="of the subcommand; see `bench --help`")
    args = arguments.parse_args()
    record(args.name, args.binary, BENCHMARKS[args.name](Bench(args.binary.with_name("bench"), args.options)))


if __name__ == "__main__":
    main()
