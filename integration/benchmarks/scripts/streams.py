"""Runs Nexmark's queries with Thalweg and with a warm Flink, on the same JSON records of a real Kafka.

The broker's own CPU is not counted.
"""

import argparse
import sys
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from statistics import geometric_mean

import stream_paced
import stream_stored
from engines import Engines, parser
from report import Row, compared, print_table, record
from service import running
from stream_jobs import QUERIES, Jobs
from stream_topics import TICKS_PER_SECOND, Topics

# One event in a millisecond leaves no ties in time, and so many fill several windows.
SAMPLE_RATE = 1000
SAMPLE_EVENTS = 50_000
RATE = 10_000
# A paced query takes over two minutes.
PACED_QUERIES = ["q0", "q5", "q10", "q15", "q20"]


def each_query(args: argparse.Namespace, topics: Topics, default: list[str]) -> Iterator[tuple[str, Jobs]]:
    for query in args.queries or default:
        with tempfile.TemporaryDirectory() as folder:
            yield query, Jobs(Engines(args.binary, args.threads), topics, Path(folder))


def full_speed(args: argparse.Namespace, topics: Topics) -> list[Row]:
    engines = Engines(args.binary, args.threads)
    sample = stream_stored.store(engines, topics, SAMPLE_EVENTS, SAMPLE_RATE)
    stored = stream_stored.store(engines, topics, args.events, RATE)
    lines = []
    cpu = {}
    for query, jobs in each_query(args, topics, QUERIES):
        own, flink, rows = stream_stored.measure(jobs, query, sample, stored, args.rounds)
        cpu[query] = own.cpu_s, flink.cpu_s
        costs = (f"{cost.cpu_s:.2f} / {cost.peak_mb:.0f}" for cost in (own, flink))
        lines.append([query, *costs, f"{flink.cpu_s / own.cpu_s:.1f}", f"{rows:,}"])
        print(", ".join(lines[-1]), file=sys.stderr)
    print_table(
        "From Kafka at full speed",
        f"{args.events:,} events at parallelism {args.threads}. CPU s / peak MB, medians of {args.rounds} "
        f"rounds after one to warm up. The answers are compared on {SAMPLE_EVENTS:,} events.",
        ["query", "Thalweg", "Flink", "factor", "equal rows"],
        lines,
    )
    return [compared("Nexmark from Kafka at full speed, mean", "Flink", cpu, combine=geometric_mean)]


def paced(args: argparse.Namespace, topics: Topics, rate: int) -> list[Row]:
    lines = []
    cpu = {}
    memory = {}
    latencies: dict[str, dict[str, tuple[float, float]]] = {}
    for query, jobs in each_query(args, topics, PACED_QUERIES):
        own, flink = stream_paced.measure(jobs, query, stream_paced.Pace(rate, args.warm_up, args.seconds))
        cpu[query] = 100 * own.cores, 100 * flink.cores
        memory[query] = own.resident_mb, flink.resident_mb
        for percentile, own_ms in own.latencies_ms.items():
            latencies.setdefault(percentile, {})[query] = own_ms, flink.latencies_ms[percentile]
        delays = (" / ".join(f"{ms:.0f}" for ms in usage.latencies_ms.values()) for usage in (own, flink))
        costs = (f"{usage.cores:.1%} / {usage.resident_mb:.0f}" for usage in (own, flink))
        lines.append([query, *costs, *delays])
        print(", ".join(lines[-1]), file=sys.stderr)
    title = f"Nexmark at {rate:,} events a second"
    print_table(
        title,
        f"Share of one core / resident MB at parallelism {args.threads}, over {args.seconds} s after "
        f"{args.warm_up} s. A latency is p50 / p99 in ms, from sending a bid until Kafka has its row.",
        ["query", "Thalweg", "Flink", "latency", "Flink's"],
        lines,
    )
    mean = partial(compared, peer="Flink", combine=geometric_mean)
    return [
        mean(f"{title}, mean", cases=cpu, unit="%"),
        mean("The same, mean memory", cases=memory, unit="MB"),
        *(mean(f"The same, mean {name} latency", cases=it, unit="ms") for name, it in latencies.items()),
    ]


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add = arguments.add_argument
    add("--queries", nargs="+", choices=QUERIES, help="[default: all at full speed, else five]")
    add("--rates", nargs="+", type=int, default=[0, RATE], help="events a second; 0 is full speed")
    add("--events", type=int, default=2_000_000, help="at full speed [default: %(default)s]")
    add("--warm-up", type=int, default=100, help="seconds before a paced measurement [default: %(default)s]")
    add("--seconds", type=int, default=30, help="of a paced measurement [default: %(default)s]")
    args = arguments.parse_args()
    if any(rate < 0 or rate % TICKS_PER_SECOND for rate in args.rates):
        arguments.error(f"a rate must be 0 or a positive multiple of {TICKS_PER_SECOND}")
    rows = []
    with running("kafka") as broker:
        topics = Topics(broker["bootstrap"])
        for rate in args.rates:
            rows += paced(args, topics, rate) if rate else full_speed(args, topics)
    record("streams", args.binary, rows)


if __name__ == "__main__":
    main()
