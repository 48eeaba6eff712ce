"""Runs Nexmark's queries with Thalweg and with a warm Flink, on the same JSON records of a real Kafka.

The broker's own CPU is not counted.
"""

import argparse
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from statistics import geometric_mean

import stream_paced
import stream_stored
from engines import Engines, parser
from report import Goal, print_table, record
from service import running
from stream_jobs import QUERIES, Jobs
from stream_topics import TICKS_PER_SECOND, Topics

# One event in a millisecond leaves no ties in time, and so many fill several windows.
SAMPLE_RATE = 1000
SAMPLE_EVENTS = 50_000
GOAL_RATE = 10_000


def each_query(args: argparse.Namespace, topics: Topics) -> Iterator[tuple[str, Jobs]]:
    for query in args.queries:
        with tempfile.TemporaryDirectory() as folder:
            yield query, Jobs(Engines(args.binary, args.threads), topics, Path(folder))


def goal(what: str, factor: float, factor_min: int) -> Goal:
    print(f"{what}: Flink takes {factor:.1f} times as much")
    return Goal(what, f">= {factor_min} times Flink", f"{factor:.1f} times", "Flink", factor >= factor_min)


def full_speed(args: argparse.Namespace, topics: Topics) -> list[Goal]:
    engines = Engines(args.binary, args.threads)
    sample = stream_stored.store(engines, topics, SAMPLE_EVENTS, SAMPLE_RATE)
    stored = stream_stored.store(engines, topics, args.events, GOAL_RATE)
    lines = []
    factors = []
    for query, jobs in each_query(args, topics):
        own, flink, rows = stream_stored.measure(jobs, query, sample, stored, args.rounds)
        factors.append(flink.cpu_s / own.cpu_s)
        costs = (f"{cost.cpu_s:.2f} / {cost.peak_mb:.0f}" for cost in (own, flink))
        lines.append([query, *costs, f"{factors[-1]:.1f}", f"{rows:,}"])
        print(", ".join(lines[-1]), file=sys.stderr)
    print_table(
        "From Kafka at full speed",
        f"{args.events:,} events at parallelism {args.threads}. CPU s / peak MB, medians of {args.rounds} "
        f"rounds after one to warm up. The answers are compared on {SAMPLE_EVENTS:,} events.",
        ["query", "Thalweg", "Flink", "factor", "equal rows"],
        lines,
    )
    return [
        goal("From Kafka at full speed, mean CPU", geometric_mean(factors), 15),
        goal("From Kafka at full speed, worst CPU", min(factors), 8),
    ]


def paced(args: argparse.Namespace, topics: Topics, rate: int) -> list[Goal]:
    lines = []
    cpu = []
    memory = []
    for query, jobs in each_query(args, topics):
        own, flink = stream_paced.measure(jobs, query, stream_paced.Pace(rate, args.warm_up, args.seconds))
        cpu.append(flink.cores / own.cores)
        memory.append(flink.resident_mb / own.resident_mb)
        costs = (f"{usage.cores:.1%} / {usage.resident_mb:.0f}" for usage in (own, flink))
        lines.append([query, *costs, f"{cpu[-1]:.1f} / {memory[-1]:.1f}", own.latency, flink.latency])
        print(", ".join(lines[-1]), file=sys.stderr)
    title = f"From Kafka at {rate:,} events a second"
    print_table(
        title,
        f"Share of one core / resident MB at parallelism {args.threads}, over {args.seconds} s after "
        f"{args.warm_up} s. A latency is p50 / p99 in ms, from sending a bid until Kafka has its row.",
        ["query", "Thalweg", "Flink", "factor", "latency", "Flink's"],
        lines,
    )
    goals = [
        goal(f"{title}, mean CPU", geometric_mean(cpu), 4),
        goal(f"{title}, worst CPU", min(cpu), 2),
        goal(f"{title}, mean memory", geometric_mean(memory), 5),
    ]
    return goals if rate == GOAL_RATE else []


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    add = arguments.add_argument
    add("--queries", nargs="+", choices=QUERIES, default=QUERIES)
    add("--rates", nargs="+", type=int, default=[0, 1000, GOAL_RATE], help="events a second; 0 is full speed")
    add("--events", type=int, default=3_000_000, help="at full speed [default: %(default)s]")
    add("--warm-up", type=int, default=100, help="seconds before a paced measurement [default: %(default)s]")
    add("--seconds", type=int, default=40, help="of a paced measurement [default: %(default)s]")
    args = arguments.parse_args()
    if any(rate < 0 or rate % TICKS_PER_SECOND for rate in args.rates):
        arguments.error(f"a rate must be 0 or a positive multiple of {TICKS_PER_SECOND}")
    goals = []
    with running("kafka") as broker:
        topics = Topics(broker["bootstrap"])
        for rate in args.rates:
            goals += paced(args, topics, rate) if rate else full_speed(args, topics)
    record("streams", goals)


if __name__ == "__main__":
    main()
