"""Writes small JSON rows to a real Kafka broker with Thalweg and with Flink, by the same statements.

The broker's own CPU is not counted. Each topic is read back and checked.
"""

import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from engines import JAVA, SERVICES, Engines, parser
from measure import Cost, run, typical
from report import Goal, print_table, record
from service import running

PARTITIONS = 4
FACTOR_MIN = 8
PEAK_MB_MAX = 300


@dataclass(frozen=True)
class Bench:
    """The engines, the broker and the size of the job."""

    engines: Engines
    servers: str
    rows: int

    def measure(self, rounds: int) -> dict[str, Cost]:
        """Runs the engines in turn, each time into a new topic."""
        costs: dict[str, list[Cost]] = {"Thalweg": [], "Flink": []}
        for number in range(1, rounds + 1):
            for engine, write in (("Thalweg", self.thalweg), ("Flink", self.flink)):
                print(f"{self.rows:,} rows, round {number}, {engine}", file=sys.stderr)
                topic = f"{engine}-{self.rows}-{number}"
                self.create(topic)
                costs[engine].append(write(topic))
                self.check(topic)
        return {engine: typical(of_engine) for engine, of_engine in costs.items()}

    def create(self, topic: str) -> None:
        jars = run([SERVICES / "kafka/fetch.sh"]).output.strip()
        tool = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*", "org.apache.kafka.tools.TopicCommand"]
        run(
            [
                *tool,
                "--bootstrap-server",
                self.servers,
                "--create",
                "--topic",
                topic,
                f"--partitions={PARTITIONS}",
            ]
        )

    def table(self, topic: str, more_options: str = "") -> str:
        return f"""
            CREATE TABLE events (id BIGINT, account INT, name STRING, created TIMESTAMP(3))
            WITH ('connector' = 'kafka', 'topic' = '{topic}', 'format' = 'json',
                  'properties.bootstrap.servers' = '{self.servers}'{more_options})"""

    def statements(self, topic: str) -> list[str]:
        numbers = f"""
            CREATE TABLE numbers (id BIGINT, created TIMESTAMP(3))
            WITH ('connector' = 'datagen', 'rows-per-second' = '1000000000', 'number-of-rows' = '{self.rows}',
                  'fields.id.kind' = 'sequence', 'fields.id.start' = '1', 'fields.id.end' = '{self.rows}')"""
        insert = """
            INSERT INTO events
            SELECT id, CAST(MOD(id, 1000) AS INT), CONCAT('user-', CAST(MOD(id, 1000) AS STRING)), created
            FROM numbers"""
        return [numbers, self.table(topic), insert]

    def thalweg(self, topic: str) -> Cost:
        return self.engines.thalweg(";".join(self.statements(topic)), "execution.runtime-mode=streaming")

    def flink(self, topic: str) -> Cost:
        classes = run([SERVICES / "flink/local.sh"]).output.strip()
        with tempfile.TemporaryDirectory() as scratch:
            script = Path(scratch, "script.sql")
            script.write_text("\n;\n".join(self.statements(topic)))
            java = [*JAVA, f"-Djava.io.tmpdir={scratch}", "-cp", classes, "RunTimed"]
            return run([*java, f"parallelism.default={self.engines.threads}", script])

    def check(self, topic: str) -> None:
        """Exits unless the topic holds each row once."""
        bounds = ", 'scan.startup.mode' = 'earliest-offset', 'scan.bounded.mode' = 'latest-offset'"
        output = self.engines.thalweg(f"""{self.table(topic, bounds)};
            SELECT COUNT(*), COUNT(DISTINCT id) FILTER (
                WHERE id BETWEEN 1 AND {self.rows} AND account = MOD(id, 1000)
                  AND name = CONCAT('user-', CAST(account AS STRING)) AND created IS NOT NULL)
            FROM events;""").output
        records, right = map(int, output.splitlines()[-1].split(","))
        if not records == right == self.rows:
            raise SystemExit(f"`{topic}` has {records} records with {right} of the {self.rows} rows")


def main() -> None:
    arguments = parser(__doc__, rounds=3)
    arguments.add_argument("--rows", type=int, default=5_000_000)
    args = arguments.parse_args()
    with running("kafka") as broker:
        servers = broker["bootstrap"]
        engines = Engines(args.binary, args.threads)
        results = Bench(engines, servers, args.rows).measure(args.rounds)
        starts = Bench(engines, servers, rows=1000).measure(rounds=1)
    lines = results | {f"{engine}, 1,000 rows": cost for engine, cost in starts.items()}
    print_table(
        "JSON to Kafka",
        f"{args.rows:,} rows of four columns to {PARTITIONS} partitions, as a stream at parallelism "
        f"{args.threads} with default settings. Medians of {args.rounds} interleaved rounds, each in one "
        "process, its start included.",
        ["", "CPU s", "wall s", "peak MB"],
        ([name, f"{c.cpu_s:.2f}", f"{c.wall_s:.2f}", f"{c.peak_mb:.0f}"] for name, c in lines.items()),
    )
    own, flink = results.values()
    factor = flink.cpu_s / own.cpu_s
    cpu = Goal(
        what="JSON to Kafka, rows per CPU second",
        goal=f">= {FACTOR_MIN} times Flink",
        measured=f"{factor:.1f} times ({own.cpu_s:.1f} s)",
        peer=f"Flink {flink.cpu_s:.1f} s",
        is_met=factor >= FACTOR_MIN,
    )
    memory = Goal(
        what="JSON to Kafka, peak",
        goal=f"<= {PEAK_MB_MAX} MB",
        measured=f"{own.peak_mb:.0f} MB",
        peer=f"Flink {flink.peak_mb:.0f} MB",
        is_met=own.peak_mb <= PEAK_MB_MAX,
    )
    record("kafka", [cpu, memory])


if __name__ == "__main__":
    main()
