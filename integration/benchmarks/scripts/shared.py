"""Runs three streams, a wide batch job, 200 scheduled runs and the short queries of five users on one cluster.

All options have their defaults. The batch job is submitted again until the scheduled runs are done, each
time with a size that follows from its last duration.
"""

import argparse
import math
import statistics
import tempfile
import time
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from local_cluster import call, cluster
from report import Row, figure, print_table, record

WORKERS = 2
SLOTS_EACH = 4
STREAMS = 3
USERS = 5
SCHEDULES = 8
RUNS_EACH = 25
INTERVAL_S = 3
QUERY_ROWS = 10_000
QUERY_PAUSE_S = 1
POLL_S = 0.1
# The intended duration of a batch job. It exceeds the grace period, so that regions can be restarted.
BATCH_S = 20
BATCH_GROWTH_MAX = 10
BATCH_ROWS_MIN = 1_000_000
# The sum of the ids must fit into a BIGINT.
BATCH_ROWS_MAX = 4_000_000_000
# A job that has not ended this long after the last submission counts as failed.
OVERTIME_S = 60

STREAM = """
CREATE TABLE clicks (id INT) WITH ('connector' = 'datagen', 'fields.id.min' = '1', 'fields.id.max' = '1000');
CREATE TABLE counts (id INT, n BIGINT) WITH ('connector' = 'blackhole');
INSERT INTO counts SELECT id, COUNT(*) FROM clicks GROUP BY id;"""
TOTAL = "SELECT SUM(part) FROM (SELECT SUM(id) AS part FROM ids GROUP BY MOD(id, 1000));"


@dataclass(frozen=True)
class Outcome:
    is_ok: bool
    wait_s: float


def ids(rows: int) -> str:
    return (
        "CREATE TABLE ids (id BIGINT) WITH ('connector' = 'datagen', 'fields.id.kind' = 'sequence',"
        f" 'fields.id.start' = '1', 'fields.id.end' = '{rows}');"
    )


