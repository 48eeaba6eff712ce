"""The schedules of a cluster, and their runs."""

from __future__ import annotations

import time
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from thalweg._sql import option
from thalweg.errors import JobError

if TYPE_CHECKING:
    from thalweg.connection import Connection

# Text, such as `2026-12-01 02:00`, a `date` and a naive `datetime` are in the schedule's time zone.
Time = str | date

_POLL_INTERVAL_S = 0.2


@dataclass(frozen=True)
class Schedule:
    """A script that the cluster runs at set times, when data has arrived, or after other schedules."""

    _connection: Connection = field(repr=False, compare=False)
    name: str

    def details(self) -> dict[str, Any]:
        """Returns the definition, the next times and the counts of runs, as the REST API does."""
        return dict(self._ask("GET"))

    def runs(self) -> list[dict[str, Any]]:
        """Returns the active runs and the last 50 ended ones, as the REST API does."""
        return list(self._ask("GET", "/runs")["runs"])

    def trigger(self, at: Time | None = None, parameters: Mapping[str, object] | None = None) -> Run:
        """Starts a run at once, for the newest scheduled time up to `at` or now."""
        values = {name: option(value) for name, value in (parameters or {}).items()}
        return Run(self, self._start("/trigger", {"time": _time(at), "parameters": values})["run"])

    def backfill(self, start: Time, end: Time) -> None:
        """Starts the runs of all past times from `start` to `end`."""
        self._start("/backfill", {"from": _time(start), "to": _time(end)})

    def pause(self) -> None:
        """Stops starting runs."""
        self._ask("POST", "/pause")

    def resume(self) -> None:
        """Ends the pause."""
        self._ask("POST", "/resume")

    def drop(self) -> None:
        """Removes the schedule. Its running jobs continue."""
        self._ask("DELETE")

    def _start(self, route: str, body: dict[str, object]) -> Any:
        # The key makes it safe to repeat the request after a change of the leader.
        return self._ask("POST", route, {**body, "idempotencyKey": uuid.uuid4().hex})

    def _ask(self, method: str, route: str = "", body: object = None) -> Any:
        return self._connection._rest(method, f"/schedules/{quote(self.name, safe='')}{route}", body)


@dataclass(frozen=True)
class Run:
    """One run of a schedule."""

    schedule: Schedule
    number: int

    def details(self) -> dict[str, Any]:
        """Returns the status, the jobs and the times, as the REST API does."""
        return dict(self.schedule._ask("GET", f"/runs/{self.number}"))

    def wait(self, timeout_s: float | None = None) -> None:
        """Waits for the run to finish. Raises `JobError` if it has ended in another way."""
        start = time.monotonic()
        name = f"run {self.number} of schedule `{self.schedule.name}`"
        while (run := self.details())["status"] in ("WAITING", "RUNNING"):
            if timeout_s is not None and time.monotonic() - start >= timeout_s:
                raise TimeoutError(f"{name} has not ended within {timeout_s} s")
            time.sleep(_POLL_INTERVAL_S)
        if run["status"] != "FINISHED":
            raise JobError(
                f"{name} is {run['status']}" + (f": {run['failure']}" if run.get("failure") else "")
            )


def _time(at: Time | None) -> str | int | None:
    if not isinstance(at, datetime):
        return at.isoformat() if isinstance(at, date) else at
    return round(at.timestamp() * 1000) if at.tzinfo else at.isoformat(" ", "seconds")
