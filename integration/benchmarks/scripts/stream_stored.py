"""Runs a query at full speed on stored records with both engines, and compares their answers."""

import json
import re
import statistics
from collections import Counter
from dataclasses import replace
from decimal import Decimal
from itertools import islice
from pathlib import Path

from engines import Engines
from measure import Cost, run, typical
from stream_jobs import BLACKHOLE, ENGINES, Jobs
from stream_topics import Topics, generate

# Flink is faster on these with mini-batches, which delay results and so suit only stored records.
GROUPING_QUERIES = ("q4", "q15", "q16", "q17", "q18")
MINI_BATCHES = [f"table.exec.mini-batch.{o}" for o in ("enabled=true", "allow-latency=2s", "size=50000")]
# Among equal prices, the other columns depend on the order in which the partitions were read.
COMPARED_COLUMNS = {"q19": ("auction", "price", "place")}
Q9_PRICE = 12
Q9_BID_TIME = 13
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+")

Row = tuple[object, ...]


def store(engines: Engines, topics: Topics, count: int, rate: int) -> str:
    """Returns a new topic with `count` events."""
    topic = topics.create()
    records = generate(engines, count, rate)
    while part := list(islice(records, 10_000)):
        topics.send(topic, part)
    return topic


def comparable(value: object) -> object:
    """Removes the zeros that may end a timestamp."""
    return value.rstrip("0").rstrip(".") if isinstance(value, str) and TIMESTAMP.fullmatch(value) else value


def final_rows(topics: Topics, topic: str, query: str) -> Counter[Row]:
    """Applies a changelog in Debezium's format."""
    rows: Counter[Row] = Counter()
    for _, value in topics.drain(topic):
        change = json.loads(value, parse_float=Decimal)
        for image, weight in (("before", -1), ("after", 1)):
            if row := change.get(image):
                rows[tuple(comparable(row[name]) for name in COMPARED_COLUMNS.get(query, row))] += weight
    return rows


def winning_bids(rows: Counter[Row]) -> Counter[Row]:
    """Keeps the best row of each auction, since Flink 2.2 writes q9's updates here without retractions."""
    best_first = sorted(rows.elements(), key=lambda row: (-int(str(row[Q9_PRICE])), str(row[Q9_BID_TIME])))
    return Counter({row[0]: row for row in reversed(best_first)}.values())


def measure(jobs: Jobs, query: str, sample: str, stored: str, rounds: int) -> tuple[Cost, Cost, int]:
    """Returns the costs of Thalweg and Flink on `stored`, and the number of rows compared on `sample`."""
    answers = {engine: jobs.topics.create() for engine in ENGINES}

    def scripts(engine: str) -> list[Path]:
        changelog = jobs.kafka(answers[engine], "debezium-json")
        timed = jobs.script(engine, query, stored, BLACKHOLE, is_bounded=True)
        # The first of the timed runs only warms up.
        return [jobs.script(engine, query, sample, changelog, is_bounded=True), *[timed] * (rounds + 1)]

    own = [run(jobs.thalweg(script)) for script in scripts("Thalweg")]
    flink = run(jobs.flink(*(MINI_BATCHES if query in GROUPING_QUERIES else []), *scripts("Flink")))
    if "failed" in flink.output:
        raise SystemExit(f"{query}: Flink {flink.output}")
    ours, theirs = (final_rows(jobs.topics, topic, query) for topic in answers.values())
    if query == "q9":
        theirs = winning_bids(theirs)
    if ours != theirs or not ours.total():
        only = [list(rows)[:2] for rows in (ours - theirs, theirs - ours)]
        raise SystemExit(f"{query}: {ours.total()} rows, and Flink has {theirs.total()}; only in one: {only}")
    cpu_s = statistics.median(map(float, flink.output.split()[2:]))
    return typical(own[2:]), replace(flink, cpu_s=cpu_s), ours.total()
