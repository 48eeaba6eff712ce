"""What the workloads share: input that goes on during faults, and the comparison with DuckDB."""

import csv
import threading
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import Future
from pathlib import Path

import duckdb
from hadoop_site import Site
from waiting import wait_until

Rows = Sequence[Sequence[object]]


class Workload(ABC):
    """Jobs and their input. Its constructor starts them."""

    # The streaming job that must complete a checkpoint after each fault.
    stream: str | None = None

    @abstractmethod
    def finish(self) -> None:
        """Ends the input, and waits until the jobs have written all of it."""

    @abstractmethod
    def check(self) -> list[str]:
        """Fails if a result is wrong, and otherwise returns lines for the report."""


def wait_for_streams(site: Site, workloads: list[Workload]) -> None:
    """Waits until each stream has completed a further checkpoint."""
    for stream in filter(None, (workload.stream for workload in workloads)):
        site.cluster.wait_for_checkpoint(stream)


def finish_and_check(site: Site, workloads: list[Workload]) -> None:
    for workload in workloads:
        workload.finish()
    # A commit that is repeated late must be seen too.
    wait_for_streams(site, workloads)
    for workload in workloads:
        print(*workload.check(), sep="\n")


class Repeated:
    """Calls a function again and again on a thread of its own."""

    def __init__(self, interval_s: float, action: Callable[[], None]) -> None:
        self._stopped = threading.Event()
        self._outcome: Future[None] = Future()
        threading.Thread(target=self._run, args=(interval_s, action), daemon=True).start()

    def stop(self) -> None:
        """Raises what has ended the calls, if anything has."""
        self._stopped.set()
        self._outcome.result()

    def _run(self, interval_s: float, action: Callable[[], None]) -> None:
        try:
            while not self._stopped.wait(interval_s):
                action()
        except Exception as error:  # noqa: BLE001 - `stop` raises it
            self._outcome.set_exception(error)
        else:
            self._outcome.set_result(None)


class Input:
    """The rows that a workload has put into the site, in a CSV file that DuckDB reads as `input`."""

    def __init__(self, path: Path, columns: Mapping[str, str]) -> None:
        self.path = path
        self._columns = columns

    def add(self, rows: Iterable[Sequence[object]]) -> None:
        with self.path.open("a") as file:
            csv.writer(file, lineterminator="\n").writerows(rows)

    def query(self, sql: str) -> Rows:
        with duckdb.connect() as connection:
            connection.read_csv(str(self.path), header=False, columns=dict(self._columns)).to_view("input")
            return connection.sql(sql).fetchall()


def difference(found: Rows, expected: Rows) -> str:
    """Compares values by their text. Returns nothing if the rows are the same."""
    found_rows = Counter(tuple(map(str, row)) for row in found)
    expected_rows = Counter(tuple(map(str, row)) for row in expected)
    sides = {"missing": expected_rows - found_rows, "unexpected": found_rows - expected_rows}
    return ", ".join(
        f"{rows.total()} {side}, such as {sorted(rows)[:3]}" for side, rows in sides.items() if rows
    )


def compare(table: str, found: Rows, expected: Rows) -> str:
    if not expected:
        raise AssertionError(f"{table}: no rows are expected")
    if problem := difference(found, expected):
        raise AssertionError(f"{table}: {problem}")
    return f"{table}: {len(expected):,} rows as in DuckDB"


def wait_for_rows(table: str, read: Callable[[], Rows], expected: Rows) -> None:
    try:
        wait_until(f"all rows of {table}", lambda: not difference(read(), expected), interval_s=2)
    except TimeoutError:
        compare(table, read(), expected)
