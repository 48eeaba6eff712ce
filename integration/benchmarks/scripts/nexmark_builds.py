"""Runs the Nexmark queries with two builds of Thalweg in turn, and compares their CPU time."""

import tempfile
from pathlib import Path
from statistics import geometric_mean
from string import Template

from engines import Engines, parser
from measure import Cost, typical, without
from report import print_table

SCRIPTS = Path(__file__).resolve().parents[2] / "nexmark"
QUERIES = [f"q{number}" for number in range(24)]
# As in `bench nexmark`.
RATE = 10_000_000
SIDE_ROWS = 10_000
# A run of so few events measures what it takes to plan and start a query.
FEW_EVENTS = 1000


def script(name: str, events: int, side_input: Path) -> str:
    text = (SCRIPTS / "tables.sql").read_text() + (SCRIPTS / f"{name}.sql").read_text()
    text = Template(text).safe_substitute(EVENTS=events, RATE=RATE, SIDE_INPUT=side_input)
    tables, query = text.rsplit(";\n", 1)
    return f"{tables};\nCREATE TABLE nothing WITH ('connector' = 'blackhole') AS {query};"


def measure(builds: list[Engines], sql: str, rounds: int) -> list[Cost]:
    """The builds take turns to run first, because the second finds memory that was just in use."""
    costs: list[list[Cost]] = [[] for _ in builds]
    turns = list(zip(builds, costs))
    for _ in range(rounds):
        for build, own in turns:
            own.append(build.thalweg(sql, "execution.runtime-mode=streaming"))
        turns.reverse()
    return [typical(own) for own in costs]


def main() -> None:
    arguments = parser(__doc__, rounds=5)
    arguments.add_argument("earlier", type=lambda path: Path(path).resolve(), help="the other build")
    arguments.add_argument("--events", type=int, default=3_000_000)
    arguments.add_argument("--queries", default=",".join(QUERIES), help="such as q4,q9")
    args = arguments.parse_args()
    builds = [Engines(binary, args.threads) for binary in (args.binary, args.earlier)]
    lines, ratios = [], []
    with tempfile.TemporaryDirectory() as scratch:
        side_input = Path(scratch, "side_input.csv")
        side_input.write_text("".join(f"{key},value {key}\n" for key in range(SIDE_ROWS)))
        for name in args.queries.split(","):
            whole = measure(builds, script(name, args.events, side_input), args.rounds)
            start = measure(builds, script(name, FEW_EVENTS, side_input), args.rounds)
            own, earlier = map(without, whole, start)
            ratios.append(own.cpu_s / earlier.cpu_s)
            cells = (f"{cost.cpu_s:.2f} / {cost.peak_mb:.0f}" for cost in (own, earlier))
            lines.append([name, *cells, f"{ratios[-1]:.2f}"])
    print_table(
        "Nexmark beside an earlier build",
        f"{args.events:,} events at parallelism {args.threads}, medians of {args.rounds} rounds. Each cell is "
        f"CPU s / peak MB, less the time for {FEW_EVENTS:,} events.",
        ["query", "this build", "earlier build", "CPU ratio"],
        [*lines, ["geometric mean", "", "", f"{geometric_mean(ratios):.2f}"]],
    )


if __name__ == "__main__":
    main()
