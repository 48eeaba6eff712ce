"""Captures a table and then its changes with Thalweg and with a warm Flink CDC.

Each job prints every thousandth row, and what it has printed must add up to the database's own answer. The
database's CPU is not counted.
"""

import json
import re
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import urllib.request
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import psutil
from cdc_databases import DATABASES, SEED_ROWS, Database, changes
from engines import JAVA, SERVICES, Engines, parser
from measure import run
from report import compared, print_table, record
from stream_paced import cpu_s

COLUMNS = "id BIGINT, account BIGINT, amount DECIMAL(12, 2), note STRING"
SAMPLE = "SELECT id, account, amount, note, {} FROM orders WHERE MOD(id, 1000) = 0"
PRINTED = re.compile(r"([+-])[IUD]\[(.*)\]$")
TIMEOUT_S = 1800


class Job:
    """A process, and the sum of the changes that it has printed."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = psutil.Process(process.pid)
        self._rows: Counter[str] = Counter()
        self._has_ended = False
        self._changed = threading.Condition()
        threading.Thread(target=self._read, args=[process], daemon=True).start()

    def _read(self, process: subprocess.Popen[str]) -> None:
        for line in process.stdout or ():
            with self._changed:
                if change := PRINTED.search(line):
                    self._rows[change[2]] += 1 if change[1] == "+" else -1
                elif line.startswith("failed"):
                    # Flink's next job begins.
                    self._rows.clear()
                self._changed.notify()
        with self._changed:
            self._has_ended = True
            self._changed.notify()

    def await_rows(self, lines: list[str]) -> None:
        expected = Counter(line.replace("\t", ", ") for line in lines)
        with self._changed:
            self._changed.wait_for(lambda: self._has_ended or self._rows == expected, TIMEOUT_S)
            if self._rows != expected:
                raise SystemExit(f"the job lacks {list(expected - self._rows)[:3]}, or has other rows")

    def peak_mb(self) -> float:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.partition("VmHWM:")[2].split()[0]) / 1024


@dataclass(frozen=True)
class Bench:
    """The engines, a filled database, and a folder for scripts and checkpoints."""

    engines: Engines
    database: Database
    work: Path
    rows: int
    changes: int

    def script(self, options: str) -> Path:
        statements = [
            f"""CREATE TABLE orders ({COLUMNS}, created TIMESTAMP(3), PRIMARY KEY (id) NOT ENFORCED)
                WITH ({self.database.options}{options})""",
            f"CREATE TABLE copied ({COLUMNS}, created STRING) WITH ('connector' = 'print')",
            f"INSERT INTO copied {SAMPLE.format('CAST(created AS STRING)')}",
        ]
        file = self.work / "script.sql"
        file.write_text("\n;\n".join(statements))
        return file

    def options(self) -> list[str]:
        return [
            "execution.runtime-mode=streaming",
            f"parallelism.default={self.engines.threads}",
            "execution.checkpointing.interval=10s",
            f"execution.checkpointing.dir=file://{self.work}/checkpoints",
            "restart-strategy.type=none",
        ]

    @contextmanager
    def started(self, command: list[str | Path]) -> Iterator[Job]:
        with (self.work / "errors").open("w") as errors:
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, text=True)
        try:
            yield Job(process)
        except SystemExit:
            print((self.work / "errors").read_text()[-4000:], file=sys.stderr)
            raise
        finally:
            process.kill()
            process.wait()
        self.database.sql(self.database.cleanup)

    def thalweg_command(self, script: Path) -> list[str | Path]:
        return [self.engines.binary, "sql", "-f", script, *(f"-D{option}" for option in self.options())]

    def await_table(self, job: Job) -> None:
        job.await_rows(self.database.sql(SAMPLE.format(self.database.created_text)).splitlines())

    def follow(self, job: Job, statements: str) -> None:
        # The last change is one of a printed row, so the job has then read all others.
        self.database.sql(statements + "UPDATE orders SET account = account + 1 WHERE id = 0;")
        self.await_table(job)

    def round(self, job: Job, before_s: float) -> tuple[float, float]:
        """Returns the CPU seconds of the snapshot and of the changes."""
        self.await_table(job)
        between_s = cpu_s(job.process)
        self.follow(job, changes(self.rows, self.changes))
        return between_s - before_s, cpu_s(job.process) - between_s

    def thalweg(self) -> tuple[float, float, float]:
        """Returns the CPU seconds of both parts, the start included, and the peak memory."""
        with self.started(self.thalweg_command(self.script(""))) as job:
            return *self.round(job, 0), job.peak_mb()

    def flink(self) -> tuple[float, float, float]:
        """Measures the second job of one JVM."""
        jars = run([SERVICES / "flink/jars.sh", SERVICES / "flink/cdc/pom.xml"]).output.strip()
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
        java = [*JAVA, "-Xmx8g", "-XX:+UseParallelGC", f"-Djava.io.tmpdir={self.work}", "-cp", f"{jars}/*"]
        first = self.script(self.database.flink_options)
        # The slot of the first job stays.
        second = self.work / "second.sql"
        second.write_text(first.read_text().replace("'slot.name' = 'bench'", "'slot.name' = 'second'"))
        options = [*self.options(), "pipeline.object-reuse=true", f"rest.bind-port={port}"]
        with self.started([*java, SERVICES / "flink/RunTimed.java", *options, first, second]) as job:
            self.round(job, 0)
            cancel(f"http://127.0.0.1:{port}/jobs")
            job.await_rows([])
            return *self.round(job, cpu_s(job.process)), job.peak_mb()


def cancel(jobs: str) -> None:
    """Cancels the only job of Flink's REST API."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(jobs) as listed:
        (job,) = json.load(listed)["jobs"]
    opener.open(urllib.request.Request(f"{jobs}/{job['id']}", method="PATCH")).close()


