"""Runs a query with both engines at the same time, on records that arrive in real time."""

import json
import statistics
import subprocess
from contextlib import ExitStack
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import chain, islice

import psutil
from stream_jobs import BLACKHOLE, CHECKPOINT_INTERVAL_S, ENGINES, Jobs
from stream_topics import TICKS_PER_SECOND, generate

# These write to Kafka, since a column tells when the bid of each row was sent. Only q20 has a shuffle.
BID_TIME_COLUMNS = {"q0": "dateTime", "q20": "bid_dateTime"}


@dataclass(frozen=True)
class Pace:
    """Events in a second, and the seconds before and during the measurement."""

    rate: int
    warm_up_s: int
    measured_s: int


@dataclass(frozen=True)
class Usage:
    """What an engine took after warming up."""

    cores: float
    resident_mb: float
    # By percentile, if the query writes to Kafka.
    latencies_ms: dict[str, float]


def cpu_s(process: psutil.Process) -> float:
    times = process.cpu_times()
    return float(times.user + times.system)


def measure(jobs: Jobs, query: str, pace: Pace) -> list[Usage]:
    """Returns the usage of each engine. Exits if one has not kept up."""
    count = pace.rate * (pace.warm_up_s + pace.measured_s)
    generated = generate(jobs.engines, count, pace.rate)
    first = next(generated)
    records = chain([first], generated)
    topic = jobs.topics.create()
    sinks = {engine: jobs.topics.create() for engine in ENGINES if query in BID_TIME_COLUMNS}
    warm_ticks = pace.warm_up_s * TICKS_PER_SECOND
    with ExitStack() as stack:
        processes = []
        for engine in ENGINES:
            sink = jobs.kafka(sinks[engine], "json") if sinks else BLACKHOLE
            script = jobs.script(engine, query, topic, sink, is_bounded=False)
            command = jobs.flink(script) if engine == "Flink" else jobs.thalweg(script)
            process = stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
            stack.callback(process.kill)
            processes.append(psutil.Process(process.pid))
        ticks = iter(lambda: list(islice(records, pace.rate // TICKS_PER_SECOND)), [])
        sending = jobs.topics.send_paced(topic, ticks)
        sent = list(islice(sending, warm_ticks))
        require_progress(jobs, topic, pace.rate, pace.warm_up_s)
        before = [cpu_s(process) for process in processes]
        sent += sending
        seconds = sent[-1] - sent[warm_ticks]
        cores = [(cpu_s(process) - earlier) / seconds for process, earlier in zip(processes, before)]
        resident = [process.memory_info().rss / 2**20 for process in processes]
        require_progress(jobs, topic, pace.rate, pace.warm_up_s + pace.measured_s)
    jobs.topics.delete(topic)
    origin = datetime.fromisoformat(json.loads(first)["person"]["dateTime"])

    def latency(engine: str) -> dict[str, float]:
        delays = []
        for arrived, value in jobs.topics.drain(sinks[engine]):
            age = datetime.fromisoformat(json.loads(value)[BID_TIME_COLUMNS[query]]) - origin
            tick = age * TICKS_PER_SECOND // timedelta(seconds=1)
            if tick >= warm_ticks:
                delays.append((arrived - sent[tick]) * 1000)
        percentiles = statistics.quantiles(delays, n=100)
        return {"p50": percentiles[49], "p99": percentiles[98]}

    return [
        Usage(cores[n], resident[n], latency(engine) if sinks else {}) for n, engine in enumerate(ENGINES)
    ]


def require_progress(jobs: Jobs, topic: str, rate: int, elapsed_s: int) -> None:
    """An engine that has failed or lags would seem cheap, and one that catches up would seem costly."""
    for engine in ENGINES:
        lag_s = elapsed_s - jobs.topics.committed(topic, engine) / rate
        if lag_s > 2 * CHECKPOINT_INTERVAL_S:
            raise SystemExit(f"after {elapsed_s} s, the last checkpoint of {engine} is {lag_s:.0f} s behind")
