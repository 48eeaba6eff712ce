"""Runs the scripts of the public Nexmark suite with Thalweg and with Flink, and compares their CPU time.

The suite is not part of this project, and must be installed already.
Flink runs all queries in one JVM, with its state on the heap, so it pays neither for its start nor for RocksDB.
"""

import re
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean
from string import Template

from engines import JAVA, SERVICES, Engines, parser
from measure import Cost, run, typical, without
from report import Goal, print_table, record

# The suite leaves q6 out, because Flink cannot plan it.
QUERIES = [f"q{number}" for number in range(24) if number != 6]
# Those in `queries-cep`.
PATTERN_QUERIES = [f"cep/q{number}" for number in range(4)]
# Those of the suite's config.yaml that concern the plan.
OPTIONS = [
    "execution.runtime-mode=streaming",
    "table.exec.mini-batch.enabled=true",
    "table.exec.mini-batch.allow-latency=2s",
    "table.exec.mini-batch.size=50000",
]
FLINK_OPTIONS = ["table.optimizer.distinct-agg.split.enabled=true", "pipeline.object-reuse=true"]
# A run of so few events measures what it takes to plan and start a query.
FEW_EVENTS = 1000
# Flink takes a minute for so many.
EVENTS_MAX = {"cep/q3": 100_000}
MEAN_FACTOR_MIN = 25
QUERY_FACTOR_MIN = 10


@dataclass(frozen=True)
class Suite:
    """An installation of the suite, and a folder for what its scripts read and write."""

    home: Path
    scratch: Path

    def write_side_input(self) -> None:
        (self.scratch / "data").mkdir()
        (self.scratch / "data/side_input.txt").write_text("".join(f"{key},{key}\n" for key in range(10_000)))

    def script(self, query: str, events: int) -> str:
        """Returns the tables and the query. Each statement ends with a line of its own."""
        folder = self.home / ("queries-cep" if query in PATTERN_QUERIES else "queries")
        names = ("ddl_gen", "ddl_views", query.removeprefix("cep/"))
        text = "\n".join((folder / f"{name}.sql").read_text() for name in names)
        text = Template(re.sub(r"(?m)^\s*--.*", "", text)).safe_substitute(
            TPS=10_000_000,
            EVENTS_NUM=min(events, EVENTS_MAX.get(query, events)),
            PERSON_PROPORTION=1,
            AUCTION_PROPORTION=3,
            BID_PROPORTION=46,
            NEXMARK_TABLE="datagen",
            NEXMARK_DIR=self.scratch,
            FLINK_HOME=self.scratch,
            SUBMIT_TIME=Path(tempfile.mkdtemp(dir=self.scratch)).name,
        )
        return "".join(f"{statement}\n;\n" for statement in text.split(";") if statement.strip())


def thalweg(engines: Engines, suite: Suite, query: str, events: int, rounds: int) -> Cost:
    # q14 calls a function in Java, which Flink finds in the same jars.
    options = [*OPTIONS, "pipeline.jars=" + ";".join(map(str, sorted(suite.home.glob("lib/*.jar"))))]

    def median(count: int) -> Cost:
        return typical([engines.thalweg(suite.script(query, count), *options) for _ in range(rounds)])

    return without(median(events), median(FEW_EVENTS))


def flink(threads: int, suite: Suite, queries: list[str], events: int) -> dict[str, float]:
    """Returns the CPU seconds of the queries that Flink can run."""
    classes = run([SERVICES / "flink/local.sh"]).output.strip() + f":{suite.home}/lib/*"
    # The first script warms the JVM up.
    runs = [("q0", 1_000_000), *((query, count) for query in queries for count in (events, FEW_EVENTS))]
    files = [suite.scratch / f"{number}.sql" for number in range(len(runs))]
    for file, (query, count) in zip(files, runs):
        file.write_text(suite.script(query, count))
    java = [*JAVA, "-Xms4g", "-Xmx12g", "-XX:+UseParallelGC", f"-Djava.io.tmpdir={suite.scratch}"]
    options = [f"parallelism.default={threads}", *OPTIONS, *FLINK_OPTIONS]
    lines = run([*java, "-cp", classes, "RunTimed", *options, *files]).output.splitlines()
    seconds = {}
    for query, whole, start in zip(queries, lines[1::2], lines[2::2], strict=True):
        if failure := next((line for line in (whole, start) if line.startswith("failed")), None):
            print(f"{query}: Flink {failure}", file=sys.stderr)
        else:
            seconds[query] = float(whole) - float(start)
    return seconds


def goals(name: str, factors: dict[str, float], mean_factor_min: int) -> list[Goal]:
    def goal(part: str, factor: float, factor_min: int) -> Goal:
        return Goal(
            what=f"{name}, {part}",
            goal=f">= {factor_min} times Flink",
            measured=f"{factor:.1f} times",
            peer=f"Flink on {len(factors)} queries",
            is_met=factor >= factor_min,
        )

    if not factors:
        return []
    worst = min(factors, key=lambda query: factors[query])
    return [
        goal("geometric mean", geometric_mean(factors.values()), mean_factor_min),
        goal(f"worst ({worst})", factors[worst], QUERY_FACTOR_MIN),
    ]


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--events", type=int, default=5_000_000)
    arguments.add_argument("--queries", default=",".join(QUERIES + PATTERN_QUERIES), help="such as q4,cep/q1")
    arguments.add_argument("--suite", type=Path, required=True, help="the folder with its lib/ and queries/")
    args = arguments.parse_args()
    if not (args.suite / "queries/q0.sql").is_file() or not any(args.suite.glob("lib/*.jar")):
        arguments.error(f"`{args.suite}` lacks queries/q0.sql or lib/*.jar: name an installed Nexmark suite")
    engines, queries = Engines(args.binary, args.threads), args.queries.split(",")
    with tempfile.TemporaryDirectory() as scratch:
        suite = Suite(args.suite.resolve(), Path(scratch))
        suite.write_side_input()
        own = {query: thalweg(engines, suite, query, args.events, args.rounds) for query in queries}
        peer = flink(args.threads, suite, queries, args.events)
    factors = {query: cpu_s / own[query].cpu_s for query, cpu_s in peer.items()}
    print_table(
        "Nexmark beside Flink",
        f"{args.events:,} events at parallelism {args.threads}, less the time for {FEW_EVENTS:,}. Thalweg's "
        f"figures are medians of {args.rounds} rounds. cep/q3 reads {EVENTS_MAX['cep/q3']:,} events at most.",
        ["query", "Thalweg CPU s", "peak MB", "Flink CPU s", "factor"],
        (
            [query, f"{cost.cpu_s:.2f}", f"{cost.peak_mb:.0f}"]
            + ([f"{peer[query]:.1f}", f"{factors[query]:.1f}"] if query in peer else ["failed", ""])
            for query, cost in own.items()
        ),
    )
    if not factors:
        raise SystemExit("Flink ran none of the queries")
    patterns = {query: factors.pop(query) for query in PATTERN_QUERIES if query in factors}
    of_patterns = goals("Nexmark's patterns", patterns, QUERY_FACTOR_MIN)
    record("nexmark", goals("Nexmark", factors, MEAN_FACTOR_MIN) + of_patterns)


if __name__ == "__main__":
    main()