def check(totals: list[int], rows: int, count: int) -> None:
    expected = [rows * (rows + 1) // 2] * count
    if totals != expected:
        raise SystemExit(f"wrong sums of {rows:,} rows: {totals} instead of {expected}")


def wait_s(job: Any) -> float:
    """Returns the time from a job's submission to its first slot."""
    running: int = job["timestamps"]["RUNNING"]
    submitted: int = job["start-time"]
    return (running - submitted) / 1000 if running else math.inf


def wait_quantile(outcomes: list[Outcome], share: float) -> float:
    return sorted(outcome.wait_s for outcome in outcomes)[math.ceil(share * len(outcomes)) - 1]


class Load:
    """The clients of one cluster. Each runs in its own thread."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.start = time.time() + INTERVAL_S
        self.end = self.start + RUNS_EACH * INTERVAL_S
        self.idle_shares: list[float] = []

    def submit(self, script: str, token: str = "") -> str:
        return str(call(self.address, "/sql/jobs", {"script": script}, token)["jobid"])

    def job(self, job_id: str) -> Any:
        return call(self.address, f"/jobs/{job_id}")

    def is_overdue(self) -> bool:
        return time.time() > self.end + OVERTIME_S

    def query(self, rows: int, token: str = "", samples_idle_slots: bool = False) -> Outcome:
        job_id = self.submit(ids(rows) + TOTAL, token)
        while (job := self.job(job_id))["state"] != "FINISHED":
            if job["state"] in ("FAILED", "CANCELED") or self.is_overdue():
                print(f"job {job_id} is {job['state']}: {job['failure'] or job['waiting']}")
                return Outcome(False, wait_s(job))
            if samples_idle_slots:
                self.sample_idle_slots(job)
            time.sleep(POLL_S)
        page = call(self.address, f"/sql/jobs/{job_id}/result", token=token)
        check([int(row["fields"][0]) for row in page["data"]], rows, 1)
        return Outcome(True, wait_s(job))

    def sample_idle_slots(self, job: Any) -> None:
        """Counts free slots while subtasks of the job wait for a slot or share one."""
        states = ("SCHEDULED", "DEPLOYING", "INITIALIZING", "RUNNING")
        widths = (sum(vertex["tasks"].get(state, 0) for state in states) for vertex in job["vertices"])
        listed = call(self.address, "/taskmanagers")["taskmanagers"]
        workers = [call(self.address, f"/taskmanagers/{worker['id']}") for worker in listed]
        held = sum(slot["jobId"] == job["jid"] for worker in workers for slot in worker["allocatedSlots"])
        if (lacking := max(widths, default=0) - held) > 0:
            free = sum(worker["freeSlots"] for worker in workers)
            self.idle_shares.append(min(free, lacking) / (WORKERS * SLOTS_EACH))

    def batch(self, schedules: list[Future[list[Outcome]]]) -> list[Outcome]:
        outcomes = []
        rows = BATCH_ROWS_MIN
        while not all(schedule.done() for schedule in schedules):
            began = time.monotonic()
            outcomes.append(self.query(rows, samples_idle_slots=True))
            growth = min(BATCH_S / (time.monotonic() - began), BATCH_GROWTH_MAX)
            rows = min(max(round(rows * growth), BATCH_ROWS_MIN), BATCH_ROWS_MAX)
        return outcomes

    def user(self, index: int) -> list[Outcome]:
        token = call(self.address, "/tokens", {"role": "submit", "name": f"user{index}"})["token"]
        outcomes = []
        while time.time() < self.end:
            time.sleep(QUERY_PAUSE_S)
            outcomes.append(self.query(QUERY_ROWS + index, token))
        return outcomes

    def schedule(self, index: int, folder: Path) -> list[Outcome]:
        name = f"load{index}"
        script = (
            f"{ids(QUERY_ROWS)} CREATE TABLE totals (total BIGINT) WITH ('connector' = 'filesystem',"
            f" 'path' = '{folder / name}', 'format' = 'csv'); INSERT INTO totals {TOTAL}"
        )
        start_ms = round((self.start + index * INTERVAL_S / SCHEDULES) * 1000)
        end_ms = start_ms + (RUNS_EACH - 1) * INTERVAL_S * 1000
        times = {"every": f"{INTERVAL_S} s", "start": start_ms, "end": end_ms}
        call(self.address, "/schedules", {"name": name, "script": script, **times})
        ended: list[Any] = []
        while len(ended) < RUNS_EACH and not self.is_overdue():
            time.sleep(INTERVAL_S)
            runs = call(self.address, f"/schedules/{name}/runs")["runs"]
            ended = [run for run in runs if run["status"] not in ("WAITING", "RUNNING")]
        jobs = [self.job(run["jobs"][0]) for run in ended if run["status"] == "FINISHED"]
        lines = [line for file in (folder / name).glob("[!._]*") for line in file.read_text().split()]
        check(list(map(int, lines)), QUERY_ROWS, len(jobs))
        missing = [Outcome(False, math.inf)] * (RUNS_EACH - len(jobs))
        return [Outcome(True, wait_s(job)) for job in jobs] + missing

    def stream_outcome(self, job_id: str) -> Outcome:
        job = self.job(job_id)
        has_read = all(vertex["metrics"]["read-records"] > 0 for vertex in job["vertices"])
        return Outcome(job["state"] == "RUNNING" and job["restarts"] == 0 and has_read, wait_s(job))

    def run(self, folder: Path) -> dict[str, list[Outcome]]:
        streams = [self.submit(STREAM) for _ in range(STREAMS)]
        with ThreadPoolExecutor(1 + USERS + SCHEDULES) as pool:
            schedules = [pool.submit(self.schedule, index, folder) for index in range(SCHEDULES)]
            clients = {
                "batch jobs": [pool.submit(self.batch, schedules)],
                "short queries": [pool.submit(self.user, index) for index in range(USERS)],
                "scheduled runs": schedules,
            }
        outcomes = {kind: [it for client in some for it in client.result()] for kind, some in clients.items()}
        outcomes["streams"] = [self.stream_outcome(job_id) for job_id in streams]
        return outcomes


def report(outcomes: dict[str, list[Outcome]], idle_shares: list[float]) -> Row:
    """Prints the waits, and exits if a job was skipped or has failed."""
    failed = {kind: sum(not outcome.is_ok for outcome in some) for kind, some in outcomes.items()}
    lines = []
    for kind, some in outcomes.items():
        waits = (f"{wait_quantile(some, share):.2f}" for share in (0.5, 0.95, 1))
        lines.append([kind, str(len(some)), str(failed[kind]), *waits])
    idle = statistics.mean(idle_shares or [math.nan])
    print_table(
        "A shared cluster",
        f"{WORKERS} workers of {SLOTS_EACH} slots. Seconds from submission to the first slot. {idle:.1%} of the"
        f" slots were idle while a batch task could run, in {len(idle_shares)} samples.",
        ["", "count", "skipped or failed", "p50", "p95", "max"],
        lines,
    )
    if failures := sum(failed.values()):
        raise SystemExit(f"{failures} jobs were skipped or have failed")
    short = outcomes["short queries"] + outcomes["scheduled runs"]
    p50, p99 = (figure(1000 * wait_quantile(short, share), "ms") for share in (0.5, 0.99))
    return Row("Wait for a slot on a shared cluster", f"p50 {p50}", worst=f"p99 {p99}")


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument("binary", type=lambda path: Path(path).resolve(), help="an optimised thalweg")
    given = arguments.parse_args()
    with tempfile.TemporaryDirectory() as folder, cluster(given.binary, WORKERS, SLOTS_EACH) as address:
        load = Load(address)
        row = report(load.run(Path(folder)), load.idle_shares)
    record("shared", given.binary, [row])


if __name__ == "__main__":
    main()