def measure(bench: Bench, rounds: int) -> list[list[float]]:
    """Returns the medians of Thalweg's figures and of Flink's."""
    costs = []
    for number in range(1, rounds + 1):
        costs.append((bench.thalweg(), bench.flink()))
        print(f"{bench.database.name}, round {number}: {costs[-1]}", file=sys.stderr)
    return [[statistics.median(part) for part in zip(*engine)] for engine in zip(*costs)]


def main() -> None:
    arguments = parser(__doc__, rounds=1)
    add = arguments.add_argument
    add("--databases", nargs="+", choices=DATABASES, default=list(DATABASES))
    add("--rows", type=int, default=5_000_000, help="of the table [default: %(default)s]")
    add("--changes", type=int, default=1_000_000, help="after the snapshot [default: %(default)s]")
    args = arguments.parse_args()
    if args.rows <= 0 or args.rows % SEED_ROWS:
        arguments.error(f"the rows must be a positive multiple of {SEED_ROWS}")
    lines = []
    cases = {}
    engines = Engines(args.binary, args.threads)
    for name in args.databases:
        with DATABASES[name]() as database, tempfile.TemporaryDirectory() as folder:
            database.fill(args.rows)
            own, flink = measure(Bench(engines, database, Path(folder), args.rows, args.changes), args.rounds)
        lines.append([database.name, *("{:.1f} + {:.1f} / {:.0f}".format(*cost) for cost in (own, flink))])
        cases[f"{database.name} snapshot"] = own[0], flink[0]
        cases[f"{database.name} changes"] = own[1], flink[1]
    print_table(
        "Change data capture",
        f"CPU s of a snapshot of {args.rows:,} rows + of {args.changes:,} changes / peak MB, medians of "
        f"{args.rounds} rounds.",
        ["", "Thalweg", "Flink CDC"],
        lines,
    )
    record("cdc", args.binary, [compared("Change data capture", "Flink CDC", cases)])


if __name__ == "__main__":
    main()
